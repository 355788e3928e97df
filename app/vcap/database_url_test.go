package vcap

import (
	"strings"
	"testing"
)

func servicesWithURIs(uris ...string) string {
	for i, uri := range uris {
		uris[i] = `{"credentials":{"uri":` + uri + `}}`
	}
	return `{"user-provided":[` + strings.Join(uris, ",") + `]}`
}

func TestDatabaseURL(t *testing.T) {
	for _, c := range []struct{ services, want string }{
		{servicesWithURIs(`"postgres://a:p%40ss@db:5432/x?sslmode=require"`), "postgres://a:p%40ss@db:5432/x?sslmode=require"},
		{servicesWithURIs(`"postgresql://db/x"`), "postgres://db/x"},
		{servicesWithURIs(`"MySQL://DB/x"`), "mysql2://DB/x"},
		{servicesWithURIs(`"redis://cache"`, `7`, `"postgres://a b/x"`, `"mysql2://db/1"`, `"postgres://db/2"`), "mysql2://db/1"},
		{servicesWithURIs(`"jdbc:postgresql://db/x"`, `"postgres://db/x#\u0000"`), ""},
		{`{"user-provided":[{"credentials":{"url":"postgres://db/x","URI":"postgres://db/x"}}]}`, ""},
		{"{}", ""},
		{"", ""},
	} {
		if got := DatabaseURL(c.services); got != c.want {
			t.Errorf("%s: got %q, want %q", c.services, got, c.want)
		}
	}
}

func FuzzDatabaseURL(f *testing.F) {
	f.Add(servicesWithURIs(`"postgresql://a:b@db/x"`))
	f.Fuzz(func(t *testing.T, services string) {
		if got := DatabaseURL(services); strings.ContainsRune(got, 0) ||
			(got != "" && !strings.HasPrefix(got, "postgres:") && !strings.HasPrefix(got, "mysql2:")) {
			t.Errorf("got %q", got)
		}
	})
}
