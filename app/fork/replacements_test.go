package fork

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestReplacements(t *testing.T) {
	parent := app.ProjectVariables{
		Values: map[string]app.Variable{
			"API_KEY": {Value: "live-12345"}, "BY_HAND": {Value: "Bearer live-12345"}, "NODE_ENV": {Value: "production"},
		},
		Remembered: map[string]app.Remembered{"shop": {Values: []app.Variable{
			{Name: "PIN", Value: "42"},
			{Name: "STAGE", Value: "production"},
			{Name: "ANSWER", Value: "42"},
			{Name: "LOGIN", Value: "shop:42", Line: "LOGIN=shop:${PIN}"},
			{Name: "URL", Value: "smtp://shop:42@mail", Line: "URL=smtp://$LOGIN@mail"},
		}}},
	}
	web := app.App{Name: "web.shop", Spec: app.Spec{
		Env:  map[string]string{"DB_PASSWORD": "only-in-app", "DB": "pg://u:only-in-app@db"},
		Args: []string{"build:production", "--key=live-12345"},
	}}
	before := asJSON([]any{parent, web})

	values := map[string]string{"API_KEY": "not-live-12345", "PIN": "7", "STAGE": "test", "DB_PASSWORD": "x"}
	r := NewReplacements(parent, []app.App{web}, values)
	vars := r.Variables(stagingOfShop(), parent)

	var remembered []string
	for _, v := range vars.Remembered["staging"].Values {
		remembered = append(remembered, v.Name+"="+v.Value)
	}
	own := r.InApp(r.InApp(web)) // a deploy may have replaced some before
	for _, c := range [][2]string{
		{strings.Join(remembered, " "), "ANSWER=42 LOGIN=shop:7 URL=smtp://shop:7@mail"},
		{asJSON(vars.ForkEnv()), `{"API_KEY":"not-live-12345","BY_HAND":"Bearer not-live-12345"}`},
		{own.Env["DB"] + " " + strings.Join(own.Args, " "), "pg://u:x@db build:production --key=not-live-12345"},
		{asJSON([]any{parent, web}), before},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestReplacementsReachChecksAndHooks(t *testing.T) {
	var web app.App
	web.Env = map[string]string{"API_TOKEN": "of-production"}
	web.Check = app.Check{Type: app.CheckCommand, Command: "ping of-production"}
	web.PreStart = []app.Hook{{Command: []string{"migrate", "of-production"}, Env: map[string]string{"URL": "db://of-production"}}}

	own := NewReplacements(app.ProjectVariables{}, []app.App{web}, map[string]string{"API_TOKEN": "test"}).InApp(web)
	hook := own.PreStart[0]
	if own.Check.Command != "ping test" || hook.Command[1] != "test" || hook.Env["URL"] != "db://test" {
		t.Errorf("got the check %q and the hook %+v", own.Check.Command, hook)
	}
	if web.PreStart[0].Command[1] != "of-production" {
		t.Error("the parent's hook has changed")
	}
}

func TestCredentialsAreReplacedWhereTheyWereCopied(t *testing.T) {
	const parents, own = "parents-password", "own-password"
	parent := app.ProjectVariables{Remembered: map[string]app.Remembered{"shop": {Values: []app.Variable{
		{Name: "STRIPE_KEY", File: "app.env", Value: "live", Replaces: "committed"},
		{Name: "PASTED", File: ".env", Value: "db://" + parents, From: "laptop:/shop"},
		{Name: "TWICE", File: "a.env", Value: "a://" + parents},
		{Name: "TWICE", File: "b.env", Value: "b://other"},
	}}}}
	r := NewReplacements(parent, nil, map[string]string{"STRIPE_KEY": "test"})
	r = r.WithCredentials(map[string]string{parents: own, "parents-token": `a: "b"`})

	vars := r.Variables(stagingOfShop(), parent)
	source := r.InSource(app.ReleaseSource{Files: []app.SourceFile{{Content: parents + " parents-token"}}})
	for _, c := range [][2]string{
		{asJSON(vars.Remembered["staging"].Values[0]), `{"name":"STRIPE_KEY","file":"app.env"}`},
		{asJSON(vars.Values), `{"PASTED":{"name":"PASTED","value":"db://own-password","of_fork":true}}`},
		{vars.Remembered["staging"].Values[2].Value, "a://" + own},
		{source.Files[0].Content, own + " parents-token"},
		{string(r.InJSON([]byte(`{"n": 1e400, "t": ["\u0070arents-token"]}`))), `{"n": 1e400, "t": ["a: \"b\""]}`},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestVariablesOfHooksAreReplacedByName(t *testing.T) {
	var web app.App
	web.PreStart = []app.Hook{{Env: map[string]string{"STAGE": "live"}}}
	own := WithVariables(web, map[string]string{"STAGE": "test", "OTHER": "1"})
	if got := asJSON([]any{own.PreStart[0].Env, web.PreStart[0].Env}); got != `[{"STAGE":"test"},{"STAGE":"live"}]` {
		t.Errorf("got %s", got)
	}
}

func TestNamesakesOfACopyKeepTheirValues(t *testing.T) {
	parent := app.ProjectVariables{
		Values:    map[string]app.Variable{"PASSWORD": {Name: "PASSWORD", Value: "first-secret"}, "KEY": {Name: "KEY", Value: "first-secret"}},
		Generated: []app.GeneratedSecret{{Value: "first-secret"}},
	}
	other := app.App{Spec: app.Spec{Env: map[string]string{"PASSWORD": "second-secret", "KEY": "first-secret"}}}
	r := NewReplacements(parent, []app.App{other}, nil).WithCredentials(map[string]string{"first-secret": "own"})

	vars := r.Variables(stagingOfShop(), parent)
	if got := asJSON(vars.ForkEnv()); got != `{"KEY":"own"}` || strings.Contains(asJSON(vars), "first-secret") {
		t.Errorf("got %s among %s", got, asJSON(vars))
	}
}
