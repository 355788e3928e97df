package clustertest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/store"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A victim is the project zebra, with an object of every kind. Users of the project shop attack it.
type victim struct {
	*clustertest.Cluster
	t     *testing.T
	admin caller
	owner caller   // an editor of zebra
	names []string // all that identifies an object of zebra, such as names, IDs and digests
}

// notOfAProject lists the fields of app.StoreState and the API's lists that have nothing that belongs to a project.
// All others must have an object of zebra, so a new kind fails the test until newVictim creates one.
var notOfAProject = []string{
	"Drains", "Features", "Network", "Damaged", "VolumeSettings", "/volume-settings", "/service-templates", "/app-form",
	"/ping", "/info", "/doctor", "/support", "/debug-logs", "/cells", "/rebalance", "/strays", "/session", "/history", "/registries",
	"/debug/pprof/:profile",
	"/images/allowed", "/domains", "/features", "/tokens", "/store", "/openapi.yaml", "/brains", "/settings", "/catalogs", "/templates",
	"Writers", // they only exist while an instance stops, and no path shows or changes them
}

// must returns v, and stops the test if there is an error.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func newVictim(t *testing.T) *victim {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a", "--allow-path", "/srv")
	v := &victim{Cluster: c, t: t, admin: caller{c.Client, c.Ready.Token}, owner: addUser(t, c, "editor", "zebra")}
	const image = "cluster/zebra/web"
	must(0, c.PushImage(image, v.owner.token))(t)
	must(c.ChangeProject(ctx, "zebra", api.ProjectChange{Allow: []app.Permission{app.PermissionPorts}}))(t)
	must(c.ChangeVariables(ctx, "zebra", app.VariablesChange{Set: map[string]string{"PASSWORD": "hush"}, NoDeploy: true}))(t)
	must(c.SetSecret(ctx, "password.zebra", []byte("hush"), false))(t)
	must(c.SetService(ctx, "db.zebra", app.ServiceSpec{Credentials: map[string]json.RawMessage{"password": []byte(`"hush"`)}}))(t)
	must(c.PutLogDrain(ctx, app.LogDrain{Name: "vendor.zebra", LogReceiver: app.LogReceiver{URL: "https://logs.invalid/hush"}}, false))(t)
	must(v.owner.AddSSHKey(ctx, api.SSHKeyRequest{Name: "laptop-zebra", Key: sshKey}))(t)
	files := uploadAs(t, c, v.owner.token, "hush")
	spec := app.Spec{Image: image, Env: map[string]string{"GREETING": "hush"}, Secrets: []app.SecretFile{{Secret: "password"}}}
	web := app.App{Name: "web.zebra", Spec: spec, Scale: app.Scale{Instances: 1}}
	web.Volumes = []app.Volume{{Source: "data", Path: "/data"}, {Source: "files", Path: "/files", Shared: true}}
	web.ConfigFiles = []app.ConfigFile{{Path: "/etc/web.conf", Digest: files}}
	web.Services = []app.ServiceBinding{{Service: "db"}}
	web.Networks = []string{"zebra_back"}
	web.Aliases = []string{"alias-zebra"}
	web = must(v.owner.CreateApp(ctx, web))(t)
	must(0, v.owner.TagImage(ctx, api.TagRequest{TagName: api.TagName{Project: "zebra", Name: "zebra-tool"}, Image: web.PinnedImage()}))(t)
	spec.Command = []string{"exit", "0"}
	must(v.owner.CreateTask(ctx, app.Task{Name: "job.zebra", App: app.App{Spec: spec}}))(t)
	export := spec
	export.Volumes = []app.Volume{{Source: "/srv/zebra", Path: "/out"}}
	must(c.CreateTask(ctx, app.Task{Name: "export.zebra", App: app.App{Spec: export}}))(t)
	spec.Command = []string{"exit", "1"}
	c.Wait("a yearly schedule is about to run", func() bool {
		soon := time.Now().UTC().Add(2 * time.Second).Format("5 4 15 2 1 *")
		yearly := must(v.owner.CreateSchedule(ctx, app.Schedule{Name: "yearly.zebra", Cron: soon, Task: app.Task{App: app.App{Spec: spec}}}))(t)
		missed := time.Until(yearly.NextAt) > time.Hour
		if missed {
			must(0, v.owner.RemoveSchedule(ctx, yearly.Name))(t)
		}
		return !missed
	})
	c.Wait("its failure is a problem", func() bool { return len(must(c.Problems(ctx))(t)) > 0 })
	build := must(v.owner.CreateBuild(ctx, app.BuildRequest{
		Build: app.Build{Image: "cluster/zebra/built", Builder: image}, Project: "zebra",
	}))(t)
	must(v.owner.CancelTask(ctx, build.Name))(t)
	c.WaitRunning("web.zebra", 1)
	c.Wait("the tasks have ended", func() bool {
		return !slices.ContainsFunc(must(c.Tasks(ctx))(t), func(x app.Task) bool { return x.State != app.Completed })
	})
	c.Get(web.DefaultHost(0), "/print/hush")
	c.Wait("its line is in the log", func() bool { return hasLine(t, c, "web.zebra", "hush") })

	v.names = []string{
		"web.zebra", "job.zebra", "yearly.zebra", "password.zebra", "db.zebra", "vendor.zebra", "laptop-zebra", "zebra", "zebra_back",
		image, image + "@" + web.Digest, web.DefaultHost(0), web.DefaultHost(0) + ".lattice.test", build.Name, files,
	}
	deploy := must(v.owner.StartDeploy(ctx, app.DeployRequest{Project: "zebra", Files: map[string]string{"compose.yaml": "hush: 1"}}))(t)
	v.names = append(v.names, must(v.owner.FollowRelease(ctx, deploy.ID, func(string) {}))(t).ID)
	for _, volume := range must(c.Volumes(ctx))(t) {
		backup := must(c.BackUpVolume(ctx, volume.ID, api.VolumeBackupRequest{OrArchive: true}, func(app.VolumeProgress) {}))(t)
		v.names = append(v.names, volume.ID, volume.VolumeKey.String(), backup.Name)
	}
	old := app.App{Name: "old.zebra", Spec: app.Spec{Image: image}, Scale: app.Scale{Instances: 1}}
	old.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	must(v.owner.CreateApp(ctx, old))(t)
	c.WaitRunning(old.Name, 1)
	must(0, v.owner.RemoveApp(ctx, old.Name, false))(t) // its volume is kept

	copied := must(v.owner.CreateFork(ctx, "zebra", app.ForkRequest{Name: "copy", Source: app.ForkSource{Empty: true}}))(t)
	v.names = append(v.names, must(v.owner.AwaitFork(ctx, copied.Name, func(string) {}))(t).Name)

	ci := must(v.owner.AddNamedToken(ctx, api.NamedTokenRequest{Name: "ci"}))(t)
	v.names = append(v.names, ci.ID)
	must(v.owner.AddSilence(ctx, app.Silence{Until: time.Now().Add(time.Hour)}))(t)
	v.names = append(v.names, must(v.owner.AddAlertReceiver(ctx, app.AlertReceiver{URL: "https://alerts.invalid/hush"}))(t).Name)
	c.Wait("its schedule has an alert", func() bool { return len(must(v.owner.Alerts(ctx))(t)) > 0 })
	v.addRepository()
	c.SetPassphrase()
	must(0, c.PlanBackups(ctx, app.BackupScope{Project: "zebra"}, app.VolumeBackupPlan{Cron: "@every 1000h"}))(t)
	return v
}

// send sends a request, and returns the status and the body. Of a stream, it returns the beginning.
func (x caller) send(t *testing.T, c *clustertest.Cluster, method, path, body string, header ...string) (int, string) {
	t.Helper()
	if strings.HasSuffix(path, "/live") {
		return http.StatusOK, x.read(t, c, path)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	req := must(http.NewRequestWithContext(ctx, method, c.Ready.API+path, strings.NewReader(body)))(t)
	req.Header.Set("Authorization", "Bearer "+x.token)
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	resp := must(x.Transport().RoundTrip(req))(t)
	defer resp.Body.Close()
	return resp.StatusCode, string(must(io.ReadAll(resp.Body))(t))
}

// copyOfStore returns the brain's store as it is now. The caller closes it.
func (v *victim) copyOfStore() *store.Store {
	dir := v.t.TempDir()
	var copied bytes.Buffer
	must(0, v.Snapshot(v.t.Context(), &copied))(v.t)
	must(0, os.WriteFile(filepath.Join(dir, "brain.db"), copied.Bytes(), 0o600))(v.t)
	must(0, os.Symlink(filepath.Join(v.Brain.DataDir, "brain", store.KeyFile), filepath.Join(dir, store.KeyFile)))(v.t)
	return must(store.Open(filepath.Join(dir, "brain.db")))(v.t)
}

// stored returns the content of the brain's store.
func (v *victim) stored() app.StoreState {
	s := v.copyOfStore()
	defer s.Close()

	// The kept data of deleted volumes has tests of its own.
	state := must(s.Load())(v.t)
	state.Volumes = slices.DeleteFunc(state.Volumes, app.StoredVolume.IsDeleted)
	return state
}

// state returns all that zebra has, one object in each string. It leaves out what changes by itself.
func (v *victim) state() (objects []string) {
	ctx := v.t.Context()
	st := v.stored()
	for i := range st.Apps {
		st.Apps[i].Unproven = false
	}

	for i := range st.Volumes {
		st.Volumes[i] = app.StoredVolume{
			ID: st.Volumes[i].ID, VolumeKey: st.Volumes[i].VolumeKey, Cell: st.Volumes[i].Cell, Backups: st.Volumes[i].Backups,
		}
	}

	lists := []any{must(v.VolumeBackups(ctx))(v.t), must(v.BackupStatus(ctx))(v.t), must(v.SSHKeys(ctx))(v.t), must(v.Users(ctx))(v.t)}
	lists = append(lists, must(v.NamedTokens(ctx))(v.t))
	for _, field := range reflect.ValueOf(st).Fields() {
		lists = append(lists, field.Interface())
	}

	for _, list := range lists {
		var all []json.RawMessage
		_ = json.Unmarshal(must(json.Marshal(list))(v.t), &all) // the network isn't a list
		for _, object := range all {
			if text := string(object); strings.Contains(text, "zebra") && !strings.Contains(text, "shop") {
				objects = append(objects, text)
			}
		}
	}

	_, body := v.Get("web-zebra", "/")
	return append(objects, body, v.Status("web.zebra").Instances[0].GUID)
}

// nobodys returns a name like one of the victim's, of something that doesn't exist.
func nobodys(name string) string {
	if strings.Contains(name, "zebra") {
		return strings.ReplaceAll(name, "zebra", "okapi")
	}
	return name[:len(name)-8] + "00000000"
}

// expectNoLeak calls try with each of the victim's names. The answer must be the same as for a name that doesn't exist.
func (v *victim) expectNoLeak(what string, try func(name string) (int, string)) {
	v.t.Helper()
	for _, name := range v.names {
		answer := func(name string) string {
			status, text := try(name)
			same := strings.NewReplacer(strings.ToLower(name), "NAME", "okapi", "zebra")
			return fmt.Sprint(status, " ", varying.ReplaceAllString(same.Replace(strings.ToLower(text)), "…"))
		}
		got, want := answer(name), answer(nobodys(name))
		if got != want || strings.Contains(got, "hush") {
			v.t.Errorf("%s with %s:\n got %.600s\nwant %.600s, as with %s", what, name, got, want, nobodys(name))
		}
	}
}

// varying matches what differs between two answers anyway: times, IDs and codes.
var varying = regexp.MustCompile(`\d{4}-\d\d-\d\dt[\d:.]+z|[0-9a-f]{8}[0-9a-f-]{20,}|#\S+"`)

// TestProjectsAreIsolated creates every kind of object in one project, and tries every path and name from another.
func TestProjectsAreIsolated(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	v := newVictim(t)
	editor := addUser(t, v.Cluster, "editor", "shop")
	viewer := addUser(t, v.Cluster, "viewer", "shop")
	must(0, v.PushImage("cluster/shop/web", editor.token))(t)
	must(editor.CreateApp(t.Context(), app.App{Name: "web.shop", Spec: app.Spec{Image: "cluster/shop/web"}}))(t)
	before := v.state()

	v.checkEveryKindExists()
	v.attackAPI(editor, "shop-editor")
	v.attackAPI(viewer, "shop-viewer")
	v.attackFields(editor)
	v.attackRegistry(editor)
	v.attackRegistry(viewer)

	if after := v.state(); !slices.Equal(before, after) {
		for _, object := range before {
			if !slices.Contains(after, object) {
				t.Errorf("this has changed or is gone: %s", object)
			}
		}
		t.Errorf("zebra had %d objects, and now has:\n%s", len(before), strings.Join(after, "\n"))
	}
}

func (v *victim) checkEveryKindExists() {
	found := map[string]string{}
	for field, value := range reflect.ValueOf(v.stored()).Fields() {
		found[field.Name] = fmt.Sprintf("%+v", value)
	}

	for _, op := range api.Operations() {
		path := op.Route()
		if list, ok := strings.CutPrefix(path, "GET /api/v1"); ok && !strings.Contains(list, ":") && !slices.Contains(notOfAProject, list) {
			found[list] = v.admin.read(v.t, v.Cluster, "/api/v1"+list)
		}
	}

	found["/images/tags"] = fmt.Sprint(must(v.owner.ImageTags(v.t.Context(), "zebra"))(v.t)) // it lists one project
	for kind, text := range found {
		if !strings.Contains(text, "zebra") && !slices.Contains(notOfAProject, kind) {
			v.t.Errorf("%s has nothing of zebra: create such an object in newVictim, or add it to notOfAProject", kind)
		}
	}
}

var pathParameter = regexp.MustCompile(`:\w+`)

// attackAPI puts each name into each parameter and body of each path that the role may use.
func (v *victim) attackAPI(who caller, role string) {
	for pattern, roles := range allowed() { // TestRightsOnEveryPath shows that it has all paths
		method, path, _ := strings.Cut(pattern, " ")
		if !slices.Contains(roles, role) {
			continue
		}

		body, known := validBodies[method+" "+strings.TrimPrefix(path, "/api/v1")]
		if !known && method != http.MethodGet {
			v.t.Errorf("%s has no entry in validBodies", pattern)
		}

		send := func(path, name string) (int, string) {
			path = pathParameter.ReplaceAllString(path, "web.shop")
			return who.send(v.t, v.Cluster, method, path, strings.ReplaceAll(body, "NAME", name))
		}

		parameters := pathParameter.FindAllString(path, -1)
		for _, parameter := range parameters {
			v.expectNoLeak(pattern+" as "+role, func(name string) (int, string) {
				return send(strings.Replace(path, parameter, url.QueryEscape(name), 1), name)
			})
		}

		switch {
		case len(parameters) > 0:
		case method == http.MethodGet:
			v.attackList(who, path)
		case strings.Contains(body, "NAME"):
			v.expectNoLeak(pattern+" as "+role, func(name string) (int, string) { return send(path, name) })
		}
	}
}

// attackList reads a list, also with each name in each filter.
func (v *victim) attackList(who caller, path string) {
	queries := []string{"", "?project=*&lines=-1"}
	for _, name := range v.names {
		for _, filter := range []string{"app", "task", "project"} {
			queries = append(queries, "?lines=-1&"+filter+"="+name)
		}
	}

	if strings.HasSuffix(path, "/live") {
		queries = queries[:1]
	}

	for _, query := range queries {
		status, text := who.send(v.t, v.Cluster, http.MethodGet, path+query, "")
		for line := range strings.Lines(text) {
			if status >= 400 || strings.Contains(line, `"actor":"shop-`) { // it repeats what the attacker has sent
				continue
			}
			if strings.Contains(line, "hush") || slices.ContainsFunc(v.names, func(name string) bool { return strings.Contains(line, name) }) {
				v.t.Errorf("GET %s%s shows another project: %.600s", path, query, line)
				return
			}
		}
	}
}

// attackFields puts each name into each text field of an app, including fields that don't exist yet.
func (v *victim) attackFields(who caller) {
	base := app.App{Name: "probe.shop", Spec: app.Spec{Image: "cluster/shop/web"}}
	elements := map[reflect.Type]any{ // valid elements of lists, so that only the name can be wrong
		reflect.TypeFor[app.Volume]():     app.Volume{Source: "data", Path: "/data", Shared: true},
		reflect.TypeFor[app.ConfigFile](): app.ConfigFile{Path: "/file"},
		reflect.TypeFor[app.SecretFile](): app.SecretFile{Secret: "password"},
		reflect.TypeFor[app.Route]():      app.Route{Host: "probe-shop"},
	}

	var walk func(path string, field reflect.Value, store func())
	walk = func(path string, field reflect.Value, store func()) {
		old := reflect.New(field.Type()).Elem()
		old.Set(field)
		defer field.Set(old)

		switch field.Kind() {
		case reflect.String:
			v.expectNoLeak("the field "+path, func(name string) (int, string) {
				field.SetString(name)
				store()
				status, text := who.send(v.t, v.Cluster, http.MethodPost, "/api/v1/apps?dry_run=true", string(must(json.Marshal(base))(v.t)))
				if strings.HasSuffix(path, "Routes.Host") && status >= 400 { // the router tells anybody which hosts exist
					return 0, "refused"
				}
				return status, text
			})
		case reflect.Pointer:
			field.Set(reflect.New(field.Type().Elem()))
			walk(path, field.Elem(), store)
		case reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
			if valid, ok := elements[field.Type().Elem()]; ok {
				field.Index(0).Set(reflect.ValueOf(valid))
			}
			walk(path, field.Index(0), store)
		case reflect.Map:
			key := reflect.New(field.Type().Key()).Elem()
			value := reflect.New(field.Type().Elem()).Elem()
			put := func() {
				field.Set(reflect.MakeMap(field.Type()))
				field.SetMapIndex(key, value)
				store()
			}
			walk(path+" key", key, put)
		case reflect.Struct:
			for f, value := range field.Fields() {
				if f.IsExported() && f.Type != reflect.TypeFor[app.AppStatus]() { // the brain ignores it
					walk(path+"."+f.Name, value, store)
				}
			}
		}
	}
	walk("App", reflect.ValueOf(&base).Elem(), func() {})
}
