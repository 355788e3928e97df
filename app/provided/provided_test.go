package provided

import (
	"testing"

	"lattice/app"
)

func TestReferencesInValues(t *testing.T) {
	routes := []app.Route{{Host: "*.example.com"}, {Host: "www.example.com", Path: "/api/"}}
	apps := []app.App{{Name: "admin_ui.shop"}, {Name: "api.shop", Routing: app.Routing{Routes: routes}}}
	routers := app.Routers{Domain: "lab.test", HTTPSPort: 8443, ACME: true}
	for value, want := range map[string]string{
		"${LATTICE_URL_API}/v1":     "https://www.example.com:8443/api/v1",
		"${LATTICE_URL_ADMIN_UI}":   "https://admin_ui-shop.lab.test:8443",
		"${LATTICE_URL_NEW_APP}":    "https://new-app-shop.lab.test:8443",
		"${LATTICE_URL_CDN}":        "chosen",
		"<${LATTICE_FORK_OF}>":      "<>",
		"pa$$ ${HOME} $LATTICE_URL": "pa$$ ${HOME} $LATTICE_URL",
	} {
		stored := app.ProjectVariables{Values: map[string]app.Variable{"X": {Value: value}, "LATTICE_URL_CDN": {Value: "chosen"}}}
		if got := Add(stored, app.Project{Name: "shop"}, apps, routers).Env()["X"]; got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
		if got := DiffersInFork(stored, "*"); got != (value != want) {
			t.Errorf("%s differs in a fork: %t", value, got)
		}
	}
}

func TestAForkIgnoresTheURLThatItsParentHasChosen(t *testing.T) {
	stored := app.ProjectVariables{Values: map[string]app.Variable{"X": {Value: "${LATTICE_URL_WEB}"}, "LATTICE_URL_WEB": {Value: "chosen"}}}
	p := app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}
	if got := Add(stored, p, nil, app.Routers{Domain: "lab.test"}).Env()["X"]; got != "http://web-staging.lab.test" {
		t.Errorf("got %q", got)
	}
}

func TestNextURLKeepsTheDomainThatAUserHasAdded(t *testing.T) {
	inFile := app.App{Name: "web.shop", Routing: app.Routing{Routes: []app.Route{{Host: "web-shop"}, {Host: "old.example.com"}}}}
	now := inFile
	now.Declared = app.Declare(inFile)
	now.Routes = append(now.Routes, app.Route{Host: "example.com", Options: &app.RouteOptions{BasicAuth: []string{"a:hash"}}})
	known := Add(app.ProjectVariables{}, app.Project{Name: "shop"}, []app.App{now}, app.Routers{Domain: "lab.test"}).Addresses

	inFile.Routes = inFile.Routes[:1]
	if got := NextURL(inFile, known); got != "http://example.com" || known.ByHand["web.shop"][0].Options.BasicAuth != nil {
		t.Errorf("got %s from %+v", got, known)
	}
}

func TestAddressesFromAnOlderBrain(t *testing.T) {
	for domainURL, want := range map[string]string{"": "", "http://a.org:81": "http://web.a.org:81", "https://a.org": "https://web.a.org"} {
		known := AddressesIn(app.ProjectVariables{Provided: map[string]string{DomainURL: domainURL}})
		if got := NextURL(app.App{Name: "web"}, known); got != want {
			t.Errorf("%q: got %q", domainURL, got)
		}
	}
}
