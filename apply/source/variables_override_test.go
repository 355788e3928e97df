package source

import (
	"fmt"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/vcap"
)

func TestWhichUpdatesTakeAValue(t *testing.T) {
	web := func(key string) app.App {
		a := app.App{Name: "web.shop"}
		if key != "" {
			a.Env = map[string]string{"KEY": key}
		}
		return a
	}
	image := []app.Change{{What: "image"}}

	for name, c := range map[string]struct {
		update  AppUpdate
		effects []setting
		want    bool
	}{
		"another value":          {AppUpdate{Have: web("live"), Want: web("test")}, nil, true},
		"a value that it has":    {AppUpdate{Have: web("test"), Want: web("test"), Changes: image}, nil, false},
		"a removed value":        {AppUpdate{Have: web("live"), Want: web("")}, nil, false},
		"a new app":              {AppUpdate{Want: web("test")}, nil, true},
		"a new app without it":   {AppUpdate{Want: web("")}, []setting{{"db.shop", "image"}}, false},
		"a new app's image":      {AppUpdate{Want: web("")}, []setting{{"web.shop", "image"}}, true},
		"another image":          {AppUpdate{Have: web(""), Want: web(""), Changes: image}, []setting{{"web.shop", "image"}}, true},
		"an unrelated change":    {AppUpdate{Have: web(""), Want: web(""), Changes: image}, []setting{{"web.shop", "memory"}}, false},
		"another service's part": {AppUpdate{Have: web(""), Want: web(""), Changes: image}, []setting{{"db.shop", "image"}}, false},
	} {
		if got := c.update.takes("KEY", c.effects); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestWhichLocalValuesOverrideTheClusters(t *testing.T) {
	vars := app.ProjectVariables{}.With(app.VariablesChange{Set: map[string]string{"KEY": "live"}}, app.Owner{}, time.Time{})
	vars.Provided = vcap.References("DATABASE_URL")

	for dotEnv, want := range map[string]string{
		"KEY=test":                       "[KEY]",
		"KEY=live\nOTHER=1":              "[]",
		"DATABASE_URL=postgres://dev/db": "[DATABASE_URL]",
		"DATABASE_URL_PASSWORD=dev":      "[DATABASE_URL_PASSWORD]",
	} {
		dir := writeFiles(t, map[string]string{".env": dotEnv, "compose.yaml": `{name: shop, services: {web: {image: x,
			environment: {A: "${KEY}${OTHER:-}", SPRING_URL: "${DATABASE_URL}", PGPASSWORD: "${DATABASE_URL_PASSWORD}"}}}}`})
		f, err := Load(t.Context(), Source{Dir: dir, Variables: FixedVariables(vars)})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(f.variables[0].overridden()); got != want {
			t.Errorf("%q overrides %s, want %s", dotEnv, got, want)
		}
	}
}
