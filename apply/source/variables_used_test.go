package source

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestVariablesInUse(t *testing.T) {
	for _, tt := range []struct {
		variable, attributes string
		isInUse              bool
	}{
		{"LOG=2", "environment: {X: '${LOG}'}", true},
		{"LOG=2", "command: serve $LOG-suffix", true},
		{"LOG=2", "environment: {X: '${LOG:?}'}", true},
		{"LOG=2", "environment: {X: '${LOG:-1}', Y: '${LOG}'}", true},
		{"LOG=2", "environment: {X: '${B:-${LOG}}'}", true},
		{"LOG=2", "env_file: .env, command: 'serve ${LOG}'", true},
		{"LOG=2", "environment: {X: '${LOG:-1}', Y: '${LOG+on}', Z: '${LOG:-}'}", false},
		{"LOG=2", "environment: {X: '${LOGS}', Y: '$$LOG'}", false},
		{"LOG=2", "environment: [LOG]", false},
		{"LOG=2", "env_file: .env", false},
		{"SECRET_KEY=real", "environment: {X: '${SECRET_KEY:-changeme}'}", true},
		{"SECRET_KEY=real", "environment: [SECRET_KEY]", true},
		{"SECRET_KEY=real", "env_file: .env", true},
		{"SECRET_KEY=real", "environment: [A]", false},
	} {
		name, value, _ := strings.Cut(tt.variable, "=")
		file := "# It can use ${LOG}.\nname: shop\nservices: {web: {image: x, " + tt.attributes + "}}"
		dir := writeFiles(t, map[string]string{"compose.yaml": file})
		vars := app.ProjectVariables{}.With(app.VariablesChange{Set: map[string]string{name: value}}, app.Owner{}, time.Time{})
		f, err := Load(t.Context(), Source{Dir: dir, Repository: dir, Variables: FixedVariables(vars)})
		if err != nil {
			t.Fatal(err)
		}

		got := VariablesInUse(new(f.ReleaseSource(nil, nil, false)), []app.App{f.Specs[0].App}, vars, []string{name})
		if (len(got) == 1) != tt.isInUse {
			t.Errorf("%s with %s: got %v, want it to be in use: %t", tt.variable, tt.attributes, got, tt.isInUse)
		}
	}
}

func TestTheAppOfADockerfileOnlyGivesUpPlainSettings(t *testing.T) {
	dockerfile := &app.ReleaseSource{App: "web", Variables: []string{"*"}}
	for variable, isInUse := range map[string]bool{
		"LOG_LEVEL=debug": false, "WORKERS=4": false, "COLOR=red": false, "RUST_LOG=info": false, "API_KEY=": false,
		"DATABASE_URL=postgres://db/shop": true, "DB_CONNECTION=mysql": true, "SECRET_KEY=hush": true, "NODE_ENV=production": true,
		"DEBUG=false": true, "DJANGO_SETTINGS_MODULE=shop.live": true, "STRIPE=sk4eC39HqLyjWD": true,
		"REQUIRE_LOGIN=true": true, "ALLOW_SIGNUP=0": true, "VISIBILITY=private": true, "BLOG=off": true,
	} {
		name, value, _ := strings.Cut(variable, "=")
		vars := app.ProjectVariables{Values: map[string]app.Variable{name: {Name: name, Value: value}}}
		web := app.App{Spec: app.Spec{Env: map[string]string{name: value}}}
		if got := VariablesInUse(dockerfile, []app.App{web}, vars, []string{name}); (len(got) == 1) != isInUse {
			t.Errorf("%s: got %v, want it to be in use: %t", variable, got, isInUse)
		}
		if got := VariablesInUse(dockerfile, []app.App{{}}, vars, []string{name}); got != nil {
			t.Errorf("%s is in use, although it was never deployed", variable)
		}
	}
}
