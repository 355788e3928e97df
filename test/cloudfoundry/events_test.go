package cloudfoundry_test

import (
	"encoding/base64"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/client"
	"github.com/cloudfoundry/go-cfclient/v3/resource"
	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestSSHIsRecorded(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	a := p.push(p.space, "web", "")
	p.WaitRunning("web", 1)
	host, _, _ := net.SplitHostPort(p.Brain.HTTP)

	connect := func(password string) (*ssh.Client, error) {
		return ssh.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(try(p.Info(ctx)).or(t).SSH.Port)), &ssh.ClientConfig{
			User: "cf:" + a.GUID + "/0", Auth: []ssh.AuthMethod{ssh.Password(password)}, HostKeyCallback: ssh.InsecureIgnoreHostKey(),
		})
	}

	conn := try(connect(try(p.cf.SSHCode(ctx)).or(t))).or(t)
	defer conn.Close()

	check(t, try(conn.NewSession()).or(t).Run("echo hello"))
	p.Wait("the session is in the log", func() bool {
		_, lines := p.send(p.Ready.Token, "GET /api/v1/read/"+a.GUID+"?limit=1000&descending=true", "")
		return strings.Contains(lines, base64.StdEncoding.EncodeToString([]byte("Successful remote access by admin")))
	})

	p.send(p.Ready.Token, "PATCH /v3/apps/"+a.GUID+"/features/ssh", `{"enabled":false}`)
	try(connect(try(p.cf.SSHCode(ctx)).or(t))).fails(t, "unable to authenticate")
	if conn, err := connect(p.addUser("stranger", "editor", "shop")); err == nil { // mustn't add to the app's events
		conn.Close()
		t.Error("a user of another project is let in")
	}
	refused := slices.DeleteFunc(try(p.cf.AuditEvents.ListAll(ctx, nil)).or(t), func(e *resource.AuditEvent) bool {
		return e.Type != "audit.app.ssh-unauthorized"
	})
	if len(refused) != 1 {
		t.Errorf("got %d refused logins, want 1", len(refused))
	}
}

func TestUsageEvents(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	a := p.push(p.space, "Web", "instances: 0")
	options := client.NewAppUsageOptions()

	next := func(want ...string) (last *resource.AppUsage) {
		t.Helper()
		p.Wait("the next events are "+strings.Join(want, ", "), func() bool {
			return slices.EqualFunc(try(p.cf.AppUsageEvents.ListAll(ctx, options)).or(t), want, func(e *resource.AppUsage, state string) bool {
				last = e
				return e.State.Current == state && e.App.GUID == a.GUID && e.App.Name == "Web" && e.Space.GUID == p.space
			})
		})
		options.AfterGUID = last.GUID
		return try(p.cf.AppUsageEvents.Get(ctx, last.GUID)).or(t)
	}

	if e := next("STAGING_STARTED", "STAGING_STOPPED", "STARTED"); e.Process.GUID != a.GUID || e.Process.Type != "web" {
		t.Errorf("got %+v", e)
	}

	try(p.cf.Applications.Stop(ctx, a.GUID)).or(t)
	try(p.cf.Applications.Start(ctx, a.GUID)).or(t)
	next("STOPPED", "STARTED")
	p.Program("/true", func(*clustertest.Process) int { return 0 })

	task := try(p.cf.Tasks.Create(ctx, a.GUID, resource.NewTaskCreateWithCommand("/true"))).or(t)
	if e := next("TASK_STARTED", "TASK_STOPPED"); e.Task.GUID != task.GUID || e.Process.GUID != "" {
		t.Errorf("got %+v", e)
	}

	try(p.cf.Applications.Delete(ctx, a.GUID)).or(t)
	last := next("STOPPED")
	editor := p.addUser("ann", "editor")
	for _, path := range []string{"", "/" + last.GUID} {
		if status, text := p.send(editor, "GET /v3/app_usage_events"+path, ""); status != http.StatusForbidden {
			t.Errorf("as an editor: got %d %s", status, text)
		}
	}

	options.AfterGUID = "guessed"
	try(p.cf.AppUsageEvents.ListAll(ctx, options)).fails(t, "valid app usage event")
}

func TestChangesAreInTheAuditLog(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ann := p.addUser("ann", "admin")
	for _, query := range []string{"?dry_run=true", "", ""} {
		p.send(ann, "POST /v3/organizations"+query, `{"name": "acme"}`)
	}

	var got []string
	check(t, p.Events(t.Context(), app.EventQuery{Limit: -1}, false, func(e app.Event) error {
		if e.Actor == "ann" && strings.HasPrefix(e.Message, "POST /v3/organizations") {
			got = append(got, e.Kind)
		}
		return nil
	}))
	if want := []string{"audit.request", "audit.failed"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
