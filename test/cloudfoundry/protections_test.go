package cloudfoundry_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/test/tier"
)

// expect makes a request as the admin, and returns the answer.
func (p platform) expect(status int, request, body string) string {
	p.t.Helper()
	got, answer := p.send(p.Ready.Token, request, body)
	if got != status {
		p.t.Fatalf("%s %s: got %d %s, want %d", request, body, got, answer, status)
	}
	return answer
}

func TestPoliciesOnlyOpenTheirPorts(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	_, shop := p.newSpace("shop")
	web, db := p.push(shop, "web", ""), p.push(p.space, "db", "")
	const path = "/networking/v1/external/policies"

	change := func(action, protocol string, first, last int, clients string) {
		t.Helper()
		p.expect(200, "POST "+path+action, fmt.Sprintf(
			`{"policies":[{"source":{"id":%q},"destination":{"id":%q,"protocol":%q,"ports":{"start":%d,"end":%d}}}]}`,
			web.GUID, db.GUID, protocol, first, last))
		got := p.Status("db").App.Clients
		if strings.Join(got, " ") != clients || !strings.Contains(p.expect(200, "GET "+path, ""), fmt.Sprint(`"total_policies":`, len(got))) {
			t.Errorf("after %s %s %d: the clients are %q, want %q", action, protocol, first, got, clients)
		}
	}

	change("", "udp", 5353, 5353, "web.shop:5353/udp")
	change("", "tcp", 80, 90, "web.shop:5353/udp web.shop:80-90/tcp")
	change("/delete", "udp", 5353, 5353, "web.shop:80-90/tcp")
	try(p.SetClient(ctx, "db", "web.shop", true)).or(t)
	change("/delete", "tcp", 80, 90, "web.shop") // there is no such policy
	change("/delete", "tcp", 1, 65535, "")
	try(p.SetClient(ctx, "db", "web.shop", true)).or(t)
	change("", "tcp", 443, 443, "web.shop:443/tcp")
	p.expect(202, "DELETE /v3/apps/"+web.GUID, "")
	if got := p.Status("db").App.Clients; len(got) > 0 {
		t.Errorf("after the source was deleted, the clients are %q", got)
	}
}

func TestUsersOfProcessesAndTasks(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	web := p.push(p.space, "web", "processes: [{type: web, user: '1000'}]")

	expect := func(want string) {
		t.Helper()
		if got := p.Status("web").App.User; got != want {
			t.Errorf("the user is %q, want %q", got, want)
		}
	}

	expect("1000")
	p.expect(202, "POST /v3/apps/"+web.GUID+"/tasks", `{"command":"/getenv"}`)
	p.expect(202, "POST /v3/apps/"+web.GUID+"/tasks", `{"command":"/getenv","user":"3000"}`)

	tasks := try(p.Tasks(ctx)).or(t)
	if len(tasks) != 2 || min(tasks[0].App.User, tasks[1].App.User)+max(tasks[0].App.User, tasks[1].App.User) != "10003000" {
		t.Errorf("got the tasks %+v", tasks)
	}

	for body, want := range map[string]string{`{"user":"2000"}`: "2000", `{"user":null}`: ""} {
		p.expect(200, "PATCH /v3/processes/"+web.GUID, body)
		try(p.cf.Applications.Restart(ctx, web.GUID)).or(t)
		expect(want)
	}
}

func TestDisabledSSHStopsAllSessions(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	web := p.push(p.space, "web", "")
	ann := p.ClientWithToken(try(p.AddUser(ctx, api.UserRequest{Name: "ann", Role: "editor"})).or(t).Token)

	isRefused := func() bool {
		conn, err := ann.Exec(ctx, "web", 0, sessions.Request{Kind: sessions.KindExec, Command: []string{"true"}})
		if err != nil {
			return strings.Contains(err.Error(), "ssh is disabled")
		}
		defer conn.Abort()
		_, data, err := conn.Receive()
		return strings.Contains(fmt.Sprint(string(data), err), "ssh is disabled")
	}

	for _, path := range []string{"/v3/apps/" + web.GUID, "/v3/spaces/" + p.space} {
		for _, enabled := range []bool{false, true} {
			p.expect(200, "PATCH "+path+"/features/ssh", fmt.Sprintf(`{"enabled":%v}`, enabled))
			if isRefused() == enabled {
				t.Errorf("with ssh enabled for %s: %v, a session is refused: %[2]v", path, enabled)
			}
		}
	}
}

func TestSecurityGroupsThatCannotApply(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	allowAll := "PATCH /v3/security_groups/" + try(p.cf.SecurityGroups.Single(ctx, nil)).or(t).GUID
	p.expect(422, "POST /v3/security_groups", `{"name":"ping","rules":[{"protocol":"icmp","destination":"0.0.0.0/0","type":8,"code":0}]}`)
	p.expect(422, allowAll, `{"globally_enabled":{"staging":false}}`)
	p.expect(200, allowAll, `{"globally_enabled":{"running":false}}`)
	p.expect(200, allowAll, `{"globally_enabled":{"staging":false}}`)
	rules := []*resource.SecurityGroupRule{resource.NewSecurityGroupRuleAll("10.0.0.0/8")}
	g := try(p.cf.SecurityGroups.Create(ctx, &resource.SecurityGroupCreate{Name: "lan", Rules: rules})).or(t)
	spaces := []string{p.space}
	try(p.cf.SecurityGroups.BindRunningSecurityGroup(ctx, g.GUID, spaces)).fails(t, "groups for staging")
	try(p.cf.SecurityGroups.BindStagingSecurityGroup(ctx, g.GUID, spaces)).or(t)
	try(p.cf.SecurityGroups.BindRunningSecurityGroup(ctx, g.GUID, spaces)).or(t)
	try(p.ChangeProject(ctx, "default", api.ProjectChange{Egress: &app.Egress{Allow: []app.EgressRule{{To: "public"}}}})).or(t)
	try(p.cf.SecurityGroups.BindRunningSecurityGroup(ctx, g.GUID, spaces)).fails(t, "ltc project egress default any")
}

// This is what a Staticfile.auth becomes.
func TestPasswordOnAllRoutes(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	users := []string{"sha:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="} // secret
	for _, kind := range []string{"apr1", "1", "5", "6"} {
		hash, err := exec.Command("openssl", "passwd", "-"+kind, "secret").Output()
		if err != nil {
			t.Skipf("needs openssl: %v", err)
		}
		users = append(users, kind+":"+strings.TrimSpace(string(hash)))
	}

	site := p.push(p.space, "site", "")
	a := p.Status("site").App
	a.Access = app.AccessRules{BasicAuth: users, HSTS: "max-age=5"}
	try(p.UpdateApp(ctx, a, app.RolloutOptions{}, false)).or(t)
	try(p.cf.Manifests.ApplyManifest(ctx, p.space, "applications: [{name: site, routes: [{route: later.lattice.test}]}]")).or(t)
	try(p.cf.Applications.Restart(ctx, site.GUID)).or(t)
	second := p.AddCell("b", "--router")

	get := func(router, host, user, password string) string {
		req := try(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+router, nil)).or(t)
		req.Host = host + ".lattice.test"
		req.SetBasicAuth(user, password)
		resp := try(http.DefaultClient.Do(req)).or(t)
		resp.Body.Close()
		return fmt.Sprint(resp.StatusCode, resp.Header["Strict-Transport-Security"])
	}

	for _, router := range []string{p.Brain.HTTP, second.HTTP} {
		for _, host := range []string{"site", "later"} {
			for _, line := range users {
				user, _, _ := strings.Cut(line, ":")
				p.Wait(user+" gets in", func() bool { return get(router, host, user, "secret") == "200 [max-age=5]" })
				if got := get(router, host, user, "wrong"); !strings.HasPrefix(got, "401") {
					t.Errorf("%s with a wrong password at %s: got %s", user, host, got)
				}
			}
		}
	}

	a = p.Status("site").App
	a.PortRoutes = []app.PortRoute{{}}
	try(p.UpdateApp(ctx, a, app.RolloutOptions{}, false)).fails(t, "can't ask for")
}
