package ownership_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/ownership"
)

// named returns an app from its name and words such as host, sni=host, port=80, tcp=80, net=proxy and alias=db.
func named(text string) app.App {
	words := strings.Fields(text)
	a := app.App{Name: words[0]}
	for _, word := range words[1:] {
		key, value, _ := strings.Cut(word, "=")
		switch key {
		case "sni":
			a.PortRoutes = append(a.PortRoutes, app.PortRoute{ExternalPort: 8883, SNI: value})
		case "tcp":
			r, _ := app.ParsePortRoute(app.TCP, value)
			a.PortRoutes = append(a.PortRoutes, r)
			a.RouterPorts = map[int]time.Time{r.ExternalPort: {}}
		case "port":
			a.Ports = append(a.Ports, 0)
			fmt.Sscan(value, &a.Ports[len(a.Ports)-1])
		case "net":
			a.Networks = append(a.Networks, value)
		case "alias":
			a.Aliases = append(a.Aliases, value)
		default:
			host, _, _ := strings.Cut(word, "/")
			a.Routes = append(a.Routes, app.Route{Host: host, Path: word[len(host):]})
		}
	}

	return a
}

func testNames() *ownership.Names {
	projects := []app.Project{
		{Name: "shop", Domains: []string{"example.com", "shared.net", "shop.example", "test"}},
		{Name: "bank", Domains: []string{"bank.example.com", "bank.org", "shared.net"}},
		{Name: "space", Domains: []string{"apps.test"}},
		{Name: "c"}, {Name: "b-c"}, {Name: "shop-2"}, {Name: "shop_eu"},
	}

	var apps []app.App
	for _, text := range []string{
		"api", "web.shop", "web.bank tcp=80 net=proxy alias=teller", "api.bank www.example.com/api *.eu.shared.net sni=mq.shared.net",
		"old.shop *.org legacy.net net=proxy net=shop_eu_back", "db.bank net=shop_back", "node.space node-1",
		"ledger.bank alias=ledger.apps.internal alias=a.b.apps.internal",
	} {
		apps = append(apps, named(text))
	}
	return ownership.NewNames("apps.test", []string{"receptor.apps.test", "dashboard.apps.test"}, projects, slices.Values(apps))
}

var editorOfShop = app.ProjectPrincipal("shop")

func editorOf(a app.App) app.Principal {
	_, project := app.SplitName(a.Name)
	return app.ProjectPrincipal(project)
}

func TestWhoMayHaveAName(t *testing.T) {
	names := testNames()
	for want, cases := range map[error][]string{
		nil: {
			"x.shop x-shop", "x.shop web-shop-8080", "x.shop a.x-shop.apps.test", "x.shop *.x-shop.apps.test", "x anything", "x.b-c a-b-c",
			"x.shop example.com", "x.shop a.b.example.com", "x.shop *.shop.example", "x.shop mine.shared.net", "x.shop-2 web-shop-2",
			"x.shop legacy.net/new", "x.bank www.bank.org", "x.bank *.bank.example.com", "x.space anything", "x.shop sni=x.example.com",
			"x.shop net=shop_back", "x.shop net=shop_default", "x.shop alias=db alias=api.example.org", "x.shop tcp=80", "x.shop tcp=127.0.0.1:80",
			"x.bank alias=ledger.apps.internal", "x.shop alias=cart.apps.internal alias=a.b.apps.internal",
		},
		app.ErrInvalid: {
			"x.shop web-bank", "x.shop web-bank-8080", "x.shop web-bank.apps.test/login", "x.space api-8080", "x.shop www.example.com/other",
			"x.space receptor", "x.shop alias=ledger.apps.internal",
		},
		app.ErrForbidden: {
			"x.shop later-bank", "x.shop later-bank-80", "x.shop a.web-bank.apps.test", "x.shop later", "x later-bank", "x.space later-bank",
			"x.c a-b-c", "x.shop x-shop-2", "x.shop localhost", "x.shop app.localhost", "x.shop 10.0.0.1", "x.shop *.0.0.1", "x.shop apps.test",
			"x.shop *.apps.test", "x.shop *.test", "x.space *.apps.test", "x.shop *.com", "x.shop www.bank.org", "x.shop a.bank.example.com",
			"x.shop badexample.com", "x.shop *.example.com", "x.shop *.shared.net", "x.shop a.eu.shared.net", "x.shop mq.shared.net",
			"x.shop sni=www.example.com", "x.shop sni=*.net", "x.shop tcp=10.0.0.1:80",
			"x.shop net=proxy", "x.shop net=bank_default", "x.shop net=shop_us_default", "x.shop net=shop_eu_x", "x.shop_eu net=shop_eu_back",
			"x.shop net=shop_back alias=db",
		},
	} {
		for _, text := range cases {
			a := named(text)
			_, err := names.Claim(editorOf(a), app.App{}, a)
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", text, err, want)
			}
			if _, err := names.Claim(app.AdminToken(), app.App{}, a); (err != nil) != (want == app.ErrInvalid) {
				t.Errorf("%s, by an admin: got %v", text, err)
			}
			if _, err := names.Claim(editorOf(a), a, a); err != nil {
				t.Errorf("%s, which the app already has: got %v", text, err)
			}
		}
	}
}

func TestDefaultHostsAvoidOtherProjects(t *testing.T) {
	names := testNames()
	for text, want := range map[string]bool{ // whether it gets a suffix
		"x.shop port=8080": false, "a.b-c": false, "web.shop-2": false, "x": false,
		"a-b.c": true, "later-bank": true, "web-bank-80": true, "x.shop port=2": true, "node": true, "receptor": true,
	} {
		a := named(text)
		got, err := names.Claim(editorOf(a), app.App{}, a)
		if err != nil || (got.HostLabel != "") != want || !strings.HasPrefix(got.DefaultHost(0), a.DefaultHost(0)) {
			t.Errorf("%s: got the host %s, %v", text, got.DefaultHost(0), err)
		}
	}

	for first, second := range map[string]string{"web port=8080": "web-8080", "web-8080": "web port=8080"} {
		names := ownership.NewNames("apps.test", nil, nil, slices.Values([]app.App{named(first)}))
		if got, err := names.Claim(app.AdminToken(), app.App{}, named(second)); err != nil || got.HostLabel == "" {
			t.Errorf("%s beside %s: got the host %s, %v", second, first, got.DefaultHost(0), err)
		}
	}

	if _, err := names.Claim(editorOfShop, named("web.shop"), named("web.shop port=2")); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("a port whose host is one of shop-2: got %v", err)
	}
}

// Whatever the editors of known projects ask for, in any order, no host is in two projects, and no app loses the
// default host that is named after its project.
func TestRandomClaims(t *testing.T) {
	all := []string{"default", "c", "b-c", "c-1"}
	var projects []app.Project
	for _, name := range all {
		projects = append(projects, app.Project{Name: name})
	}

	for seed := range uint64(50) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		pick := func(words ...string) string { return words[rnd.IntN(len(words))] }
		var apps []app.App
		holders := map[string]string{}

		for range 30 {
			label := pick("a", "b") + pick("", "-b") + pick("", "", "-c") + pick("", "", "-1")
			project := pick(all...)
			a := named(app.JoinName(label, project) + " " + pick("", "port=1", label, label+"-c"))
			a, err := ownership.NewNames("apps.test", nil, projects, slices.Values(apps)).Claim(editorOf(a), app.App{}, a)
			if err != nil {
				continue
			}

			apps = append(apps, a)
			hosts := []string{a.DefaultHost(0), a.DefaultHost(append(a.Ports, 0)[0])}
			if !a.HasDefaultRoutes() {
				hosts = []string{a.Routes[0].Host}
			}

			for _, host := range hosts {
				owner := ownership.LabelOwner(host, all)
				if other, ok := holders[host]; (ok && other != project) || (owner != project && a.HostLabel == "") {
					t.Fatalf("seed %d: %s got %s, which belongs to %s and is held by %q", seed, a.Name, host, owner, other)
				}
				holders[host] = project
			}
		}
	}
}

func TestProjectHosts(t *testing.T) {
	names := testNames()
	first, _ := names.Claim(app.AdminToken(), app.App{}, named("x.shop admin.example.com"))
	second, _ := names.Claim(editorOfShop, first, named("x.shop admin.example.com x-shop ann.example.com gone.example.com"))
	third, err := names.Claim(app.AdminToken(), second, named("x.shop admin.example.com x-shop ann.example.com"))
	if err != nil || !slices.Equal(third.ProjectHosts, []string{"ann.example.com"}) {
		t.Errorf("got %v, %v", third.ProjectHosts, err)
	}
}

func TestAdoptLeavesOthersTheirHosts(t *testing.T) {
	names := testNames()
	a, lost := names.Adopt(named("x.shop www.example.com free.net"))
	if len(a.Routes) != 1 || !slices.Equal(lost, []string{"www.example.com"}) {
		t.Errorf("got %v, lost %v", a.Routes, lost)
	}
	if a, _ := names.Adopt(named("x.shop web-bank")); a.HasDefaultRoutes() || len(a.Routes) > 0 {
		t.Errorf("without any of its routes: got %+v", a.Routing)
	}
	if a, _ := names.Adopt(named("web-bank")); a.DefaultHost(0) == "web-bank" {
		t.Error("it has the default host of web.bank")
	}
}

func TestNameFindings(t *testing.T) {
	a := named("old.shop *.org x.example.com net=proxy net=shop_eu_back alias=a.b")
	got := fmt.Sprint(testNames().Findings(editorOf(a), a))
	if strings.Count(got, "names of old.shop") != 3 || !strings.Contains(got, "*.org") || !strings.Contains(got, "shop_eu_back") {
		t.Errorf("got %s", got)
	}
	if got := testNames().Findings(app.AdminToken(), named("old.shop *.org net=proxy")); got != nil {
		t.Errorf("without limited editors: got %v", got)
	}
}

func TestRouteLimits(t *testing.T) {
	with := func(routes int, o app.RouteOptions) app.App {
		return app.App{Name: "web.shop", Routing: app.Routing{Routes: slices.Repeat([]app.Route{{Host: "web-shop", Options: &o}}, routes)}}
	}
	cost := func(n int) app.App {
		return with(1, app.RouteOptions{BasicAuth: []string{fmt.Sprintf("ann:$2y$%02d$%s", n, strings.Repeat("a", 53))}})
	}
	pages := app.RouteOptions{ErrorPages: map[string]string{"503": strings.Repeat("x", app.MaxErrorPageBytes)}}
	ann := editorOfShop
	full := []app.App{with(app.MaxProjectRoutes, app.RouteOptions{})}

	for i, tt := range []struct {
		who           app.Principal
		before, after app.App
		others        []app.App
		want          error
	}{
		{app.AdminToken(), app.App{}, cost(12), nil, nil},
		{app.AdminToken(), app.App{}, cost(13), nil, app.ErrInvalid},
		{ann, cost(14), cost(14), nil, nil},
		{ann, cost(14), cost(31), nil, app.ErrInvalid},
		{ann, app.App{}, named("web.shop"), full, app.ErrForbidden},
		{app.AdminToken(), app.App{}, named("web.shop"), full, nil},
		{ann, named("web.shop a b"), named("web.shop c d"), full, nil},
		{ann, app.App{}, with(100, pages), []app.App{with(200, pages)}, app.ErrForbidden},
	} {
		if err := app.CheckRouteLimits(tt.who, tt.before, tt.after, tt.others); !errors.Is(err, tt.want) {
			t.Errorf("case %d: got %v, want %v", i, err, tt.want)
		}
	}

	if slow, fine := app.PasswordFindings(cost(31)), app.PasswordFindings(cost(12)); len(slow) != 1 || len(fine) != 0 {
		t.Errorf("got %v for the cost 31, and %v for 12", slow, fine)
	}
}

func TestAllowedNetworks(t *testing.T) {
	projects := []app.Project{{Name: "shop", Networks: []string{"proxy"}}}
	names := ownership.NewNames("apps.test", nil, projects, slices.Values([]app.App{named("web.bank net=proxy alias=teller")}))
	for _, c := range []struct {
		trigger             app.ReleaseTrigger
		before, after, want string
	}{
		{app.TriggerGit, "x.shop", "x.shop net=proxy", "<nil>"},
		{app.TriggerGit, "x.shop", "x.shop net=mail", "'ltc project allow shop --network mail'"},
		{app.TriggerPush, "x.blog", "x.blog net=proxy", "'ltc project allow blog --network proxy'"},
		{app.TriggerGit, "web.shop", "web.shop net=proxy", "the name web belongs to another project"},
		{app.TriggerPush, "web.shop", "web.shop net=proxy", "<nil>"},
		{app.TriggerGit, "x.shop alias=teller", "x.shop alias=teller net=proxy", "the name teller belongs to another project"},
	} {
		after := named(c.after)
		who, err := app.AdminToken().ForDeploy(app.Release{Project: app.ProjectOf(after.Name), Trigger: c.trigger})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := names.Claim(who, named(c.before), after); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s by %s: got %v, want %s", c.after, c.trigger, err, c.want)
		}
	}
}
