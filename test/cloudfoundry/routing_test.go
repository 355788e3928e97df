package cloudfoundry_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
	"lattice/test/tier"
)

// A routeUser makes requests about routes, domains and policies.
type routeUser struct {
	platform
	token string
}

// gets expects a status and a part of the answer, and returns the answer's GUID, if it has one.
func (u routeUser) gets(status int, part, request, body string) (guid string) {
	u.t.Helper()
	got, answer := u.send(u.token, request, body)
	if got != status || !strings.Contains(answer, part) {
		u.t.Fatalf("%s %s: got %d %s, want %d with %q", request, body, got, answer, status, part)
	}
	var found struct{ GUID string }
	_ = json.Unmarshal([]byte(answer), &found) // not all answers are objects
	return found.GUID
}

func newRouteBody(space, domain, more string) string {
	return fmt.Sprintf(`{%s,"relationships":{"space":{"data":{"guid":%q}},"domain":{"data":{"guid":%q}}}}`, more, space, domain)
}

func destinationsTo(guid, more string) string {
	return fmt.Sprintf(`{"destinations":[{"app":{"guid":%q}%s}]}`, guid, more)
}

func TestRoutesDomainsAndPolicies(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	org, shop := p.newSpace("shop")
	_, bank := p.newSpace("bank")
	web := p.push(shop, "web", "instances: 0")
	api := p.push(shop, "api", "instances: 0")
	vault := p.push(bank, "vault", "instances: 0")
	admin := routeUser{p, p.Ready.Token}
	developer := routeUser{p, p.addUser("ann", "editor", "shop")}
	auditor := routeUser{p, p.addUser("aud", "viewer", "shop")}
	stranger := routeUser{p, p.addUser("bob", "editor", "bank")}

	domains := map[string]string{}
	for _, d := range try(p.cf.Domains.ListAll(ctx, nil)).or(t) {
		domains[d.Name] = d.GUID
	}

	cluster := domains["lattice.test"]
	internal := domains[app.AppsDomain]
	tcp := domains["tcp.lattice.test"]

	// The life of an HTTP route.
	create := newRouteBody(shop, cluster, `"host":"www","path":"/a","options":{"loadbalancing":"least-connection"}`)
	auditor.gets(403, "", "POST /v3/routes", create)
	stranger.gets(404, "", "POST /v3/routes", create)
	route := "/v3/routes/" + developer.gets(201, `"url":"www.lattice.test/a"`, "POST /v3/routes", create)
	developer.gets(422, "Route already exists", "POST /v3/routes", create)
	stranger.gets(200, "true", "GET /v3/domains/"+cluster+"/route_reservations?host=WWW&path=/a", "")
	stranger.gets(200, "false", "GET /v3/domains/"+cluster+"/route_reservations?host=free", "")
	developer.gets(422, "do not exist", "POST "+route+"/destinations", destinationsTo(vault.GUID, ""))
	developer.gets(422, "Weights", "POST "+route+"/destinations", destinationsTo(web.GUID, `,"weight":5`))
	developer.gets(200, `"port":9000`, "POST "+route+"/destinations", destinationsTo(web.GUID, `,"port":9000`))

	options := func(name string) app.RouteOptions {
		t.Helper()
		routes := p.Status(name).App.Routes
		if i := slices.IndexFunc(routes, func(r app.Route) bool { return r.Path == "/a" }); i >= 0 && routes[i].Options != nil {
			return *routes[i].Options
		}
		return app.RouteOptions{}
	}

	if got := options("web.shop"); got.LoadBalancing != app.LeastConnections {
		t.Errorf("got the options %+v", got)
	}

	developer.gets(422, "only route options", "PATCH "+route, `{"options":{"colour":"red"}}`)
	developer.gets(422, "need each other", "PATCH "+route, `{"options":{"hash_header":"X-User"}}`)
	developer.gets(200, "", "PATCH "+route, `{"options":{"loadbalancing":"hash","hash_header":"X-User"},"metadata":{"labels":{"a":"b"}}}`)
	auditor.gets(200, `"hash_header":"X-User"`, "GET /v3/routes?label_selector=a", "")
	auditor.gets(200, `"domains":[{`, "GET "+route+"?include=domain", "")
	stranger.gets(404, "Route not found", "GET "+route, "")
	destination := route + "/destinations/" + *try(p.cf.Routes.GetDestinations(ctx, route[len("/v3/routes/"):])).or(t).Destinations[0].GUID
	developer.gets(200, "http2", "PATCH "+destination, `{"protocol":"http2"}`)
	if got := options("web.shop"); got.HashOn != "header:X-User" || got.Protocol != app.ProtocolH2C {
		t.Errorf("got the options %+v", got)
	}

	developer.gets(200, "http1", "PATCH "+destination, `{"protocol":"http1"}`)
	developer.gets(200, `"options":{}`, "PATCH "+route, `{"options":{"loadbalancing":null}}`)
	auditor.gets(403, "", "DELETE "+destination, "")
	developer.gets(204, "", "DELETE "+destination, "")
	developer.gets(404, "Destination not found", "DELETE "+destination, "")
	developer.gets(200, web.GUID, "POST "+route+"/destinations", destinationsTo(web.GUID, ""))
	developer.gets(200, api.GUID, "PATCH "+route+"/destinations", destinationsTo(api.GUID, ""))
	auditor.gets(200, `"total_results":1,`, "GET /v3/apps/"+web.GUID+"/routes", "")
	auditor.gets(200, `"total_results":2,`, "GET /v3/apps/"+api.GUID+"/routes", "")
	stranger.gets(404, "", "DELETE "+route, "")
	developer.gets(202, "", "DELETE "+route, "")
	if got := p.Status("api.shop").App.Routes; len(got) != 1 {
		t.Errorf("after the deletion: got the routes %+v", got)
	}

	// TCP routes.
	auditor.gets(200, "default-tcp", "GET /routing/v1/router_groups", "")
	auditor.gets(200, "[]", "GET /routing/v1/router_groups?name=other", "")
	admin.gets(422, "no host or path", "POST /v3/routes", newRouteBody(shop, tcp, `"host":"db","port":1100`))
	developer.gets(403, "ports", "POST /v3/routes", newRouteBody(shop, tcp, `"port":1100`))
	admin.gets(201, `"port":1024`, "POST /v3/routes", newRouteBody(bank, tcp, `"host":""`))
	route = "/v3/routes/" + admin.gets(201, `"port":1025`, "POST /v3/routes", newRouteBody(shop, tcp, `"host":""`))
	waiting := try(p.cf.Applications.Create(ctx, resource.NewAppCreate("waiting", shop))).or(t) // opens no port on this machine
	admin.gets(200, `"protocol":"tcp"`, "POST "+route+"/destinations", destinationsTo(waiting.GUID, `,"port":5432`))
	developer.gets(422, "unmapped=true", "DELETE /v3/spaces/"+shop+"/routes", "")
	developer.gets(202, "", "DELETE /v3/spaces/"+shop+"/routes?unmapped=true", "")
	developer.gets(200, "", "GET "+route, "")
	admin.gets(200, `"destinations":[]`, "PATCH "+route+"/destinations", `{"destinations":[]}`)
	developer.gets(202, "", "DELETE /v3/spaces/"+shop+"/routes?unmapped=true", "")
	developer.gets(404, "", "GET "+route, "")
	stranger.gets(200, `"total_results":1,`, "GET /v3/routes?ports=1024", "")

	// An internal name belongs to one space, whichever command line asks for it.
	route = "/v3/routes/" + stranger.gets(201, "", "POST /v3/routes", newRouteBody(bank, internal, `"host":"vault"`))
	stranger.gets(200, "", "POST "+route+"/destinations", destinationsTo(vault.GUID, ""))
	developer.gets(422, "another space", "POST /v3/routes", newRouteBody(shop, internal, `"host":"vault"`))
	thief := p.Status("web.shop").App
	thief.Aliases = []string{"vault.apps.internal"}
	try(p.ClientWithToken(developer.token).UpdateApp(ctx, thief, app.RolloutOptions{}, false)).fails(t, "another project")

	// Policies.
	const policies = "/networking/v1/external/policies"
	policy := func(from, to, protocol string) string {
		return fmt.Sprintf(`{"policies":[{"source":{"id":%q},"destination":{"id":%q,"protocol":%q,"ports":{"start":80,"end":80}}}]}`,
			from, to, protocol)
	}
	developer.gets(404, "App not found", "POST "+policies, policy(web.GUID, vault.GUID, "tcp"))
	stranger.gets(404, "App not found", "POST "+policies, policy(web.GUID, vault.GUID, "tcp"))
	auditor.gets(403, "", "POST "+policies, policy(web.GUID, api.GUID, "tcp"))
	developer.gets(422, "tcp or udp", "POST "+policies, policy(web.GUID, api.GUID, "icmp"))
	developer.gets(200, "{}", "POST "+policies, policy(web.GUID, api.GUID, "tcp"))
	auditor.gets(200, `"total_policies":1`, "GET "+policies+"?id="+web.GUID, "")
	stranger.gets(200, `"total_policies":0`, "GET "+policies, "")
	developer.gets(200, "{}", "POST "+policies+"/delete", policy(web.GUID, api.GUID, "tcp"))
	auditor.gets(200, `"policies":[]`, "GET "+policies, "")

	// The life of a domain.
	private := fmt.Sprintf(`{"name":"Shop.example","relationships":{"organization":{"data":{"guid":%q}}}}`, org)
	developer.gets(403, "", "POST /v3/domains", private)
	domain := admin.gets(201, `"organization":{"data":{"guid":"`+org, "POST /v3/domains", private)

	for body, want := range map[string]string{
		private: "already in use", `{"name":"no domain"}`: "must be a domain",
		`{"name":"a.example","internal":true,"router_group":{"guid":"x"}}`: "Internal domains cannot",
	} {
		admin.gets(422, want, "POST /v3/domains", body)
	}

	admin.gets(201, `"internal":true`, "POST /v3/domains", `{"name":"mesh.example","internal":true}`)
	admin.gets(200, `"a":"b"`, "PATCH /v3/domains/"+domain, `{"metadata":{"labels":{"a":"b"}}}`)
	auditor.gets(200, `"name":"shop.example"`, "GET /v3/organizations/"+org+"/domains?label_selector=a", "")
	stranger.gets(404, "Domain not found", "GET /v3/domains/"+domain, "")
	admin.gets(422, "not available in this organization", "POST /v3/routes", newRouteBody(bank, domain, `"host":"www"`))
	route = "/v3/routes/" + developer.gets(201, "", "POST /v3/routes", newRouteBody(shop, domain, `"host":"www"`))
	developer.gets(403, "", "DELETE /v3/domains/"+domain, "")
	admin.gets(422, "part of the cluster", "DELETE /v3/domains/"+internal, "")
	admin.gets(202, "", "DELETE /v3/domains/"+domain, "")
	developer.gets(404, "", "GET "+route, "")
}
