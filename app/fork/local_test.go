package fork

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// localWith describes the app web of a fork of shop. A tunnel's port is 10000 more than its app's, and the cache's own port is taken.
func localWith(t *testing.T, env map[string]string) Local {
	apps := statusesNamed("db.dev redis.dev web.dev other.shop")
	apps[0].App.Ports = []int{5432}
	apps[0].App.Aliases = []string{"postgres"}
	apps[1].App.Ports = []int{6379}

	opened := map[Tunnel]bool{}
	return Local{
		Fork: app.Project{Name: "dev", Fork: &app.Fork{Parent: "shop", CreatedAt: time.Unix(1000, 0)}},
		App:  app.App{Name: "web.dev", Spec: app.Spec{Env: env}},
		Own:  Setup{Apps: apps},
		Open: func(tunnel Tunnel) int {
			if opened[tunnel] || app.ProjectOf(tunnel.App) != "dev" || tunnel.Port < 1 || tunnel.Port > 65535 {
				t.Errorf("%+v is open already, or doesn't lead to the fork", tunnel)
			}
			opened[tunnel] = true

			switch {
			case !tunnel.SamePort:
				return tunnel.Port + 10000
			case tunnel.Port == 6379:
				return 0
			}
			return tunnel.Port
		},
	}
}

func variablesIn(text string) map[string]string {
	env := map[string]string{}
	for pair := range strings.SplitSeq(text, " | ") {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	return env
}

func TestLocalAddressesLeadToTunnels(t *testing.T) {
	const same = ""
	for given, want := range map[string]string{
		"U=postgres://app:pw@db:5432/app?x=1":          "U=postgres://app:pw@127.0.0.1:15432/app?x=1",
		"U=postgres://postgres:1234@postgres/postgres": "U=postgres://postgres:1234@127.0.0.1:15432/postgres",
		"U=postgresql+psycopg://db/db":                 "U=postgresql+psycopg://127.0.0.1:15432/db",
		"U=jdbc:postgresql://db.dev.lattice.internal/": "U=jdbc:postgresql://127.0.0.1:15432/",
		"U=postgres://db.shop.lattice.internal/app":    "U=postgres://127.0.0.1:15432/app",
		"U=redis://redis | V=redis://:pw@redis:6379/1": "U=redis://127.0.0.1:16379 | V=redis://:pw@127.0.0.1:16379/1",
		"U=http://web/api":                             "U=http://127.0.0.1:10080/api",
		"U=app:pw@tcp(db:3306)/app":                    "U=app:pw@tcp(127.0.0.1:13306)/app",
		"U=db:9092,redis:9093":                         "U=127.0.0.1:19092,127.0.0.1:19093",
		"U=host=db port=5432 user=db":                  "U=host=127.0.0.1 port=15432 user=db",
		"U=Port=5432;Server=db":                        "U=Port=15432;Server=127.0.0.1",
		"U=pgsql:host=db;dbname=app":                   "U=pgsql:host=127.0.0.1;dbname=app",
		"DB_HOST=db | DB_PORT=5433 | DB_NAME=db":       "DB_HOST=127.0.0.1 | DB_PORT=15433 | DB_NAME=db",
		"DB_HOST=db":                                   "DB_HOST=127.0.0.1",
		"PGHOST=db":                                    "PGHOST=127.0.0.1 | PGPORT=15432",

		"REDIS_HOST=redis | U=host=redis":          same, // the port is taken, perhaps by production
		"HOST=web | PORT=8080 | DRIVER=redis":      same,
		"IMAGE=redis:7 | MAIL=ann@db | U=db:99999": same,
		"U=https://db.example.com/db:5432":         same,
		"U=http://other.shop.lattice.internal":     same,
	} {
		env, err := localWith(t, variablesIn(given)).Env()
		if want == same {
			want = given
		}
		if err != nil || !maps.Equal(env.Values, variablesIn(want)) {
			t.Errorf("%s: got %v and %v, want %s", given, env.Values, err, want)
		}
	}
}

func TestLocalBindingsReachOnlyTheFork(t *testing.T) {
	l := localWith(t, variablesIn("WHERE=((lattice:DATABASE_URL:HOST)) ((lattice:DATABASE_URL:PORT))"))
	l.App.Services = []app.ServiceBinding{{Service: "db"}, {Service: "cache"}}
	l.Own.Variables.Values = map[string]app.Variable{"DATABASE_URL": {Value: "postgres://production.example.com"}} // the app doesn't get it
	l.Services = map[string]app.ServiceSpec{
		"db": {App: "db", Port: 5432, Template: "postgres", URLVariable: "DATABASE_URL", Credentials: map[string]json.RawMessage{
			"uri": []byte(`"postgresql://app:pw@db.dev.lattice.internal:5432/app"`),
		}},
		"cache": {App: "redis", Port: 6379, Credentials: map[string]json.RawMessage{
			"host": []byte(`"production.example.com"`), "uri": []byte(`"redis://production.example.com"`), "key": []byte(`"hush"`),
		}},
	}

	env, err := l.Env()
	if err != nil || env.Values["DATABASE_URL"] != "postgresql://app:pw@127.0.0.1:15432/app" || env.Values["WHERE"] != "127.0.0.1 15432" {
		t.Errorf("got %v and %v", env.Values, err)
	}
	services := env.Values["VCAP_SERVICES"]
	if strings.Contains(services, "production") || strings.Contains(services, "internal") || !strings.Contains(services, `"port":16379`) {
		t.Errorf("got %s", services)
	}
	if !slices.Equal(env.Inherited, []string{"VCAP_SERVICES"}) {
		t.Errorf("got the inherited variables %q", env.Inherited)
	}
}

func TestLocalNamesProductionsValues(t *testing.T) {
	const production = "MAIL=real | KEY=sk_live_123 | DB=postgres://db/app | PORT=8080 | EMPTY= | MODE=fast | MINE=live | LD_PRELOAD=/x.so"
	l := localWith(t, variablesIn(production+" | KEY=sk_test_123 | RENAMED=sk_live_123 | NEW=fast | npm_config_script_shell=x"))
	l.Parent.Apps = []app.Status{{App: app.App{Spec: app.Spec{Env: variablesIn(production)}}}}
	l.Parent.Variables.Values = map[string]app.Variable{"ROTATED": {Value: "new"}, "SET_AGAIN": {Value: "same"}}
	l.Own.Variables.Values = map[string]app.Variable{
		"ROTATED":   {Value: "old", UpdatedAt: time.Unix(1, 0)},
		"SET_AGAIN": {Value: "same", UpdatedAt: time.Unix(2000, 0)},
		"OF_FORK":   {Value: "x", UpdatedAt: time.Unix(1, 0), OfFork: true},
		"MINE":      {Value: "x", UpdatedAt: time.Unix(2000, 0)},
	}

	env, err := l.Env()
	const want = "[MAIL MODE RENAMED ROTATED SET_AGAIN] [LD_PRELOAD npm_config_script_shell] <nil>"
	if got := fmt.Sprint(env.Inherited, env.LeftOut, err); got != want || env.Values["LD_PRELOAD"] != "" || env.Values["MINE"] != "x" {
		t.Errorf("got %s with %v, want %s", got, env.Values, want)
	}
}

func TestLocalNamesWhatTunnelsDoNotReplace(t *testing.T) {
	const production = `DB=postgres://db/app | PEERS=db:9092,kafka.example.com:9092 | JSON={"db": "db:5432", "key": "x"}`
	l := localWith(t, variablesIn(production))
	l.Parent.Apps = []app.Status{{App: app.App{Spec: app.Spec{Env: variablesIn(production + " | KEY=sk_live_123 | HOME=/home/ann")}}}}
	l.Shell = []string{"EXPORTED=sk_live_123", "DB=sk_live_123", "HOME=/home/ann", "KEY=sk_test_123"}

	if env, err := l.Env(); err != nil || !slices.Equal(env.Inherited, []string{"EXPORTED", "JSON", "PEERS"}) {
		t.Errorf("got %q and %v", env.Inherited, err)
	}
}

func TestLocalVariablesOfOthersNeedApproval(t *testing.T) {
	l := localWith(t, variablesIn("MAKEFLAGS=x | MINE=x | REPLACED=other | PORT=8080 | DB=postgres://db/app | LD_PRELOAD=x"))
	l.Own.Variables.Values = map[string]app.Variable{
		"MINE":        {Value: "x"},
		"REPLACED":    {Value: "x"},
		"PAGER":       {Value: "x", Foreign: true},
		"OF_SETTINGS": {Value: "x", OfFork: true, UpdatedAt: l.Fork.Fork.CreatedAt},
		"SET_AGAIN":   {Value: "x", OfFork: true, UpdatedAt: time.Unix(2000, 0)},
	}
	first, err := l.Env()
	if got := fmt.Sprint(first.Foreign.Unapproved(nil), err); got != "[DB MAKEFLAGS OF_SETTINGS PAGER REPLACED] <nil>" {
		t.Errorf("at first: got %s", got)
	}

	l.Open = func(Tunnel) int { return 1 }
	l.App.Env["MAKEFLAGS"] = "changed"
	l.App.Env["PORT"] = "$(id)"
	l.App.Env["EMPTY"] = ""
	next, err := l.Env()
	if got := fmt.Sprint(next.Foreign.Unapproved(first.Foreign), err); got != "[EMPTY MAKEFLAGS PORT] <nil>" {
		t.Errorf("after changes: got %s", got)
	}
}

func TestProductionsCredentialsNeedApproval(t *testing.T) {
	const production = "MAIL_KEY=live | HOOK=https://chat.example.com/x | MODE=fast | DB=postgres://db/app"
	l := localWith(t, variablesIn(production))
	l.Parent.Apps = []app.Status{{App: app.App{Spec: app.Spec{Env: variablesIn(production + " | API_TOKEN=live")}}}}
	first, err := l.Env()
	if got := fmt.Sprint(first.Credentials.Unapproved(nil), err); got != "[HOOK MAIL_KEY] <nil>" {
		t.Errorf("at first: got %s", got)
	}

	l.Open = func(Tunnel) int { return 1 }
	l.Shell = []string{"API_TOKEN=live"}
	next, err := l.Env()
	if got := fmt.Sprint(next.Credentials.Unapproved(first.Credentials), err); got != "[API_TOKEN] <nil>" {
		t.Errorf("with one in the shell: got %s", got)
	}
}

func FuzzLocalAddresses(f *testing.F) {
	for _, seed := range []string{"postgres://u:p@db:5432/db", "host=db port=1", "://redis", "Port=99999999999999999999;Server=db", "db:80@"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		env, err := localWith(t, map[string]string{"DB_HOST": value, "URL": value}).Env()
		if got := env.Values["URL"]; err == nil && got != value && !strings.Contains(got, Loopback) {
			t.Errorf("%q has become %q", value, got)
		}
	})
}
