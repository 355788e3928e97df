package fork

import (
	"encoding/json"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"lattice/app"
)

func stagingOfShop() app.Project {
	return app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}
}

func asJSON(v any) string {
	data, _ := json.Marshal(v)
	return string(data)
}

// riskyApp draws an app of the project shop with settings that reach beyond it.
func riskyApp(t *rapid.T) app.App {
	some := func(words string) []string {
		return rapid.SliceOfDistinct(rapid.SampledFrom(strings.Fields(words)), rapid.ID).Draw(t, words)
	}

	a := app.App{Name: "web.shop", Spec: app.Spec{Image: "nginx", Env: map[string]string{"DB": "db.shop.lattice.internal"}}}
	a.Instances = 2
	a.Privileged = rapid.Bool().Draw(t, "privileged")
	a.CapAdd = some("CHOWN NET_ADMIN SYS_ADMIN")
	a.Devices = some("/dev/sda")
	a.Networks = some("shop_default shop_back proxy staging_back")
	a.Aliases = some("www web.apps.internal")
	a.Clients = some("billing api.billing")
	a.Follow.Tags = strings.Join(some("tag"), "")
	for range some("port") {
		a.PortRoutes = []app.PortRoute{{ExternalPort: 5432, Port: 5432}}
	}
	for _, host := range some("shop web-shop web-shop-8080 example.com *.example.com " + strings.Repeat("long", 15)) {
		a.Routes = append(a.Routes, app.Route{Host: host})
	}
	for _, text := range some("own:/a data:/b:shared data.shop:/c:shared data.hr:/d:shared /srv:/e /srv/in:/f:ro nfs://nas/x:/g /run:/h") {
		v, _ := app.ParseVolume(text)
		a.Volumes = append(a.Volumes, v)
	}
	return a.WithDefaults()
}

func TestDerivedAppsStayInTheirFork(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		parent := riskyApp(t)
		before := asJSON(parent)
		p := stagingOfShop()
		p.Fork.Data = PlanData(p, []app.App{parent}, nil)
		a, _ := Derive(p, parent)

		if asJSON(parent) != before {
			t.Fatalf("the parent's app has become %s", asJSON(parent))
		}
		if err := errors.Join(a.Validate(), Check(p, a), p.CheckPermissions(app.App{}, a)); err != nil {
			t.Fatal(err)
		}
		if again, _ := Confine(p, a); asJSON(again) != asJSON(a) {
			t.Fatalf("confining %s again gives %s", asJSON(a), asJSON(again))
		}

		for _, d := range slices.Concat(a.Data(0), a.Data(1)) {
			isCopied := slices.ContainsFunc(p.Fork.Data, func(f app.ForkedData) bool { return f.To == d.Volume })
			if !isCopied || app.ProjectOf(d.Volume.Owner()) != p.Name {
				t.Fatalf("the fork mounts %s", d)
			}
		}
		for _, name := range slices.Concat(a.Networks, a.Clients, []string{a.Env["DB"]}) {
			if !strings.Contains(name, "staging") {
				t.Fatalf("the fork has kept %s", name)
			}
		}
	})
}

func TestHost(t *testing.T) {
	for host, want := range map[string]string{
		"web-shop":              "web-staging",
		"web-shop-8080":         "web-staging-8080",
		"web-staging-8080":      "web-staging-8080",
		"web-shop.lattice.test": "web-staging",
		"shop":                  "shop-staging",
		"www.example.com":       "www-example-com-staging",
		"*.example.com":         "any-example-com-staging",
		"example.staging":       "example-staging-staging",
	} {
		if got := Host(stagingOfShop(), host); got != want {
			t.Errorf("%s becomes %s, want %s", host, got, want)
		}
	}
}

func FuzzGeneratedName(f *testing.F) {
	for _, text := range []string{"", "feature/Login", "ünïcode", "--", strings.Repeat("a-", 100)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want := GeneratedName("shop", text)
		if got, err := Name(app.ProjectPrincipal("shop"), "shop", want); got != want {
			t.Errorf("the name %q becomes %q: %v", want, got, err)
		}
	})
}

func TestName(t *testing.T) {
	editor := app.Principal{Role: app.RoleEditor, Projects: []string{"pet-shop", "mine"}}
	for _, c := range []struct {
		who          app.Principal
		wanted, want string
	}{
		{app.AdminToken(), "staging", "staging"},
		{app.AdminToken(), "default", ""},
		{app.AdminToken(), "pet-shop", ""},
		{app.AdminToken(), "shop", ""}, // the parent's host names would count as the fork's
		{app.AdminToken(), "a.b", ""},
		{editor, "billing", "billing-pet-shop"},
		{editor, "test-pet-shop", "test-pet-shop"},
		{editor, "mine", "mine"},
		{editor, "", ""},
		{editor, strings.Repeat("a", MaxNameBytes), ""},
	} {
		if got, err := Name(c.who, "pet-shop", c.wanted); got != c.want || (got == "") != errors.Is(err, app.ErrInvalid) {
			t.Errorf("an %s who wants %q gets %q, %v; want %q", c.who.Role, c.wanted, got, err, c.want)
		}
	}
}

func TestEgressIsWithinBothLimits(t *testing.T) {
	texts := strings.Fields("any public dns any/tcp any/icmp 10.0.0.0/8 10.1.0.0/16:25,443 10.1.1.1:443/tcp 10.1.1.1:1-500 public:443")
	rules := rapid.SliceOfN(rapid.Map(rapid.SampledFrom(texts), func(text string) app.EgressRule {
		r, _ := app.ParseEgressRule(text)
		return r
	}), 0, 3)

	rapid.Check(t, func(t *rapid.T) {
		own := &app.Egress{Allow: rules.Draw(t, "own")}
		parent := &app.Egress{Allow: rules.Draw(t, "parent")}
		if !reflect.DeepEqual(Egress(own, own).Allow, own.Allow) || Egress(nil, parent) != parent {
			t.Fatal("a fork can't have all its parent's connections")
		}

		for _, protocol := range []string{"tcp", "udp", "icmp"} {
			for text := range strings.FieldsSeq("10.1.1.1:0 10.1.1.1:443 10.1.1.1:80 10.2.0.1:25 192.0.2.1:53 192.0.2.1:443") {
				to := netip.MustParseAddrPort(text)
				if Egress(own, parent).Allows(protocol, to) && !(own.Allows(protocol, to) && parent.Allows(protocol, to)) {
					t.Fatalf("the fork may connect to %s/%s", to, protocol)
				}
			}
		}
	})
}

func TestBuildEgress(t *testing.T) {
	own := app.Egress{Allow: []app.EgressRule{{To: "10.0.0.9"}}}
	parent := app.Egress{Allow: []app.EgressRule{{To: "any", Ports: []app.PortRange{{First: 443, Last: 443}}}}}
	limit := BuildEgress(own, parent, []netip.Addr{netip.MustParseAddr("192.0.2.2")})
	for to, want := range map[string]bool{
		"192.0.2.1:443": true, "192.0.2.2:443": false, "192.0.2.3:443": true, "192.0.2.3:25": false, "10.0.0.1:443": false, "10.0.0.9:443": true,
	} {
		if got := limit.Allows("tcp", netip.MustParseAddrPort(to)); got != want {
			t.Errorf("a build may connect to %s: %v", to, got)
		}
	}
}

func TestService(t *testing.T) {
	for uri, want := range map[string]string{
		`"postgres://db.shop.lattice.internal/app"`:    `"postgres://db.staging.lattice.internal/app"`,
		`"postgres://db.billing.lattice.internal/app"`: "",
		`"postgres://db.example.com/app"`:              "",
	} {
		got, isOwn := Service(stagingOfShop(), app.ServiceSpec{Credentials: map[string]json.RawMessage{"uri": json.RawMessage(uri)}})
		if string(got.Credentials["uri"]) != want || isOwn != (want != "") {
			t.Errorf("%s becomes %s, %v; want %s", uri, got.Credentials["uri"], isOwn, want)
		}
	}
}

func TestForScrub(t *testing.T) {
	apps := []app.App{
		{Name: "web.staging", Origin: app.ComposeOrigin{DependsOn: []app.ComposeDependency{{Service: "cache"}}}},
		{Name: "cache.staging", Scale: app.Scale{StopBefore: []string{"db", "web", "gone"}}},
		{Name: "mailer.staging"},
		{Name: "db.staging", AppStatus: app.AppStatus{Stopped: true}},
	}

	needed, err := ForScrub(stagingOfShop(), apps, []app.AppCommand{{App: "web"}, {App: "web"}})
	var names []string
	for _, a := range needed {
		if a.NoRoutes && a.NoEgress && a.DesiredInstances() > 0 {
			names = append(names, a.Name)
		}
	}
	if got := strings.Join(names, " "); err != nil || got != "web.staging cache.staging db.staging" {
		t.Errorf("got %s, %v", got, err)
	}

	if _, err := ForScrub(stagingOfShop(), apps, []app.AppCommand{{App: "renamed"}}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a command for a missing app gives %v", err)
	}
}
