package fork

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

// buildInputsWith describes a fork of shop, whose app has the variables in env, and whose own database has a password.
func buildInputsWith(env map[string]string) BuildInputs {
	web := app.App{Name: "web.shop", Spec: app.Spec{Env: env}, Routing: app.Routing{Routes: []app.Route{{Host: "shop.com"}}}}
	db := app.App{Name: "db.staging", Spec: app.Spec{Image: "postgres", Env: map[string]string{"POSTGRES_PASSWORD": "own-password"}}}
	return BuildInputs{
		Fork:    stagingOfShop(),
		Own:     Setup{Apps: []app.Status{{App: db}}},
		Parent:  Setup{Apps: []app.Status{{App: web}}},
		Routers: app.Routers{Domain: "apps.test"},
	}
}

func TestBuildsGetNoCredentialsOfProduction(t *testing.T) {
	for variable, want := range map[string]string{ // "" means unchanged
		"DATABASE_URL=postgres://shop:pw1@db.neon.tech/shop?ssl=1": "postgres://shop:000@db.neon.tech/shop?ssl=1",
		"TURSO=libsql://shop.turso.io?authToken=ab.c&x=1":          "libsql://shop.turso.io?authToken=00.0&x=1",
		"DB=Server=sql.example.net;Password=abc;User=shop":         "Server=sql.example.net;Password=000;User=shop",
		`GOOGLE={"project": "shop", "private_key": "abc"}`:         `{"project": "shop", "private_key": "000"}`,
		"DB_PASSWORD=long-enough":                                  "0000-000000",
		"STRIPE_KEY=sk_live_abc123":                                "sk_live_000000",
		"AWS_SECRET_ACCESS_KEY=abc/defKey=":                        "000/000000=",
		"PGPASSWORD=abcdefgh":                                      "00000000",
		"stripeKey=abcdefgh":                                       "00000000",
		"SLACK_WEBHOOK_URL=https://hooks.example.net/T1/abc":       "https://hooks.example.net/00/000",
		"NOTIFY=https://example.net/hooks/abcdefghijklmnopqrst":    "https://example.net/00000/00000000000000000000",
		"NEXT_PUBLIC_API=https://shop.com/api":                     "http://shop-com-staging.apps.test/api",

		"DATABASE_URL=postgres://shop:pw1@db:5432/shop": "",
		"DB_PASSWORD=own-password":                      "",
		"PGPASSWORD=((lattice:DATABASE_URL:PASSWORD))":  "",
		"NPM_TOKEN=npm_abcdefgh":                        "",
		"PIP_INDEX_URL=https://me:pw@pypi.example.net":  "",
		"NEXT_PUBLIC_STRIPE_KEY=pk_live_abc123":         "",
		"SECRET_KEY_BASE=abcdefgh":                      "",
		"RAILS_MASTER_KEY=abcdefgh":                     "",
		"KEYCLOAK_URL=https://login.example.net":        "",
		"TLS_KEY_FILE=/run/secrets/key":                 "",
		"KEYCLOAK_REALM=customers":                      "",
		"PASSENGER_APP_ENV=production":                  "",
		"TOKENIZER_MODEL=bert-base-uncased":             "",
		"MONKEY_MODE=full-speed":                        "",
		"MAX_TOKENS=4096":                               "",
		"NODE_ENV=production":                           "",
	} {
		name, value, _ := strings.Cut(variable, "=")
		env := map[string]string{name: value}
		b := buildInputsWith(env).Apply(app.Build{Args: env})
		if want == "" {
			want = value
		}

		isMasked := want != value && strings.Contains(want, "00")
		if b.Args[name] != want || env[name] != value || (len(b.Notes) > 0) != isMasked {
			t.Errorf("%s: got %s and the notes %q, want %s", variable, b.Args[name], b.Notes, want)
		}
	}
}

func TestBuildsGetNoCopiesOfCredentials(t *testing.T) {
	in := buildInputsWith(map[string]string{"STRIPE_KEY": "sk_live_abc123", "API_KEY": "abcdefgh", "SHARED_KEY": "ijklmnop"})
	in.Own.Variables.Values = map[string]app.Variable{"API_KEY": {Name: "API_KEY", Value: "abcdefgh"}}
	in.Settings.Share = []string{"SHARED_KEY"}

	got := in.Apply(app.Build{Args: map[string]string{
		"STRIPE_KEY": "sk_live_abc123", "SHARED_KEY": "ijklmnop", "A": "Bearer sk_live_abc123", "B": "-H abcdefgh", "C": "Bearer ijklmnop",
	}}).Args
	want := map[string]string{
		"STRIPE_KEY": "sk_live_000000", "SHARED_KEY": "ijklmnop", "A": "Bearer sk_live_000000", "B": "-H 00000000", "C": "Bearer ijklmnop",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestATestKeyDoesNotUnmaskProductions(t *testing.T) {
	in := buildInputsWith(nil)
	in.Parent.Variables.Values = map[string]app.Variable{"API_KEY": {Name: "API_KEY", Value: "livelive"}}
	in.Own.Variables.Values = map[string]app.Variable{"API_KEY": {Name: "API_KEY", Value: "testtest", OfFork: true}}

	got := in.Apply(app.Build{Args: map[string]string{"API_KEY": "testtest", "HEADER": "Bearer livelive"}}).Args
	if want := map[string]string{"API_KEY": "testtest", "HEADER": "Bearer 00000000"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBuildsGetChosenCredentials(t *testing.T) {
	env := map[string]string{"API_KEY": "abcdefgh"}
	for name, change := range map[string]func(*BuildInputs){
		"shared": func(in *BuildInputs) { in.Settings.Share = []string{"API_KEY"} },
		"for forks": func(in *BuildInputs) {
			in.Own.Variables.Values = map[string]app.Variable{"API_KEY": {Value: "abcdefgh", OfFork: true}}
		},
		"not inherited": func(in *BuildInputs) { in.Parent = Setup{} },
		"a preview":     func(in *BuildInputs) { in.Fork.Fork.Source.Empty = true },
	} {
		in := buildInputsWith(env)
		change(&in)
		if b := in.Apply(app.Build{Args: env}); !maps.Equal(b.Args, env) || len(b.Notes) > 0 {
			t.Errorf("%s: got %v and the notes %q", name, b.Args, b.Notes)
		}
	}
}

func TestBuildsGetNoSecretsOfProduction(t *testing.T) {
	in := buildInputsWith(nil)
	in.Settings.Secrets = map[string]string{"shared": "shared"}
	in.Secret = func(name string) string {
		if strings.HasPrefix(name, "own.") {
			return name
		}
		return "the same in both"
	}

	b := in.Apply(app.Build{Secrets: map[string]string{"a": "aws", "b": "own", "c": "shared", "npmrc": "config"}})
	if got := slices.Sorted(maps.Values(b.Secrets)); !slices.Equal(got, []string{"config", "own", "shared"}) || len(b.Notes) != 1 {
		t.Errorf("got the secrets %v and the notes %q", got, b.Notes)
	}
}
