package cloudfoundry_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/test/tier"
)

// A visitor makes requests with a token.
type visitor struct {
	p     platform
	token string
}

// gets sends a request, which is followed by its body if it has one, and returns the GUID in the answer. The answer and its
// warnings must have the parts, except those that begin with "!", which they must not have.
func (v visitor) gets(status int, request string, parts ...string) (guid string) {
	v.p.t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	resp, answer := v.p.do(v.token, words[0]+" "+words[1], words[2])
	if resp.StatusCode != status {
		v.p.t.Fatalf("%s: got %d %s, want %d", request, resp.StatusCode, answer, status)
	}

	all := answer + try(url.QueryUnescape(resp.Header.Get("X-Cf-Warnings"))).or(v.p.t)
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(all, text) == absent {
			v.p.t.Errorf("%s: got %s, want %s", request, all, part)
		}
	}

	var r struct{ GUID, ID string }
	_ = json.Unmarshal([]byte(answer), &r) // not all answers have one
	return r.GUID + r.ID
}

// A tenancy is an organisation with a space of the same name, and users with each kind of access to them.
type tenancy struct {
	platform
	name, org, space                    string
	admin, developer, auditor, stranger visitor
}

// inOrg is the relationship to the organisation in a request.
func (x tenancy) inOrg() string {
	return fmt.Sprintf(`"relationships":{"organization":{"data":{"guid":%q}}}`, x.org)
}

// TestAdministration tries what admins manage. The parts share a cluster, and have an organisation each.
func TestAdministration(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	stranger := p.addUser("stranger", "editor", "elsewhere")
	for _, part := range []struct {
		name string
		test func(tenancy)
	}{
		{"root", tenancy.testRoot}, {"lists", tenancy.testLists}, {"spaces", tenancy.testSpaces}, {"users", tenancy.testUsers},
		{"roles", tenancy.testRoles}, {"quotas", tenancy.testQuotas}, {"groups", tenancy.testGroups}, {"features", tenancy.testFeatures},
		{"numbers", tenancy.testNumbers}, {"jobs", tenancy.testJobs}, {"marketplace", tenancy.testMarketplace},
	} {
		x := tenancy{platform: p, name: part.name}
		x.org, x.space = p.newSpace(part.name)
		developer := p.addUser(part.name+"-developer", "editor", part.name)
		auditor := p.addUser(part.name+"-auditor", "viewer", part.name)

		t.Run(part.name, func(t *testing.T) {
			x.t = t
			x.admin = visitor{x.platform, p.Ready.Token}
			x.developer = visitor{x.platform, developer}
			x.auditor = visitor{x.platform, auditor}
			x.stranger = visitor{x.platform, stranger}
			part.test(x)
		})
	}
}

func (x tenancy) testRoot() {
	nobody := visitor{x.platform, ""}
	nobody.gets(200, "GET /", `"credhub":null`, `"meta":{"version":"3.`, `"oauth_client":"ssh-proxy"`, `/uaa"}`)
	nobody.gets(200, "GET /v3/", `"apps":{"href":"`+x.Ready.API+`/v3/apps"}`)
	nobody.gets(200, "GET /v3/info", `"name":"Lattice"`, `"custom":{}`, `"support":{"href":""}`)
	nobody.gets(200, "GET /uaa/login", `"username":["text","Username"]`)
	nobody.gets(404, "GET /v3/nothing", `{"errors":[{"code":10000,"title":"CF-NotFound","detail":"Unknown request"}]}`)
	nobody.gets(401, "GET /networking/v1/external/policies", `{"error":"Authentication error"}`)
	nobody.gets(400, "POST /uaa/oauth/token "+strings.Repeat("x", 20<<10), "larger than 16 KiB")
	nobody.gets(400, "POST /uaa/oauth/token %", "invalid_request")
	nobody.gets(400, "POST /uaa/oauth/token grant_type=implicit", "unsupported_grant_type")
	nobody.gets(401, "POST /uaa/oauth/token grant_type=refresh_token&refresh_token=x", "invalid_token")
	nobody.gets(200, "POST /uaa/oauth/token grant_type=client_credentials&client_id=ci&client_secret="+x.developer.token,
		"network.write", "!cloud_controller.admin")
	x.auditor.gets(200, "GET /uaa/userinfo", `"user_name":"root-auditor"`)
	x.auditor.gets(200, "GET /v3/spaces/?names=root", x.space)
	x.auditor.gets(200, "GET /v3/service_brokers", `"resources":[]`)
	x.admin.gets(422, "POST /v3/service_brokers {}", "cf create-user-provided-service")
	x.admin.gets(400, "POST /v3/isolation_segments {}", "--require")
	x.developer.gets(400, "GET /uaa/oauth/authorize?client_id=other", "invalid_client")
}

func (x tenancy) testLists() {
	for _, name := range []string{"b", "c", "a"} {
		x.admin.gets(201, fmt.Sprintf(`POST /v3/spaces {"name":%q,"metadata":{"labels":{"tier":%[1]q}},%s}`, name, x.inOrg()))
	}

	list := "GET /v3/spaces?organization_guids=" + x.org + "&"
	for query, want := range map[string]string{
		"":                                       "lists b c a",
		"order_by=name":                          "a b c lists",
		"order_by=-updated_at":                   "a c b lists",
		"order_by=name&per_page=3&page=2":        "lists",
		"page=9":                                 "",
		"names=A,c":                              "c a",
		"guids=" + x.space:                       "lists",
		"label_selector=tier+notin+(a,c)":        "lists b",
		"created_ats[gt]=2000-01-01T00:00:00Z":   "lists b c a",
		"updated_ats[lte]=2000-01-01T00:00:00Z":  "",
		"created_ats=2000-01-01T00:00:00Z&page=": "",
	} {
		var page struct{ Resources []struct{ Name string } }
		check(x.t, json.Unmarshal([]byte(x.expect(200, list+query, "")), &page))
		var got []string
		for _, r := range page.Resources {
			got = append(got, r.Name)
		}
		if strings.Join(got, " ") != want {
			x.t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}

	x.admin.gets(200, list+"per_page=3", `"total_results":4,"total_pages":2`, `page=2&per_page=3"},"previous":null`)
	x.admin.gets(200, list+"names=none", `"resources":[]`, `"next":null`, "!included")
	x.admin.gets(200, list+"names=none&include=organization", `"included":{"organizations":[]}`)
	x.auditor.gets(200, list+"include=organization", `"included":{"organizations":[{"guid":"`+x.org)
	x.auditor.gets(200, "GET /v3/spaces/"+x.space+"?fields[organization]=name", `"included":{"organizations":[{"guid":"`+x.org)

	for _, query := range []string{
		"per_page=0", "per_page=5001", "page=x", "colour=red", "created_ats=today", "created_ats[ne]=2000-01-01T00:00:00Z", "label_selector=,",
	} {
		x.admin.gets(400, list+query, "CF-BadQueryParameter")
	}
	x.admin.gets(400, "GET /v3/organizations?include=quota", "Invalid included resource")
}

func (x tenancy) testSpaces() {
	org, space := "/v3/organizations/"+x.org, "/v3/spaces/"+x.space
	x.auditor.gets(200, "GET "+org, `"suspended":false`, `"metadata":{"labels":{},"annotations":{}}`, `"quota":{"data":{"guid":"`)
	x.auditor.gets(200, "GET "+space, `"quota":{"data":null}`, `/actions/apply_manifest","method":"POST"}`)
	x.auditor.gets(200, "GET "+space+"/relationships/isolation_segment", `{"data":null}`)
	x.auditor.gets(200, "GET /v3/organizations", `"total_results":1,`)

	for _, path := range []string{org, space} {
		x.stranger.gets(404, "GET "+path)
		x.developer.gets(403, "PATCH "+path+` {"name":"mine"}`)
		x.developer.gets(403, "DELETE "+path)
		x.admin.gets(400, "PATCH "+path+" {")
		x.admin.gets(422, "PATCH "+path+` {"name":"a\nb"}`, "control characters")
		x.admin.gets(200, "PATCH "+path+` {"name":"Renamed","metadata":{"labels":{"a":"1","b":"2"}}}`)
		x.admin.gets(200, "PATCH "+path+` {"metadata":{"labels":{"a":null}}}`)
		x.developer.gets(200, "GET "+path, `"name":"Renamed"`, `"labels":{"b":"2"}`)
	}

	x.admin.gets(422, "PATCH "+org+` {"suspended":true}`, "not supported")
	x.admin.gets(422, `POST /v3/organizations {"name":"renamed"}`, "already exists")
	x.admin.gets(422, `POST /v3/organizations {"name":" "}`, "can't be blank")
	x.admin.gets(422, `POST /v3/spaces {"name":"RENAMED",`+x.inOrg()+"}", "must be unique")
	x.admin.gets(404, `POST /v3/spaces {"name":"homeless"}`, "Organization not found")

	web := x.push(x.space, "web", "instances: 0").GUID
	db := x.newService(x.space, "db", "{}").GUID
	x.admin.gets(201, `POST /v3/domains {"name":"spaces.example.com",`+x.inOrg()+"}")
	x.admin.gets(202, "DELETE "+org)
	for _, path := range []string{org, space, "/v3/apps/" + web, "/v3/service_instances/" + db} {
		x.admin.gets(404, "GET "+path)
		x.admin.gets(404, "DELETE "+path)
	}
	x.admin.gets(200, "GET /v3/domains", "!spaces.example.com")
	x.developer.gets(200, "GET /v3/spaces", `"resources":[]`)
}

func (x tenancy) testUsers() {
	const create = `POST /uaa/Users {"userName":"Ann","password":"correct horse"}`
	x.developer.gets(403, create)
	guid := x.admin.gets(201, create, `"userName":"ann"`, "!horse")
	x.admin.gets(409, create, "scim_resource_already_exists")
	x.admin.gets(400, `POST /uaa/Users {"userName":"bob","password":"x"}`, "invalid_scim_resource")
	x.admin.gets(201, `POST /v3/users {"guid":"`+guid+`"}`, `"username":"ann"`)
	x.admin.gets(404, `POST /v3/users {"username":"bob"}`)
	x.admin.gets(200, "GET /v3/users/"+guid, `"presentation_name":"ann"`, `!"name"`)
	x.admin.gets(200, "GET /v3/users?usernames=ann&origins=uaa", `"total_results":1,`, guid)
	x.admin.gets(200, "GET /v3/spaces/"+x.space+"/users", `"total_results":2,`, "users-developer", "users-auditor")

	search := "GET /uaa/Users?filter=" + url.QueryEscape(`userName eq "Ann"`)
	x.admin.gets(200, search, `"totalResults":1`, guid)
	x.developer.gets(200, search, `"resources":[]`)
	x.developer.gets(404, "GET /v3/users/"+guid)
	x.developer.gets(200, "GET /v3/users", `"total_results":1,`, "users-developer")
	x.stranger.gets(200, "GET /v3/organizations/"+x.org+"/users", `"resources":[]`)

	x.admin.gets(202, "DELETE /v3/users/"+guid)
	x.admin.gets(404, "DELETE /v3/users/"+guid)
	x.admin.gets(200, "DELETE /uaa/Users/"+guid, "{}")
}

func (x tenancy) testRoles() {
	x.addUser("cy", "viewer", "elsewhere")
	x.addUser("everywhere", "viewer")
	give := func(user, kind, space string) string {
		return fmt.Sprintf(`POST /v3/roles {"type":%q,"relationships":{"user":{"data":{"username":%q}},`+
			`"space":{"data":{"guid":%q}},"organization":{"data":{"guid":%[3]q}}}}`, kind, user, space)
	}
	x.developer.gets(403, give("cy", "space_developer", x.space))
	x.admin.gets(422, give("cy", "king", x.space), "Type must be one of")
	x.admin.gets(422, give("nobody", "space_auditor", x.space), "No user exists with the username 'nobody'")
	x.admin.gets(404, give("cy", "space_auditor", "none"), "Space not found")
	x.admin.gets(404, give("cy", "organization_user", "none"), "Organization not found")
	x.admin.gets(422, give("everywhere", "space_developer", x.space), "in all spaces")

	member := "/v3/roles/" + x.admin.gets(201, give("cy", "organization_user", x.org), `"space":{"data":null}`)
	x.admin.gets(201, give("cy", "organization_manager", x.org), "Managers can only read")
	role := "/v3/roles/" + x.admin.gets(201, give("cy", "space_developer", x.space), "in the space elsewhere has no effect")
	x.admin.gets(422, give("cy", "space_developer", x.space), "already has 'space_developer' role in space 'roles'")
	x.admin.gets(200, "GET "+role+"?include=user,space", `"username":"cy"`, `"name":"roles"`)
	x.admin.gets(200, "GET /v3/roles?types=space_developer&space_guids="+x.space, `"total_results":2,`)
	x.auditor.gets(200, "GET /v3/roles?space_guids="+x.space, `"total_results":1,`, "space_auditor")
	x.auditor.gets(404, "GET "+role)

	x.admin.gets(422, "DELETE "+member, "while user has roles in spaces")
	x.admin.gets(202, "DELETE "+role)
	x.admin.gets(202, "DELETE "+member)
	x.admin.gets(404, "DELETE "+role)
}

func (x tenancy) testQuotas() {
	create := `POST /v3/organization_quotas {"name":"big","apps":{"total_memory_in_mb":"512"},` + cfDefaults + "}"
	x.developer.gets(403, create)
	big := "/v3/organization_quotas/" + x.admin.gets(201, create, `"total_memory_in_mb":512`, `"paid_services_allowed":false`,
		`"domains":{"total_domains":null}`, `"relationships":{"organizations":{"data":[]}}`, "These limits are not enforced")
	x.admin.gets(422, create, "Organization Quota 'big' already exists")

	for _, limits := range []string{
		`"apps":{"total_instances":1.5}`, `"apps":{"total_instances":-2}`, `"apps":{"total_instances":"all"}`, `"routes":{"colour":1}`,
		`"apps":{"total_memory_in_mb":3000000000}`, `"services":{"paid_services_allowed":1}`,
	} {
		x.admin.gets(422, "PATCH "+big+" {"+limits+"}", "with whole numbers")
	}

	x.admin.gets(200, "PATCH "+big+` {"apps":{"total_memory_in_mb":0,"per_app_tasks":-1}}`, "nothing can start")
	x.admin.gets(200, "PATCH "+big+` {"apps":{"total_memory_in_mb":-1}}`, `"total_memory_in_mb":null`)
	x.admin.gets(404, "POST "+big+`/relationships/organizations {"data":[{"guid":"none"}]}`)
	x.admin.gets(201, "POST "+big+`/relationships/organizations {"data":[{"guid":"`+x.org+`"}]}`, x.org, `"links":{"self"`)
	x.auditor.gets(200, "GET /v3/organization_quotas?organization_guids="+x.org, `"total_results":1,`, `"name":"big"`)
	x.stranger.gets(200, "GET "+big, "!"+x.org)
	x.admin.gets(422, "DELETE "+big, "in use")

	x.admin.gets(404, `POST /v3/space_quotas {"name":"small"}`, "Organization not found")
	small := "/v3/space_quotas/" + x.admin.gets(201, `POST /v3/space_quotas {"name":"small",`+x.inOrg()+"}",
		`"relationships":{"organization":{"data":{"guid":"`+x.org+`"}},"spaces":{"data":[]}}`, "!domains")
	x.admin.gets(422, "POST "+small+`/relationships/spaces {"data":[{"guid":"`+x.platform.space+`"}]}`, "another organization")
	x.admin.gets(404, "POST "+small+`/relationships/spaces {"data":[{"guid":"none"}]}`)
	x.auditor.gets(200, "GET /v3/space_quotas", `"name":"small"`, `!"name":"big"`)
	x.stranger.gets(404, "GET "+small)
	x.admin.gets(202, "DELETE "+small)
	x.admin.gets(404, "DELETE "+small)

	x.push(x.space, "web", "instances: 2")
	for _, path := range []string{"/v3/spaces/" + x.space, "/v3/organizations/" + x.org} {
		x.auditor.gets(200, "GET "+path+"/usage_summary", `"usage_summary":{"started_instances":2,"memory_in_mb":64}`)
		x.stranger.gets(404, "GET "+path+"/usage_summary")
	}
}

func (x tenancy) testGroups() {
	create := func(rule string) string { return `POST /v3/security_groups {"name":"lan","rules":[` + rule + "]}" }
	x.developer.gets(403, create(""))
	x.admin.gets(422, create(`{"protocol":"sctp","destination":"10.0.0.1"}`), "protocol must be")
	x.admin.gets(422, create(`{"protocol":"all","destination":"10.0.0.1","ports":"80"}`), "ports are not allowed")
	x.admin.gets(422, create(`{"protocol":"all","destination":"example.com"}`), "needs IPv4 addresses")
	guid := x.admin.gets(201, create(""), `"rules":[]`, `"globally_enabled":{"running":false,"staging":false}`, `"staging_spaces":{"data":[]}`)
	group := "/v3/security_groups/" + guid
	x.admin.gets(422, create(""), "already exists")
	x.admin.gets(200, "PATCH "+group+` {"rules":[{"protocol":"icmp","destination":"10.0.0.1","type":-1,"code":-1,"log":true}]}`,
		`"type":-1`, "aren't logged")
	x.auditor.gets(404, "GET "+group)

	bind := "POST " + group + "/relationships/running_spaces "
	x.admin.gets(404, bind+`{"data":[{"guid":"none"}]}`)
	x.admin.gets(200, bind+fmt.Sprintf(`{"data":[{"guid":%q},{"guid":%q}]}`, x.space, x.platform.space), "can connect everywhere")
	x.auditor.gets(200, "GET "+group, x.space, "!"+x.platform.space)
	x.auditor.gets(200, "GET /v3/spaces/"+x.space+"/running_security_groups", guid, "allow_all")
	x.auditor.gets(200, "GET /v3/spaces/"+x.space+"/staging_security_groups", "!"+guid, "allow_all")
	x.stranger.gets(404, "GET /v3/spaces/"+x.space+"/running_security_groups")
	x.admin.gets(200, "GET /v3/security_groups?globally_enabled_running=false", guid, "!allow_all")

	x.admin.gets(204, "DELETE "+group+"/relationships/running_spaces/"+x.platform.space)
	x.admin.gets(202, "DELETE /v3/spaces/"+x.space)
	x.admin.gets(200, "GET "+group, `"running_spaces":{"data":[]}`)
	x.admin.gets(202, "DELETE "+group)
	x.admin.gets(404, "DELETE "+group)
	x.admin.gets(404, "DELETE "+group+"/relationships/running_spaces/"+x.space)
	x.admin.gets(422, "DELETE /v3/security_groups/"+try(x.cf.SecurityGroups.Single(x.t.Context(), nil)).or(x.t).GUID, "can't be deleted")
}

func (x tenancy) testFeatures() {
	const docker = "/v3/feature_flags/diego_docker"
	x.auditor.gets(200, "GET /v3/feature_flags?order_by=name", `"resources":[{"name":"app_bits_upload","enabled":true,"updated_at":null`)
	x.developer.gets(403, "PATCH "+docker+` {"enabled":false}`)
	x.admin.gets(200, "PATCH "+docker+` {"enabled":false}`, `"enabled":false`)
	x.admin.gets(200, "PATCH "+docker+` {"enabled":true}`, `"enabled":true`)
	x.admin.gets(200, "PATCH "+docker+` {"custom_error_message":"no"}`, `"enabled":true`)
	x.admin.gets(200, `PATCH /v3/feature_flags/task_creation {"enabled":true}`)
	x.admin.gets(422, `PATCH /v3/feature_flags/task_creation {"enabled":false}`, "can't change")
	x.admin.gets(404, `PATCH /v3/feature_flags/none {"enabled":false}`)

	space := "/v3/spaces/" + x.space
	web := "/v3/apps/" + try(x.cf.Applications.Create(x.t.Context(), resource.NewAppCreate("web", x.space))).or(x.t).GUID
	x.auditor.gets(200, "GET "+web+"/features", `"name":"revisions"`, `"name":"ssh"`)
	x.auditor.gets(404, "GET "+web+"/features/none")
	x.stranger.gets(404, "GET "+web+"/features")
	x.developer.gets(422, "PATCH "+web+`/features/revisions {"enabled":false}`, "not supported")
	x.auditor.gets(200, "GET "+web+"/ssh_enabled", `{"enabled":true,"reason":""}`)
	x.developer.gets(200, "PATCH "+web+`/features/ssh {"enabled":false}`, `"enabled":false`)
	x.auditor.gets(200, "GET "+web+"/ssh_enabled", "ssh is disabled for app")
	x.developer.gets(403, "PATCH "+space+`/features/ssh {"enabled":false}`)
	x.admin.gets(200, "PATCH "+space+`/features/ssh {"enabled":false}`)
	x.auditor.gets(200, "GET "+space+"/features", `"enabled":false`)
	x.auditor.gets(200, "GET "+web+"/ssh_enabled", "ssh is disabled for space 'features'")
}

func (x tenancy) testNumbers() {
	guid := x.push(x.space, "web", "instances: 0").GUID
	web := "/v3/apps/" + guid
	x.developer.gets(202, "POST "+web+`/processes/web/actions/scale {"instances":"0","memory_in_mb":"48","disk_in_mb":"64"}`,
		`"memory_in_mb":48`, `"disk_in_mb":64`)
	x.developer.gets(422, "POST "+web+`/processes/web/actions/scale {"instances":"many"}`, "must be an integer")
	x.developer.gets(200, "PATCH "+web+`/processes/web {"health_check":{"type":"port","data":{"timeout":"77"}}}`, `"timeout":77`)
	x.admin.gets(202, "POST "+web+`/tasks {"command":"/getenv","name":"5","memory_in_mb":"40"}`, `"memory_in_mb":40`, `"name":"5"`)
}

// testJobs restarts the brain, so it is the last part.
func (x tenancy) testJobs() {
	manifest := "/v3/spaces/" + x.space + "/actions/apply_manifest"
	job := func(request, body string) string {
		resp, answer := x.do(x.developer.token, request, body)
		path := strings.TrimPrefix(resp.Header.Get("Location"), x.Ready.API)
		if !regexp.MustCompile(`^/v3/jobs/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`).MatchString(path) {
			x.t.Fatalf("%s: got %d %s and the job %q", request, resp.StatusCode, answer, path)
		}
		return path
	}

	applied := job("POST "+manifest, "applications: [{name: web}]")
	again := job("POST "+manifest, "applications: [{name: web}]")
	if applied == again {
		x.t.Errorf("two jobs have the address %s", again)
	}

	x.developer.gets(200, "GET "+job("DELETE /v3/spaces/"+x.space+"/routes?unmapped=true", ""), "space.delete_unmapped_routes")
	for _, unknown := range []string{"x", x.space, applied[len("/v3/jobs/"):len(applied)-1] + "g"} {
		x.developer.gets(404, "GET /v3/jobs/"+unknown, "Job not found")
	}
	x.Brain.Stop()
	x.Brain.Start()
	x.Wait("the API is back", func() bool {
		status, _ := x.send(x.developer.token, "GET "+applied, "")
		return status == http.StatusOK
	})
	x.developer.gets(200, "GET "+applied, `"operation":"space.apply_manifest","state":"COMPLETE","errors":[],"warnings":[]`, "!1970-")
}
