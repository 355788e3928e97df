package app_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"lattice/app"
)

func TestVariablesOfServices(t *testing.T) {
	specs := map[string]app.ServiceSpec{
		"db":      {URLVariable: "DATABASE_URL"},
		"stats":   {URLVariable: "DATABASE_URL"},
		"outside": {Credentials: map[string]json.RawMessage{"uri": []byte(`"postgres://db.example.com/a"`)}},
		"mail":    {Credentials: map[string]json.RawMessage{"uri": []byte(`"smtp://example.com"`)}},
	}
	get := func(name string) (app.ServiceSpec, error) { return specs[name], nil }

	for _, c := range []struct {
		service string
		bound   []app.ServiceBinding
		compose bool
		want    string
	}{
		{"db", nil, false, "[DATABASE_URL]"},
		{"stats", []app.ServiceBinding{{Service: "db"}, {Service: "stats"}}, true, "[STATS_URL]"},
		{"stats", []app.ServiceBinding{{Service: "stats", Variable: "STATS_URL", Alias: "DATABASE_URL"}}, false, "[DATABASE_URL STATS_URL]"},
		{"outside", nil, false, "[]"},
		{"outside", []app.ServiceBinding{{Service: "mail"}, {Service: "outside"}}, false, "[DATABASE_URL]"},
		{"outside", []app.ServiceBinding{{Service: "outside"}}, true, "[]"},
		{"mail", []app.ServiceBinding{{Service: "mail"}}, false, "[]"},
	} {
		client := app.App{Name: "web.shop", Spec: app.Spec{Services: c.bound, Compose: c.compose}}
		s := app.Service{Name: c.service + ".shop", ServiceSpec: specs[c.service]}
		if got := fmt.Sprint(app.VariablesOf(s, []app.App{client}, get)); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestOnlyNewVariablesOfTheProjectHideADatabase(t *testing.T) {
	services := []app.Service{
		{Name: "db.shop", Variables: []string{"DATABASE_URL"}},
		{Name: "cache.shop", Variables: []string{"REDIS_URL"}},
		{Name: "stats.blog", Variables: []string{"STATS_URL"}},
	}
	set := map[string]string{"DATABASE_URL": "", "REDIS_URL": "", "STATS_URL": ""}
	stored := []app.Variable{{Name: "REDIS_URL", Project: "shop"}, {Name: "DATABASE_URL", Project: "blog"}}
	if got := fmt.Sprint(app.NewlyHiddenBy(set, "shop", services, stored)); got != "map[DATABASE_URL:db.shop]" {
		t.Errorf("got %s", got)
	}
}

func TestReceiversOfVariables(t *testing.T) {
	with := func(name, value string) app.Status {
		return app.Status{App: app.App{Name: name, Spec: app.Spec{Env: map[string]string{"A": value}}}}
	}
	apps := []app.Status{with("web.shop", "1"), with("overrides.shop", "2"), with("changed.shop", ""), with("web.blog", "1")}
	change := app.VariablesChange{Set: map[string]string{"A": "1"}}
	if got := fmt.Sprint(change.Receivers("shop", apps, []app.Release{{Apps: []string{"changed.shop"}}})); got != "[changed.shop web.shop]" {
		t.Errorf("got %s", got)
	}
}

func TestHidingWarnings(t *testing.T) {
	get := func(string) (app.ServiceSpec, error) { return app.ServiceSpec{URLVariable: "REDIS_URL"}, nil }
	a := app.App{Name: "web.shop", Spec: app.Spec{Services: []app.ServiceBinding{{Service: "cache"}}}}
	if got := a.HidingWarnings([]string{"OTHER", "DATABASE_URL"}, get); got != nil {
		t.Errorf("other variables: got %q", got)
	}

	const want = "REDIS_URL replaces the URL that web.shop gets from cache.shop: remove the variable to use that database"
	if got := a.HidingWarnings([]string{"REDIS_URL"}, get); len(got) != 1 || got[0] != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
