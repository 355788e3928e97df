package app_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/vcap"
)

func TestURLVariables(t *testing.T) {
	spec := func(template, variable, uri string) app.ServiceSpec {
		return app.ServiceSpec{Template: template, URLVariable: variable, Credentials: map[string]json.RawMessage{"uri": []byte(`"` + uri + `"`)}}
	}
	services := map[string]app.ServiceSpec{
		"pg": spec("postgres", "DATABASE_URL", "postgresql://pg"), "my-db": spec("mariadb", "DATABASE_URL", "mysql://my"),
		"database": spec("mariadb", "DATABASE_URL", "mysql://db"), "cache": spec("valkey", "REDIS_URL", "redis://cache"),
		"outside": spec("", "", "postgres://outside"),
	}

	for _, c := range []struct{ bound, want, forCloudFoundry string }{
		{"cache my-db", "DATABASE_URL=mysql://my REDIS_URL=redis://cache", "mysql2://my"},
		{"pg my-db", "DATABASE_URL=postgresql://pg MY_DB_URL=mysql://my", "postgres://pg"},
		{"pg database", "DATABASE_URL=postgresql://pg OTHER_DATABASE_URL=mysql://db", "postgres://pg"},
		{"outside pg", "PG_URL=postgresql://pg", "postgres://outside"},
		{"pg outside", "DATABASE_URL=postgresql://pg", "postgres://pg"},
	} {
		var a app.App
		for name := range strings.FieldsSeq(c.bound) {
			a.Bind(app.ServiceBinding{Service: name})
		}
		value, err := a.VCAPServices(func(name string) (app.ServiceSpec, error) { return services[name], nil })
		got := strings.Join(slices.Sorted(slices.Values(vcap.URLVariables(value))), " ")
		if err != nil || got != c.want || vcap.DatabaseURL(value) != c.forCloudFoundry {
			t.Errorf("%s: got %q and %q, error %v", c.bound, got, vcap.DatabaseURL(value), err)
		}
	}
}
