package fork

import (
	"testing"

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
