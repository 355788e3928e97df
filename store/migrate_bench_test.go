package store_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"lattice/app"
	"lattice/store"
	"lattice/store/storetest"
)

// BenchmarkMigration opens a store whose apps have ten revisions each, all of which need a record of their file.
func BenchmarkMigration(b *testing.B) {
	for _, apps := range []int{100, 1000} {
		b.Run(fmt.Sprint(apps, " apps"), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				path := storeWithApps(b, apps)
				storetest.SetSchema(b, path, 2)
				b.StartTimer()

				s, err := store.Open(path)
				if err != nil || s.Migration().From != 2 {
					b.Fatalf("it wasn't migrated: %v", err)
				}
				s.Close()
			}
		})
	}
}

func storeWithApps(b *testing.B, apps int) string {
	path := filepath.Join(b.TempDir(), store.FileName)
	s, err := store.Open(path)
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()

	var c app.StoreChange
	for i := range apps {
		a := app.App{Name: fmt.Sprint("web.project-", i), ApplySet: "shop"}.WithDefaults()
		a.Image = "cluster/web"
		a.Env = map[string]string{}
		for n := range 20 {
			a.Env[fmt.Sprint("VARIABLE_", n)] = "a value of the usual length"
		}
		for a.Revision < 10 {
			a.Revision++
			c.PutRevisions = append(c.PutRevisions, app.Revision{App: a})
		}
		c.PutApps = append(c.PutApps, a)
	}

	if err := s.CommitInParts(c); err != nil {
		b.Fatal(err)
	}
	return path
}
