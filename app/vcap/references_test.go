package vcap

import (
	"os"
	"slices"
	"strings"
	"testing"
)

const twoDatabases = `{
	"postgres": [{"url_variable": "DB_URL", "url_alias": "DATABASE_URL", "credentials": {"uri": "postgresql://app:p%40ss@db:5432/shop?a=b"}}],
	"valkey": [{"url_variable": "REDIS_URL", "credentials": {"uri": "redis://cache"}}]}`

func TestExpand(t *testing.T) {
	interpolate := func(text string) string {
		return os.Expand(text, func(name string) string {
			return References("DATABASE_URL")[name] + References("REDIS_URL")[name] + References("OTHER_URL")[name]
		})
	}

	for text, want := range map[string]string{
		"plain ((lattice:PATH))": "plain ((lattice:PATH))",
		"${DATABASE_URL}":        "postgresql://app:p%40ss@db:5432/shop?a=b",
		"${DATABASE_URL_HOST}:${DATABASE_URL_PORT}/${DATABASE_URL_NAME}": "db:5432/shop",
		"${DATABASE_URL_USER} ${DATABASE_URL_PASSWORD}":                  "app p@ss",
		"${REDIS_URL}/2 [${REDIS_URL_PASSWORD}]":                         "redis://cache/2 []",
	} {
		got, err := Expand([]string{interpolate(text)}, twoDatabases)
		if err != nil || !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q and %v, want %q", text, got, err, want)
		}
	}

	_, err := Expand([]string{interpolate("${DATABASE_URL} ${OTHER_URL_HOST}")}, twoDatabases)
	if err == nil || !strings.Contains(err.Error(), "${OTHER_URL}") {
		t.Errorf("without a binding: got %v", err)
	}
}

func FuzzExpand(f *testing.F) {
	f.Add("((lattice:DB_URL:HOST))((lattice:REDIS_URL))", twoDatabases)
	f.Fuzz(func(t *testing.T, text, services string) {
		got, err := Expand([]string{text}, services)
		if len(Referenced(text)) == 0 && (err != nil || got[0] != text) {
			t.Errorf("%q has no reference, but became %q, %v", text, got, err)
		}
	})
}
