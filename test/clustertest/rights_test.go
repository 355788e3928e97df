// This file is long because its table lists every path of the API, beside the tests that check it.

package clustertest_test

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/test/clustertest"
)

// rights says who may use each path below /api/v1. A new path needs an entry.
// Cells only ever have access to the paths with their own ID.
const rights = `
anyone:
	GET /ping
	GET /openapi.yaml
	POST /session
	POST /session/token
	POST /invitations/accept
	POST /cells/:id/late-renewal
admin editor viewer shop-editor shop-viewer:
	GET /info
	GET /apps
	GET /apps/:name
	GET /apps/:name/settings
	GET /apps/:name/form
	GET /app-form
	GET /apps/:name/revisions
	GET /apps/:name/logs
	GET /routes
	GET /events
	GET /doctor
	GET /doctor/cluster
	GET /apps/:name/explanation
	GET /tasks/:name/explanation
	GET /cells/:id/explanation
	GET /problems
	GET /tasks
	GET /tasks/:name
	GET /builds
	GET /schedules
	GET /schedules/:name
	GET /clients/:os/:arch
	GET /cells
	GET /brains
	GET /rebalance
	GET /strays
	GET /session
	DELETE /session
	POST /session/link
	GET /live
	GET /history
	GET /metrics
	GET /registries
	GET /volumes
	GET /kept-data
	GET /volumes/:id/failover
	GET /volume-settings
	GET /volume-backups
	GET /backup-status
	GET /projects/:name/previews
	GET /logs
	GET /projects/:name/requests
	GET /variables
	GET /secrets
	GET /services
	GET /service-templates
	GET /repositories
	GET /repositories/:project
	GET /log-drains
	GET /deploys
	GET /deploys/:id
	GET /operations
	GET /operations/:id
	GET /projects/:name/contents
	GET /forks
	GET /forks/:name
	GET /catalogs
	GET /templates
	GET /templates/:template
	GET /alerts
	GET /alert-receivers
	GET /silences
	GET /images
	GET /images/allowed
	GET /images/tags
	GET /features
	GET /domains
	GET /projects
	GET /projects/:name
	GET /project-summaries
	GET /hosts
	GET /projects/:name/hosts
	PUT /account
	GET /named-tokens
	POST /named-tokens
	DELETE /named-tokens/:id
admin editor shop-editor:
	POST /apps
	PUT /apps/:name
	DELETE /apps/:name
	PUT /apps/:name/instances
	POST /apps/:name/form
	POST /app-form
	PUT /apps/:name/clients/:client
	DELETE /apps/:name/clients/:client
	POST /apps/:name/rollback
	POST /apps/:name/restart
	POST /apps/:name/stop
	POST /apps/:name/start
	POST /apps/:name/orders
	POST /apps/:name/promote
	GET /apps/:name/exec
	POST /tasks
	POST /tasks/:name/cancel
	DELETE /tasks/:name
	GET /tasks/:name/exec
	POST /schedules
	POST /schedules/:name/run
	DELETE /schedules/:name
	PATCH /volume-settings
	DELETE /volumes/:id
	POST /volumes/:id/backup
	POST /volumes/:id/move
	POST /volumes/:id/undo-restore
	POST /volumes/:id/snapshots
	DELETE /volumes/:id/snapshots/:snapshot
	POST /volumes/:id/snapshots/:snapshot/rollback
	POST /volumes/:id/snapshots/:snapshot/clone
	POST /volumes/:id/failover
	PUT /volumes/:id/backups
	POST /volume-backups/:name/restore
	DELETE /volume-backups/:name
	POST /volume-backups
	PUT /backup-plans
	POST /backup-checks
	PUT /projects/:name/drill
	POST /projects/:name/drill
	PUT /projects/:name/previews
	GET /ssh-keys
	POST /ssh-keys
	DELETE /ssh-keys/:name
	GET /services/:name
	PUT /services/:name
	DELETE /services/:name
	POST /services/:name
	POST /services/:name/upgrade
	POST /services/:name/rollback
	POST /services/:name/password
	POST /services/:name/restore
	PUT /services/:name/recovery
	POST /apps/:name/import
	PUT /apps/:name/services/:service
	DELETE /apps/:name/services/:service
	POST /env-file
	GET /variables/:project
	PATCH /variables/:project
	PUT /secrets/:name
	DELETE /secrets/:name
	POST /deploys
	POST /deploys/plan
	POST /deploys/upload
	POST /deploys/template
	PUT /volume-imports/:name
	POST /deploys/reserve
	POST /deploys/begin
	POST /deploys/execute
	POST /deploys/rollback
	POST /deploys/:id/report
	GET /deploys/:id/output
	GET /deploys/:id/files
	GET /deploys/:id/changes
	POST /deploys/:id/edit
	POST /projects/:name/stop
	POST /projects/:name/start
	POST /projects/:name/remove
	POST /deploys/:id/cancel
	POST /operations/:id/cancel
	POST /alert-receivers
	DELETE /alert-receivers/:name
	POST /alert-receivers/:name/test
	POST /silences
	DELETE /silences/:id
	PUT /log-drains/:name
	DELETE /log-drains/:name
	POST /projects/:name/forks
	PATCH /projects/:name/fork-settings
	PATCH /forks/:name
	POST /forks/:name/refresh
	DELETE /forks/:name
	PUT /projects/:name/follow
	PATCH /projects/:name/sleep
	POST /projects/:name/forget-path
	POST /projects/:name/prune-images
	PUT /repositories/:project
	DELETE /repositories/:project
	POST /repositories/:project/sync
	GET /repositories/:project/webhook
	POST /images/tag
	POST /images/untag
	POST /images/pull
	POST /images/push
	POST /builds
	PUT /builds/:name/source
admin:
	GET /support
	GET /debug/pprof/:profile
	DELETE /variables/:project
	GET /debug-logs
	POST /rebalance
	DELETE /rebalance
	POST /strays/adopt
	POST /strays/discard
	GET /users
	POST /invitations
	GET /settings
	PATCH /settings
	POST /users
	PUT /users/:name
	DELETE /users/:name
	PUT /registries/:host
	DELETE /registries/:host
	PUT /images/allowed
	POST /images/prune
	PUT /features/:name
	PUT /domains/:name
	DELETE /domains/:name
	PUT /catalogs/:name
	DELETE /catalogs/:name
	POST /catalogs/:name/upload
	POST /catalogs/:name/update
	PATCH /projects/:name
	GET /tokens
	POST /tokens
	DELETE /tokens/:id
	POST /cells/:id/revoke
	DELETE /brains/:name
	POST /gossip/rotate
	PUT /backup-passphrase
	POST /backup-passphrase/change
	POST /backup-location
	GET /store
admin cell:
	PUT /cells/:id/drain
	DELETE /cells/:id/drain
cell:
	POST /cells/:id/certificate
	GET /cells/:id/membership
	POST /cells/:id/ring
	GET /cells/:id/routing
	POST /cells/:id/router
	POST /cells/:id/apps-certificate
	POST /cells/:id/acme
	GET /cells/:id/work
	POST /cells/:id/report
	PATCH /cells/:id/report
	GET /cells/:id/secrets/:secret
	GET /cells/:id/sessions
	GET /cells/:id/sessions/:session
	POST /cells/:id/logs
	POST /cells/:id/log-cursors
webhook-secret:
	POST /repositories/:project/webhook
join:
	POST /join
	GET /join/binary/:arch
	POST /brains
`

// allowed returns who may use each path.
func allowed() map[string][]string {
	all := map[string][]string{}
	var who []string
	for line := range strings.Lines(strings.TrimSpace(rights)) {
		if group, ok := strings.CutSuffix(strings.TrimSpace(line), ":"); ok {
			who = strings.Fields(group)
			continue
		}
		method, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		all[method+" /api/v1"+path] = who
	}
	return all
}

// addUser adds a user who is limited to projects, or not if there are none.
func addUser(t *testing.T, c *clustertest.Cluster, role string, projects ...string) caller {
	t.Helper()
	u, err := c.AddUser(t.Context(), api.UserRequest{Name: strings.Join(append(projects, role), "-"), Role: role, Projects: projects})
	if err != nil {
		t.Fatal(err)
	}
	return caller{c.ClientWithToken(u.Token), u.Token}
}

const asNamedToken = " as a named token"

func TestRightsOnEveryPath(t *testing.T) { clustertest.Virtual(t, testRightsOnEveryPath) }

func testRightsOnEveryPath(t *testing.T) {
	c := clustertest.New(t)
	join, err := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{Uses: 10})
	if err != nil {
		t.Fatal(err)
	}

	a, _ := enroll(t, c, "a")
	b, _ := enroll(t, c, "b")
	callers := map[string]caller{
		"nobody": {c.ClientWithToken(""), ""},
		"admin":  {c.Client, c.Ready.Token},
		"editor": addUser(t, c, "editor"),
		"viewer": addUser(t, c, "viewer"),
		"join":   {c.ClientWithToken(""), join.Token},
		"cell":   {a, ""},
		"cell b": {b, ""},

		"shop-editor": addUser(t, c, "editor", "shop"),
		"shop-viewer": addUser(t, c, "viewer", "shop"),
	}

	ci := must(callers["editor"].AddNamedToken(t.Context(), api.NamedTokenRequest{Name: "ci", Projects: []string{"shop"}}))(t)
	callers["shop-editor"+asNamedToken] = caller{c.ClientWithToken(ci.Token), ci.Token}

	want := allowed()
	for _, op := range api.Operations() {
		path := op.Route()
		who, ok := want[path]
		if !ok {
			t.Errorf("%s has no entry in rights", path)
		}

		delete(want, path)
		for name, x := range callers {
			status, text := x.request(t, c, path)
			may := status != http.StatusUnauthorized && status != http.StatusForbidden
			role, isToken := strings.CutSuffix(name, asNamedToken)
			if isToken && strings.Contains(path, "ssh-keys") { // TestNamedTokens covers what they can't do with credentials
				continue
			}
			if wanted := slices.Contains(who, role) || slices.Contains(who, "anyone"); may != wanted {
				t.Errorf("%s as %s: got %d %s", path, name, status, text)
			}
		}
	}

	for path := range want {
		t.Errorf("%s has an entry in rights, but doesn't exist", path)
	}
}

// A caller uses the API with a client certificate or a token.
type caller struct {
	*client.Client
	token string
}

// request requests a path of cell a, or of something that doesn't exist. The
// body is invalid, so that an allowed request changes nothing.
func (x caller) request(t *testing.T, c *clustertest.Cluster, path string) (status int, text string) {
	t.Helper()
	method, path, _ := strings.Cut(path, " ")
	if strings.HasPrefix(path, "/api/v1/cells/") && !strings.HasSuffix(path, "/revoke") {
		path = strings.Replace(path, ":id", "a", 1)
	}

	req, err := http.NewRequestWithContext(t.Context(), method, c.Ready.API+strings.ReplaceAll(path, ":", "no-"), strings.NewReader("{"))
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("X-Lattice", "1") // as the dashboard does
	if x.token != "" {
		req.Header.Set("Authorization", "Bearer "+x.token)
	}

	resp, err := x.Transport().RoundTrip(req)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()

	if resp.StatusCode < 300 { // it may be a stream
		return resp.StatusCode, ""
	}

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// enroll joins a cell that doesn't run, and returns a client with its
// certificate.
func enroll(t *testing.T, c *clustertest.Cluster, id string) (*client.Client, api.JoinResponse) {
	t.Helper()
	token, err := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{Uses: 1})
	if err != nil {
		t.Fatal(err)
	}

	csr, key, err := auth.NewRequest(id)
	if err != nil {
		t.Fatal(err)
	}

	joined, err := c.ClientWithToken(token.Token).Join(t.Context(), api.JoinRequest{Cell: id, CSR: string(csr)})
	if err != nil {
		t.Fatal(err)
	}

	cert, err := auth.KeyPair([]byte(joined.Certificate), key)
	if err != nil {
		t.Fatal(err)
	}

	cl, err := client.New(client.Config{
		Net: clustertest.Net(t), URL: c.Ready.API, CA: c.Ready.CA, Certificate: func() *tls.Certificate { return cert },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl, joined
}

func testRegistryRights(t *testing.T) {
	c := clustertest.New(t)
	join, err := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{Uses: 1})
	if err != nil {
		t.Fatal(err)
	}

	cell, _ := enroll(t, c, "a")
	for _, tt := range []struct {
		name       string
		caller     caller
		pull, push bool
	}{
		{"nobody", caller{c.ClientWithToken(""), ""}, false, false},
		{"join token", caller{c.ClientWithToken(""), join.Token}, false, false},
		{"viewer", addUser(t, c, "viewer"), true, false},
		{"editor", addUser(t, c, "editor"), true, true},
		{"editor of another project", addUser(t, c, "editor", "shop"), false, false},
		{"cell", caller{cell, ""}, true, false},
		{"admin", caller{c.Client, c.Ready.Token}, true, true},
	} {
		if status, _ := tt.caller.request(t, c, "GET /v2/test/tags/list"); (status == http.StatusOK) != tt.pull {
			t.Errorf("pull as %s: got %d", tt.name, status)
		}
		if status, _ := tt.caller.request(t, c, "POST /v2/test/blobs/uploads/"); (status == http.StatusAccepted) != tt.push {
			t.Errorf("push as %s: got %d", tt.name, status)
		}
	}

	blog := addUser(t, c, "editor", "blog")
	for path, want := range map[string]int{
		"GET /v2/":                                  http.StatusOK,
		"POST /v2/blog/web/blobs/uploads/":          http.StatusAccepted,
		"POST /v2/blog/blobs/uploads/":              http.StatusUnauthorized,
		"POST /v2/blog-web/blobs/uploads/":          http.StatusUnauthorized,
		"POST /v2/test/blobs/uploads/?ns=blog":      http.StatusUnauthorized,
		"GET /v2/test/tags/list?ns=blog":            http.StatusUnauthorized,
		"GET /v2/_catalog":                          http.StatusUnauthorized,
		"GET /v2/blog/../test/manifests/latest":     http.StatusUnauthorized,
		"GET /v2/blog/%2e%2e/test/manifests/latest": http.StatusUnauthorized,
		"POST /v2/blog/web/blobs/uploads/?from=test&mount=sha256:" + strings.Repeat("0", 64): http.StatusAccepted, // not mounted
	} {
		if status, text := blog.request(t, c, path); status != want {
			t.Errorf("%s as an editor of blog: got %d %s, want %d", path, status, text, want)
		}
	}
}

func TestViewersSeeNoSecrets(t *testing.T) { clustertest.Virtual(t, testViewersSeeNoSecrets) }

func testViewersSeeNoSecrets(t *testing.T) {
	const secret = "top-secret"
	c := clustertest.New(t)
	c.AddCell("a")
	if _, err := c.SetSecret(t.Context(), "key", []byte(secret), false); err != nil {
		t.Fatal(err)
	}

	file := []app.SecretFile{{Secret: "key"}}
	c.Create("web", 1, app.Spec{Env: map[string]string{"KEY": secret}, Secrets: file})
	task := app.Task{Name: "job", App: app.App{
		Spec: app.Spec{Image: clustertest.Image, Command: []string{"exit", "0"}, Env: map[string]string{"KEY": secret}, Secrets: file},
	}}
	if _, err := c.CreateTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}

	task.Name = ""
	if _, err := c.CreateSchedule(t.Context(), app.Schedule{Name: "nightly", Cron: "0 0 * * *", Task: task}); err != nil {
		t.Fatal(err)
	}
	if err := c.PutRegistry(t.Context(), app.Registry{Host: "registry.test", Username: "me", Password: secret}, false); err != nil {
		t.Fatal(err)
	}

	drain := app.LogReceiver{URL: "https://me:" + secret + "@127.0.0.1/" + secret, Headers: map[string]string{"X-Key": secret}}
	if _, err := c.PutLogDrain(t.Context(), app.LogDrain{Name: "vendor", LogReceiver: drain}, false); err != nil {
		t.Fatal(err)
	}

	viewer := addUser(t, c, "viewer")
	for path, who := range allowed() {
		if !slices.Contains(who, "viewer") || !strings.HasPrefix(path, "GET") {
			continue
		}
		for _, name := range []string{"web", "job", "nightly"} {
			text := viewer.read(t, c, strings.Replace(strings.TrimPrefix(path, "GET "), ":name", name, 1))
			if strings.Contains(text, secret) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(secret))) {
				t.Errorf("%s of %s shows a secret: %s", path, name, text)
			}
		}
	}

	if text := viewer.read(t, c, "/api/v1/apps/web"); !strings.Contains(text, "KEY") {
		t.Errorf("got %s", text)
	}
	if text := (caller{c.Client, c.Ready.Token}).read(t, c, "/api/v1/apps/web"); !strings.Contains(text, secret) {
		t.Errorf("as an admin: got %s", text)
	}
}

// read returns what a path responds, and of a stream the beginning.
func (x caller) read(t *testing.T, c *clustertest.Cluster, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.Ready.API+path, nil)
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("Authorization", "Bearer "+x.token)
	resp, err := x.Transport().RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if !strings.HasSuffix(req.URL.Path, "/live") {
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	var text strings.Builder
	for lines := bufio.NewScanner(resp.Body); lines.Scan() && !strings.Contains(lines.Text(), `"complete"`); {
		text.WriteString(lines.Text())
	}
	return text.String()
}
