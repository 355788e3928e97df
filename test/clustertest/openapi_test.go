package clustertest_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// TestOpenAPI calls every operation of the OpenAPI document, so a new one fails it until it is part of the tour.
// It also shows that every change is an event, see watchAudit.
func TestOpenAPI(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	node := c.AddCell("a", "--router", "--allow-path", "/srv")
	a := newAPITour(t, c)
	a.strays()
	a.apps()
	a.operations()
	a.tasks()
	a.readEverything()
	a.cellProtocol(node)
	a.changeApps()
	a.volumes()
	a.hostPaths()
	a.settings()
	a.catalogs()
	a.forks()
	a.repositories()
	a.users()
	a.errors()
	a.useDatabases()
	a.cleanUp()
	a.brains()

	needRealContainers := []string{"uploadSource", "connectSession", "planVolumeFailover", "failOverVolume"} // only their errors are checked
	for _, item := range a.doc.Paths.Map() {
		for _, op := range item.Operations() {
			if !a.succeeded[op.OperationID] && !slices.Contains(needRealContainers, op.OperationID) {
				t.Errorf("the tour doesn't call %s", op.OperationID)
			}
		}
	}
}

const webApp = `{"name": "web", "image": "cluster/test", "env": {"GREETING": "hello"}, "secrets": [{"secret": "password"}],
	"services": [{"service": "db"}], "routes": [{"host": "web"}, {"host": "web.example.com", "path": "/api", "options": {}}]}`

func (a *apiTour) operations() {
	a.do(`POST /deploys/reserve {"project": "reserved", "key": "k"}`)
	release := decoded[app.Release](a.t, a.do(`POST /deploys/begin {"project": "late", "trigger": "up", "key": "k", "changed": ["web.late"]}`))
	a.do(`GET /operations`)
	a.do(`GET /operations/` + release.ID)
	a.do(`GET /operations/` + release.ID + `?watch=true`)
	a.do(`POST /operations/` + release.ID + `/cancel`)
	must(a.c.FollowRelease(a.t.Context(), release.ID, func(string) {}))(a.t)

	a.do(`POST /deploys/begin {"project": "planned", "trigger": "up", "key": "k", "changed": ["web.planned"]}`)
	a.do(`POST /deploys/execute {"projects": ["planned"], "key": "k", "plan": {}}`)
}

func (a *apiTour) apps() {
	a.do(`PATCH /variables/demo {"set": {"A": "1"}}`)
	a.do(`GET /variables/demo`)
	a.do(`POST /env-file {"project": "demo", "text": "A=$B"}`)
	a.do(`GET /variables`)
	a.do(`PATCH /variables/unused {"set": {"A": "1"}}`)
	a.do(`DELETE /variables/unused`)
	a.do(`PUT /secrets/password?dry_run=true {"content": "aHVzaA=="}`)
	a.do(`PUT /secrets/password {"content": "aHVzaA=="}`)
	a.do(`PUT /services/db {"credentials": {"user": "ann", "port": 5432}, "tags": ["sql"]}`)
	a.do(`PUT /log-drains/out {"url": "https://logs.invalid/in"}`)
	a.do(`PUT /registries/registry.invalid?check=false {"username": "ann", "password": "hush"}`)
	a.do(`PUT /domains/example.com`)
	a.useAlerts()
	a.do(`POST /ssh-keys {"name": "laptop", "key": "` + sshKey + `"}`)
	a.do(`POST /apps?dry_run=true ` + webApp)
	a.do(`POST /apps ` + webApp)
	a.do(`POST /apps {"name": "db.shop", "image": "cluster/test", "volumes": [{"source": "data", "path": "/data"}]}`)
	a.c.WaitRunning("web", 1)
	a.c.WaitRunning("db.shop", 1)
	a.c.Get("web", "/print/hello")
	a.c.Wait("its line is in the log", func() bool { return hasLine(a.t, a.c, "web", "hello") })
	a.do(`GET /apps/web/exec?index=0`, upgrade...)
}

func (a *apiTour) hostPaths() {
	a.do(`POST /apps {"name": "files", "image": "cluster/test", "volumes": [{"source": "/srv/files", "path": "/data"}]}`)
	a.c.WaitRunning("files", 1)
	a.do(`GET /apps/files`)
	a.do(`DELETE /apps/files`)
	a.do(`POST /projects/default/forget-path {"path": "/srv/files", "cell": "a"}`)
}

func (a *apiTour) tasks() {
	const spec = `"spec": {"image": "cluster/test", "command": ["sleep"]}`
	a.do(`POST /tasks {"name": "job", ` + spec + `}`)
	a.do(`POST /schedules {"name": "yearly", "cron": "0 0 29 2 *", "task": {` + spec + `}}`)
	a.do(`POST /schedules/yearly/run`)
	a.do(`DELETE /tasks/yearly-1`)
	a.c.Program(app.HelperProgram, func(p *clustertest.Process) int { <-p.Stopped; return 0 }) // the build runs until it is canceled
	build := decoded[app.Task](a.t, a.do(`POST /builds {"image": "cluster/built", "builder": "cluster/test"}`))
	a.do(`POST /tasks/` + build.Name + `/cancel`)
	const files = ` {"project": "demo", "files": {"compose.yaml": "services: {a: {image: cluster/demo/a, build: ., user: '${U:-0}'}}",
		"Dockerfile": "FROM scratch"}}`
	a.do(`POST /deploys/plan` + files)
	must(0, a.c.PushImage("cluster/demo/a", a.c.Ready.Token))(a.t)

	deploy := decoded[app.Release](a.t, a.do(`POST /deploys {"project": "demo", "files": {"a.yaml":
		"name: a\nimage: cluster/demo/a\ncommand: [sleep]"}}`)) // it never becomes healthy
	for _, request := range []string{"GET /deploys?project=demo", "GET /deploys/ID", "GET /deploys/ID/output?offset=0&wait=true",
		"POST /deploys/ID/cancel"} {
		a.do(strings.Replace(request, "ID", deploy.ID, 1))
	}

	must(a.c.FollowRelease(a.t.Context(), deploy.ID, func(string) {}))(a.t)
	deploy = decoded[app.Release](a.t, a.do(`POST /deploys/begin {"project": "default", "trigger": "apply", "key": "k", "apps": ["web"],
		"source": {"parts": [{"dir": "/web", "files": [{"path": "/web/lattice.yaml", "content": "{}"}]}]}}`))
	a.do(`POST /deploys/` + deploy.ID + `/report {"progress": "succeeded"}`)
	a.do(`GET /deploys/` + deploy.ID + `/files`)
	a.do(`GET /deploys/` + deploy.ID + `/changes?from=1`)
	a.do(`POST /deploys/rollback?dry_run=true {"project": "default", "release": 1}`)
	a.do(`POST /deploys/rollback {"project": "default", "release": 1}`)
	a.do(`POST /deploys/` + deploy.ID + `/edit?dry_run=true {"files": {"lattice.yaml": "{}"}}`)
	a.do(`POST /deploys/` + deploy.ID + `/edit {"files": {"lattice.yaml": "{}"}}`)
	a.do(`GET /projects/default/contents`)
	a.do(`POST /projects/unused/stop`)
	a.do(`POST /projects/unused/start`)
	a.do(`POST /projects/unused/remove {}`)
	a.do(`POST /deploys/upload?name=demo/up `+gzipped(a.t, "lattice.yaml", "{}"), "Content-Type", "application/gzip")
	a.c.Wait("the task runs", func() bool { return decoded[app.Task](a.t, a.do(`GET /tasks/job`)).State == app.Running })
	a.do(`GET /tasks/job/exec`, upgrade...)
	a.do(`POST /tasks/job/cancel`)
}

func (a *apiTour) readEverything() {
	viewer := addUser(a.t, a.c, "viewer") // whose responses are redacted
	for path := range strings.FieldsSeq(`/ping /openapi.yaml /info /apps /apps/web /apps/web/revisions /apps/web/settings
		/routes /tasks /tasks/job /builds
		/schedules /schedules/yearly /images /images/allowed /registries /volumes /secrets /services /log-drains /session /cells /rebalance
		/strays /projects /project-summaries /hosts /named-tokens /domains /features /doctor /problems
		/doctor/cluster /apps/web/explanation /tasks/job/explanation /cells/a/explanation
		/history?project=default&range=7d /logs?builds=false /projects/default/requests?app=web&since=2000-01-01T00:00:00Z
		/live /history?app=web /history?cell=a&range=30d /metrics /apps?watch=true /apps/web?watch=true
		/tasks?watch=true /tasks/job?watch=true /builds?watch=true /schedules?watch=true /schedules/yearly?watch=true /cells?watch=true
		/events?lines=-1 /events?follow=true&since=1&app=web&project=*&kind=app /apps/web/logs?lines=-1 /logs?follow=true&project=def*
		/logs?lines=1&app=web&index=0&source=APP&stream=stdout&grep=hel&since=2020-01-01T00:00:00Z&until=2200-01-01T00:00:00Z`) {
		a.do("GET " + path)
		a.as(viewer, 0, "GET "+path)
	}

	for path := range strings.FieldsSeq(`/services/db /settings /users /ssh-keys /tokens /support /store /debug-logs?follow=true
		/debug/pprof/heap?gc=1 /debug/pprof/allocs?seconds=1`) {
		a.do("GET " + path)
	}

	a.do(`GET /clients/linux/` + runtime.GOARCH)
	join := decoded[api.NewJoinToken](a.t, a.do(`POST /tokens {}`))
	a.as(caller{a.c.Client, join.Token}, 0, `GET /join/binary/`+runtime.GOARCH)
	a.do(`GET /events?lines=5`, "Accept", "text/event-stream", "Last-Event-ID", "1")
}

func (a *apiTour) changeApps() {
	a.do(`GET /app-form`)
	a.do(`POST /app-form {"values": {"name": "new", "image": "cluster/test", "memory-mb": "lots"}}`)
	a.do(`GET /apps/web/form`)
	a.do(`POST /apps/web/form {"values": {"memory-mb": "1G"}}`)
	a.do(`GET /projects/default`)
	a.do(`GET /projects/default/hosts`)
	a.do(`PUT /apps/web/instances?dry_run=true {"instances": 1000}`)
	a.do(`PUT /apps/web/instances {"instances": 2}`)
	a.c.WaitRunning("web", 2)
	a.do(`PUT /apps/web/clients/db.shop`)
	a.do(`DELETE /apps/web/clients/db.shop`)
	update := api.UpdateRequest{App: decoded[app.Status](a.t, a.do(`GET /apps/web`)).App}
	update.App.MemoryMB = 64
	update.Strategy = app.Canary
	a.do(`PUT /apps/web?dry_run=true ` + encoded(update))
	a.do(`PUT /apps/web ` + encoded(update))
	a.c.Wait("the rollout is paused", func() bool { return a.c.Status("web").App.Rollout.State == app.RolloutPaused })
	a.do(`GET /apps/web`)
	a.do(`POST /apps/web/promote`)
	a.do(`GET /apps/web/revisions`)
	a.do(`POST /apps/web/rollback {"revision": 1}`)
	a.do(`POST /apps/web/stop`)
	a.do(`POST /apps/web/start`)
	a.c.WaitRunning("web", 2)
	a.do(`POST /apps/web/restart {}`)
	a.do(`POST /apps {"name": "service", "image": "cluster/test", "compose": true, "stopped": true}`)
	a.do(`POST /apps/service/orders {"action": "stop", "timeout": "1s"}`)
	a.do(`DELETE /apps/service`)
}

// cellProtocol acts as the cell a, with its certificate.
func (a *apiTour) cellProtocol(node *clustertest.Node) {
	t := a.t
	saved := decoded[struct{ Certificate, Key string }](t, must(os.ReadFile(filepath.Join(node.DataDir, "cell", "join.json")))(t))
	cert := must(auth.KeyPair([]byte(saved.Certificate), auth.Secret(saved.Key)))(t)
	cfg := client.Config{URL: a.c.Ready.API, CA: a.c.Ready.CA, Certificate: func() *tls.Certificate { return cert }}
	cell := caller{Client: must(client.New(cfg))(t)}
	defer cell.Close()
	instances := append(a.c.Status("db.shop").Instances, a.c.Status("web").Instances...)
	version := a.c.Status("web").App.SecretVersions["password"]
	a.as(cell, 0, `POST /cells/a/acme {"operation": "list"}`) // only a router that is in the cluster may
	node.Stop()
	defer node.Start()

	for _, path := range []string{"work", "membership", "routing", "sessions", "secrets/password?version=" + version} {
		a.as(cell, 0, "GET /cells/a/"+path)
	}
	a.as(cell, 0, `POST /cells/a/report `+encoded(wire.CellReport{Cell: "a", Checksum: "sum", Instances: instances}))
	a.as(cell, 0, `PATCH /cells/a/report `+encoded(wire.CellReport{Cell: "a", Checksum: "sum", Usage: make(wire.UsageList, 2)}))
	a.as(cell, 0, `POST /cells/a/router {"cell": "a", "version": 0}`)
	a.as(cell, 0, `POST /cells/a/ring {"revision": 1}`)
	a.as(cell, 0, "POST /cells/a/logs web\t0\tguid\t1\t1\tout\tAPP\t\thello\n", "Content-Type", "text/plain")
	a.as(cell, 0, `POST /cells/a/log-cursors ["guid"]`)
	a.as(cell, 404, `GET /cells/a/sessions/none`, upgrade...)
	a.as(cell, 0, `POST /cells/a/apps-certificate `+encoded(api.CertificateRenewal{CSR: newCSR(t, "a", "*.lattice.test")}))
	a.as(cell, 0, `POST /cells/a/certificate `+encoded(api.CertificateRenewal{CSR: newCSR(t, "a")}))

	token := decoded[api.NewJoinToken](t, a.do(`POST /tokens {"ttl": "1h", "uses": 2}`))
	csr, key, err1 := auth.NewRequest("spare")
	joined := decoded[api.JoinResponse](t,
		a.as(caller{a.c.Client, token.Token}, 0, `POST /join `+encoded(api.JoinRequest{Cell: "spare", CSR: string(csr)})))
	last, err2 := auth.KeyPair([]byte(joined.Certificate), key)
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}

	renewal, _, err1 := auth.NewLateRenewal(last)
	if err1 != nil {
		t.Fatal(err1)
	}

	a.as(caller{a.c.Client, ""}, 0, `POST /cells/spare/late-renewal `+encoded(renewal))
	a.do(`DELETE /tokens/` + token.ID)
	a.do(`POST /cells/spare/revoke`)
}

// brains admits a brain that never starts, and removes it.
func (a *apiTour) brains() {
	token := decoded[api.NewJoinToken](a.t, a.do(`POST /tokens {"brain": true}`))
	a.as(caller{a.c.Client, token.Token}, 0, `POST /brains `+encoded(api.BrainJoinRequest{
		JoinRequest: api.JoinRequest{Cell: "brain-spare", Version: "test", CSR: newCSR(a.t, "brain-spare")},
		API:         "192.0.2.1:7443", Peer: "192.0.2.1:7444",
	}))
	a.do(`GET /brains`)
	a.do(`DELETE /brains/brain-spare`)
}

func newCSR(t *testing.T, cell string, names ...string) string {
	csr, _, err := auth.NewRequest(cell, names...)
	return string(must(csr, err)(t))
}

func (a *apiTour) volumes() {
	a.c.AddCell("b")
	a.c.WaitRunning("db.shop", 1)
	volume := "/volumes/" + findVolume(a.t, a.c, "db.shop/data/0").ID
	a.do(`PUT /backup-passphrase {"passphrase": "correct horse battery"}`)
	a.do(`POST /backup-passphrase/change {"passphrase": "correct horse battery staple"}`)
	a.do(`POST /backup-location {"start_over": true}`)
	backup := decoded[app.VolumeProgress](a.t, a.do(`POST `+volume+`/backup {"stop": false}`)).Backup
	a.do(`PUT ` + volume + `/backups {"cron": "@yearly"}`)
	a.do(`GET /volume-backups`)
	a.do(`POST /volume-backups {"project": "shop"}`)
	a.do(`PUT /backup-plans {"project": "shop", "plan": {"cron": "@yearly", "keep_daily": 7}}`)
	a.do(`POST /backup-checks {"project": "shop"}`)
	a.previewsAndDrills()
	a.do(`GET /backup-status`)
	a.as(a.admin, http.StatusConflict, `GET `+volume+`/failover`)
	a.do(`POST ` + volume + `/move {"cell": "b"}`)
	a.do(`POST /volume-backups/` + backup.Name + `/restore {"volume": "copy.shop", "cell": "b"}`)
	a.do(`PUT /volume-imports/imported.shop `+gzipped(a.t, "file", "text"), "Content-Type", "application/gzip")
	a.do(`DELETE /volumes/` + findVolume(a.t, a.c, "imported.shop").ID)
	replaced := findVolume(a.t, a.c, "copy.shop").ID
	a.do(`POST /volume-backups/` + backup.Name + `/restore {"volume": "copy.shop"}`)
	a.do(`POST /volumes/` + replaced + `/undo-restore {}`)
	a.do(`PATCH /volume-settings {"cluster": true, "set": {"keep_snapshots": 3}, "inherit": ["copies"]}`)
	a.do(`GET /volume-settings`)
	a.do(`GET /volumes`)
	volume = "/volumes/" + turnSnapshotsOn(a.t, a.c, "copy.shop").ID
	snapshot := volume + "/snapshots/" + decoded[app.SnapshotSet](a.t, a.do(`POST `+volume+`/snapshots {}`)).Name
	a.do(`POST ` + snapshot + `/rollback {}`)
	a.do(`POST ` + snapshot + `/clone {"volume": "clone.shop"}`)
	a.do(`DELETE ` + snapshot)
	a.do(`DELETE /volumes/` + findVolume(a.t, a.c, "clone.shop").ID)
	a.do(`DELETE /volumes/` + findVolume(a.t, a.c, "copy.shop").ID)
	a.do(`DELETE /volume-backups/` + backup.Name)
}

func (a *apiTour) settings() {
	feature := decoded[[]app.Feature](a.t, a.do(`GET /features`))[0]
	a.do(fmt.Sprintf(`PUT /features/%s {"enabled": %t}`, feature.Name, !feature.Enabled))
	a.do(fmt.Sprintf(`PUT /features/%s {"enabled": %t}`, feature.Name, feature.Enabled))
	a.do(`PATCH /projects/shop {"allow": ["ports"], "quota": {"memory_mb": 1024}, "add_domains": ["shop.example.com"]}`)
	a.do(`PUT /projects/lab/follow {"tags": "1.x", "window": "02:00-04:00", "interval": "1h", "notify": true}`)
	a.do(`PATCH /projects/lab/sleep {"after": "1h", "mode": "stop"}`)
	tag := decoded[app.ImageTag](a.t, a.do(`POST /images/pull {"project": "shop", "name": "cluster/test", "layers": true}`))
	a.do(`POST /images/tag {"project": "shop", "name": "web", "image": "cluster/test@` + tag.Digest + `"}`)
	a.do(`GET /images/tags?project=shop&image=web`)
	a.do(`POST /images/push {"project": "shop", "name": "cluster/test"}`)
	a.as(a.admin, http.StatusConflict, `POST /images/untag {"project": "shop", "name": "web"}`)
	must(pushFor(a.c, "cluster/unused", amd64))(a.t)
	a.do(`POST /images/untag {"project": "shop", "name": "cluster/unused"}`)
	a.do(`PUT /images/allowed {"patterns": ["cluster/**"]}`)
	a.do(`POST /images/prune {"unused": "0s", "own": true, "dry_run": true}`)
	a.do(`POST /projects/default/prune-images {"unused": "0s", "own": true, "dry_run": true}`)
	a.do(`PATCH /settings {"domain": "lattice.test"}`) // as it is, so the leader carries on
	a.do(`POST /gossip/rotate`)
	a.do(`POST /rebalance {"max_in_flight": 1}`)
	a.do(`DELETE /rebalance`)
	a.do(`PUT /cells/a/drain {}`)
	a.do(`GET /cells`)
	a.do(`DELETE /cells/a/drain`)
}

// strays restores a backup of the brain that doesn't know two running apps.
func (a *apiTour) strays() {
	backup := a.c.Backup()
	a.c.Create("kept", 1, app.Spec{})
	a.c.Create("dropped", 1, app.Spec{})
	a.c.Brain.Stop()
	a.c.Restore(backup)
	a.c.Brain.Start()
	a.c.Wait("there are strays", func() bool {
		strays, _ := a.c.Strays(a.t.Context())
		return len(strays) == 2
	})

	a.do(`GET /strays`)
	a.do(`POST /strays/adopt {"app": "kept"}`)
	a.do(`POST /strays/discard {}`)
}

func (a *apiTour) users() {
	a.do(`POST /users {"name": "ann", "role": "editor", "projects": ["shop"]}`)
	a.do(`PUT /users/ann {"rights": {"role": "viewer", "projects": null}}`)
	ann := caller{a.c.Client, decoded[api.NewUser](a.t, a.do(`PUT /users/ann {}`)).Token}
	link := decoded[api.LoginLink](a.t, a.as(ann, 0, `POST /session/link`))
	a.as(caller{Client: a.c.Client}, 0, `POST /session {"code": "`+link.Code+`"}`, "X-Lattice", "1")
	a.as(ann, 0, `DELETE /session`)
	a.as(ann, 403, `POST /apps/db.shop/stop`)
	a.as(ann, 404, `GET /apps/web`)
	a.do(`PUT /users/ann?dry_run=true {}`)
	a.do(`DELETE /users/ann?dry_run=true`)
	a.do(`DELETE /users/ann`)
	a.as(ann, 401, `GET /apps`)

	invitation := decoded[api.Invitation](a.t, a.do(`POST /invitations {"name": "bob"}`))
	accepted := a.as(caller{Client: a.c.Client}, 0, `POST /invitations/accept {"code": "`+invitation.Code+`"}`, "X-Lattice", "1")
	bob := caller{a.c.Client, decoded[api.NewUser](a.t, accepted).Token}
	a.as(bob, 0, `PUT /account {"password": "correct horse battery"}`)
	a.as(caller{Client: a.c.Client}, 0, `POST /session/token {"name": "bob", "password": "correct horse battery"}`, "X-Lattice", "1")
	token := decoded[api.NewNamedToken](a.t, a.as(bob, 0, `POST /named-tokens {"name": "ci", "projects": ["shop"], "ttl": "1h"}`))
	a.as(bob, 0, `GET /named-tokens`)
	a.as(bob, 0, `DELETE /named-tokens/`+token.ID)
}

func (a *apiTour) errors() {
	a.as(a.admin, 400, `POST /apps {"nmae": "web"}`)
	a.as(a.admin, 409, `POST /apps {"name": "db.shop", "image": "cluster/test"}`)
	a.as(a.admin, 409, `DELETE /secrets/password`)
	a.as(a.admin, 422, `PUT /apps/web/instances {"instances": -1}`)
	a.as(a.admin, 404, `POST /strays/adopt {"app": "none"}`)
	a.as(a.admin, 404, `GET /logs?app=none`)
	a.as(a.admin, 422, `GET /logs?lines=many`)
	a.as(a.admin, 404, `PUT /builds/none/source source`, "Content-Type", "application/gzip")
}

func (a *apiTour) useAlerts() {
	hook := newInbox(a.t)
	a.do(`POST /alert-receivers {"url": "` + hook.URL + `"}`)
	a.do(`POST /alert-receivers/webhook/test`)
	a.do(`POST /silences {"match": "web", "until": "` + time.Now().Add(time.Hour).Format(time.RFC3339) + `"}`)
	a.do(`GET /alerts`)
	a.do(`GET /alert-receivers`)
	a.do(`GET /silences`)
	a.do(`DELETE /silences/` + must(a.c.Silences(a.t.Context()))(a.t)[0].ID)
	a.do(`DELETE /alert-receivers/webhook`)
}

func (a *apiTour) cleanUp() {
	for path := range strings.FieldsSeq(`/apps/db.shop?volumes=true /tasks/job /schedules/yearly /log-drains/out /registries/registry.invalid
		/domains/example.com /ssh-keys/laptop`) {
		a.do("DELETE " + path)
	}
	a.do(`PUT /secrets/unused {"content": ""}`)
	a.do(`DELETE /secrets/unused`)
	a.do(`PUT /services/unused {"credentials": {"user": "ann"}}`)
	a.do(`DELETE /services/unused`)
}

func (a *apiTour) useDatabases() {
	c := addDatabasePrograms(a.t, a.c)
	a.do(`GET /service-templates`)
	a.do(`POST /services/pg {"template": "postgres", "image": "` + oldImage + `"}`)
	c.waitReady("pg")
	a.do(`PUT /apps/later/services/pg {}`)
	a.do(`DELETE /apps/later/services/pg`)
	a.do(`POST /apps/pg/import?undo=true `+gzipped(a.t, "dump", "rows"), "Content-Type", "application/gzip")
	a.do(`PUT /services/pg/recovery {"on": true, "max_mb": 100}`)
	c.Wait("pg has a window", func() bool { return c.waitReady("pg").Server.Recovery.Windows.Contains(time.Now()) })
	a.do(`POST /services/pg/restore {"at": "` + time.Now().Format(time.RFC3339Nano) + `"}`)
	a.do(`POST /services/pg/upgrade {"image": "18"}`)
	a.do(`GET /kept-data`)
	a.do(`POST /services/pg/rollback`)
	a.do(`POST /services/pg/password`)
	a.do(`DELETE /services/pg?data=true`)
}
