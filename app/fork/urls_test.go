package fork

import (
	"testing"
	"time"

	"lattice/app"
)

func TestParentsURLsBecomeTheForks(t *testing.T) {
	api := app.App{Name: "api.shop", Routing: app.Routing{Routes: []app.Route{{Host: "example.com"}, {Host: "cdn.example.com"}}}}
	web := app.App{Name: "web.shop", Spec: app.Spec{Ports: []int{8080}}}
	routers := app.Routers{Domain: "apps.test", HTTPPort: 8000}
	values := map[string]string{"ASSETS": "https://cdn.example.com"}
	r := NewReplacements(app.ProjectVariables{}, nil, values).WithURLs(stagingOfShop(), []app.Status{{App: api}, {App: web}}, routers)

	for text, want := range map[string]string{
		"https://example.com/v1?a=b":            "http://example-com-staging.apps.test:8000/v1?a=b",
		"wss://Example.com:443,http://other.io": "ws://example-com-staging.apps.test:8000,http://other.io",
		"See http://web-shop.apps.test:8000.":   "See http://web-staging.apps.test:8000.",
		"http://web-shop-8080.apps.test":        "http://web-staging-8080.apps.test:8000",
		"https://example.com.au":                "",
		"https://www.example.com":               "",
		"https://example.com:9000":              "",
		"smtp://example.com shop@example.com":   "",
		"https://cdn.example.com/logo.png":      "",
	} {
		if want == "" {
			want = text
		}
		if got := r.InText(r.InText(text)); got != want || r.HasSecret(text) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestDeploysKeepTheForksURLs(t *testing.T) {
	api := app.App{Name: "api.shop", Routing: app.Routing{Routes: []app.Route{{Host: "example.com"}}}}
	api.Declared = app.Declare(api)
	api.Routes = []app.Route{{Host: "example.com"}, {Host: "by-hand.com"}}
	routers := app.Routers{Domain: "apps.test"}
	created := time.Unix(1000, 0)

	const url = "https://by-hand.com/v1"
	for name, tt := range map[string]struct {
		isEmpty  bool
		variable app.Variable
		want     string
	}{
		"a fork":                    {want: "http://by-hand-com-staging.apps.test/v1"},
		"a preview lacks the route": {isEmpty: true, want: "http://example-com-staging.apps.test/v1"},
		"a copied variable":         {variable: app.Variable{Value: url}, want: "http://by-hand-com-staging.apps.test/v1"},
		"a value for forks":         {variable: app.Variable{Value: url, OfFork: true}, want: url},
		"a value set in the fork":   {variable: app.Variable{Value: url, UpdatedAt: created.Add(time.Second)}, want: url},
	} {
		p := stagingOfShop()
		p.Fork.CreatedAt = created
		p.Fork.Source.Empty = tt.isEmpty
		p.OwnURLs = OwnURLs(p, []app.Status{{App: api}}, routers)
		vars := app.ProjectVariables{Values: map[string]app.Variable{"API": tt.variable}}
		if got := URLsInDeploys(p, vars, routers).InText(url); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
