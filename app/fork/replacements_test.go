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
