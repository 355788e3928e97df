package source

import (
	"testing"

	"lattice/app"
	"lattice/apply"
)

func TestADatabaseIsNotDeployedInPlaceOfTheApp(t *testing.T) {
	const db = "db: {image: 'postgres:18'}"
	for _, tt := range []struct {
		name, services, beside string
		isRefused              bool
	}{
		{"a Dockerfile", db, "Dockerfile", true},
		{"a Procfile", db, "Procfile", true},
		{"source for buildpacks", db, "package.json", true},
		{"tools for development", db + ", cache: {image: redis}, mail: {image: axllent/mailpit}", "Dockerfile", true},
		{"an unknown image on a database's port", "db: {image: example/sql, ports: ['5433:5432']}", "Dockerfile", true},
		{"the app in another profile", db + ", web: {build: ., profiles: [all]}", "Dockerfile", true},
		{"no app", db, "backup.py", false},
		{"an app that is built", db + ", web: {build: .}", "Dockerfile", false},
		{"an app whose image CI has built", db + ", web: {image: example/shop}", "Dockerfile", false},
		{"an app with a database in it", "web: {image: example/shop, ports: ['8080:80', '5432:5432']}", "Dockerfile", false},
		{"a Dockerfile for the database", "db: {build: ., ports: ['5432:5432']}", "Dockerfile", false},
		{"no database", "files: {image: minio/minio}", "Dockerfile", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := writeFiles(t, map[string]string{"compose.yaml": "name: shop\nservices: {" + tt.services + "}", tt.beside: "FROM x"})
			check := func(src Source, isRunning bool) error {
				f, err := Load(t.Context(), src)
				if err != nil {
					t.Fatal(err)
				}

				var state apply.State
				for _, s := range f.Specs {
					if isRunning {
						state.Apps = append(state.Apps, app.Status{App: s.App})
					}
				}
				return f.CheckHasApp(state)
			}

			if err := check(Source{Dir: dir, Repository: dir}, false); (err != nil) != tt.isRefused {
				t.Errorf("got %v, want a refusal: %t", err, tt.isRefused)
			}
			for how, err := range map[string]error{
				"with compose up":       check(Source{Dir: dir}, false),
				"with the file's path":  check(Source{Dir: dir, Repository: dir, Paths: []string{"compose.yaml"}}, false),
				"when its services run": check(Source{Dir: dir, Repository: dir}, true),
			} {
				if err != nil {
					t.Errorf("%s: %v", how, err)
				}
			}
		})
	}
}
