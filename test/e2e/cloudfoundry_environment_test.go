package e2e

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	cfclient "github.com/cloudfoundry/go-cfclient/v3/client"
	cfconfig "github.com/cloudfoundry/go-cfclient/v3/config"
	"github.com/cloudfoundry/go-cfclient/v3/resource"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"lattice/test/tier"
)

// vcapBuildScript is a buildpack that adds a variable, a profile script, and a process that needs no shell.
const vcapBuildScript = `#!/bin/sh
cd "$CNB_PLATFORM_DIR/env"
echo "staging: $(id -u) $(cat LANG) $(cat CF_INSTANCE_PORTS) $(tr -d '"' < VCAP_SERVICES | busybox grep -o name:db | head -1)"
cd "$CNB_LAYERS_DIR"
mkdir -p tool/env.launch tool/profile.d
printf layer > tool/env.launch/STEPS.append
echo 'export STEPS+=,buildpack' > tool/profile.d/tool.sh
printf '[types]\nlaunch = true\n' > tool.toml
printf '[[processes]]\ntype = "web"\ncommand = ["/workspace/report", "web"]\ndefault = true\n' > launch.toml
`

// vcapReport writes wherever an app may, and prints what it has found. Tasks end then.
const vcapReport = `#!/bin/bash
set -e
echo more >> /home/vcap/app/app.sh; mkdir new; touch sub/new "$TMPDIR/new"
echo "$1: $STEPS $(busybox whoami) $(pwd -P) $HOME $LANG ${CF_INSTANCE_INDEX-none} ${DATABASE_URL/hush-*@/@}"
[[ $1 == task ]] && exit
trap 'echo "$1 got TERM"; exit' TERM
sleep 1d & wait
`

// TestCloudFoundryEnvironment pushes through the real lifecycle, with a builder whose users differ as Paketo's do.
func TestCloudFoundryEnvironment(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	l := newLab(t, "one")
	ctx := t.Context()
	h := l.host("one")
	h.up("--cf-builder", "cluster/packs:1")

	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	box := boxImage(t)
	run, err := mutate.Config(withFiles(t, box, nil, bashFiles(t)...), v1.Config{User: "1002:1000", Env: []string{"PATH=/bin"}})
	check(err)
	h.bring("run:1", run)
	builder := append(builderFiles(t, vcapBuildScript), imageFile{name: "etc/passwd", text: "cnb:x:1001:1000::/tmp:/bin/sh\n", mode: 0o644})
	h.bring("packs:1", withFiles(t, box, []string{"CNB_USER_ID=1001", "CNB_GROUP_ID=1000"}, builder...))
	password := "hush-" + rand.Text()
	credentials := `{"uri":"postgresql://shop:` + password + `@db/shop"}`
	if out, code := h.withInput(credentials, "service", "create", "db", "--credentials", "-"); code != 0 {
		t.Fatal(out)
	}

	const patience = 5 * time.Minute
	via := &http.Client{Transport: &http.Transport{DialContext: h.dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{}}}
	cfg, err := cfconfig.New("https://127.0.0.1:7443", cfconfig.UserPassword("admin", h.token()),
		cfconfig.HttpClient(via), cfconfig.SkipTLSValidation(), cfconfig.RequestTimeout(patience))
	check(err)
	cf, err := cfclient.New(cfg)
	check(err)
	space, err := cf.Spaces.Single(ctx, nil)
	check(err)
	_, err = cf.Manifests.ApplyManifest(ctx, space.GUID, `applications: [{name: shop, services: [db], processes: [
		{type: web, memory: 64M, disk_quota: 64M, health-check-type: process}, {type: worker, memory: 64M, disk_quota: 64M, instances: 1}]}]`)
	check(err)
	shop, err := cf.Applications.Single(ctx, nil)
	check(err)

	var bits bytes.Buffer
	z := zip.NewWriter(&bits)
	check(errors.Join(z.AddFS(fstest.MapFS{
		"report": {Mode: 0o755, Data: []byte(vcapReport)}, "app.sh": {Mode: 0o644}, "sub/old": {Mode: 0o644},
		"Procfile":        {Mode: 0o644, Data: []byte("worker: [[ $BASH ]] && ./report worker\n")},
		".profile.d/a.sh": {Mode: 0o644, Data: []byte("STEPS+=,profile.d")},
		".profile":        {Mode: 0o644, Data: []byte("STEPS+=,profile")},
	}), z.Close()))

	p, err := cf.Packages.Create(ctx, resource.NewPackageCreate(shop.GUID))
	check(err)
	_, err = cf.Packages.Upload(ctx, p.GUID, &bits)
	check(err)
	b, err := cf.Builds.Create(ctx, resource.NewBuildCreate(p.GUID))
	check(err)
	poll := cfclient.NewPollingOptions()
	poll.Timeout = patience
	check(cf.Builds.PollStaged(ctx, b.GUID, poll))
	b, err = cf.Builds.Get(ctx, b.GUID)
	check(err)
	_, err = cf.Droplets.SetCurrentAssociationForApp(ctx, shop.GUID, b.Droplet.GUID)
	check(err)
	_, err = cf.Applications.Start(ctx, shop.GUID)
	check(err)
	_, err = cf.Tasks.Create(ctx, shop.GUID, resource.NewTaskCreateWithCommand("[[ $BASH ]] && ./report task"))
	check(err)

	awaitLines := func(lines ...string) {
		t.Helper()
		eventually(t, patience, "the log has "+strings.Join(lines, "\n"), func() string {
			log := recentLog(t, cf, shop.GUID)
			for _, line := range lines {
				if !strings.Contains(log, line+"\n") {
					return "got\n" + log
				}
			}
			return ""
		})
	}

	const same = ": layer,buildpack,profile.d,profile vcap /home/vcap/app /home/vcap/app en_US.UTF-8 "
	const database = " postgres://shop:@db/shop"
	awaitLines("staging: 1001 en_US.UTF-8 [] name:db", "web"+same+"0"+database, "worker"+same+"0"+database, "task"+same+"none"+database)
	if out := h.ltc("exec", "shop", "--", "sh", "-c", "busybox pwd -P; cat /workspace/app.sh"); out != "/home/vcap/app\nmore\n" {
		t.Errorf("a command in the app: got %q", out)
	}

	for _, where := range l.placesOf(password) {
		if strings.HasPrefix(where, l.dir) { // and not in the memory of the app
			t.Errorf("the password is in %s", where)
		}
	}

	_, err = cf.Applications.Stop(ctx, shop.GUID)
	check(err)
	awaitLines("web got TERM", "worker got TERM")
}

// bashFiles returns this machine's bash with its libraries.
func bashFiles(t *testing.T) (files []imageFile) {
	t.Helper()
	libraries, err := exec.Command("ldd", "/bin/bash").Output()
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), "/bin/bash") {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, imageFile{name: filepath.Clean(path)[1:], text: string(data), mode: 0o755})
	}
	return files
}

// recentLog returns what `cf logs --recent` shows of an app, or the error.
func recentLog(t *testing.T, cf *cfclient.Client, guid string) string {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, cf.ApiURL("/api/v1/read/"+guid+"?limit=1000&descending=true"), nil)
	if err != nil {
		return err.Error()
	}

	resp, err := cf.ExecuteAuthRequest(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()

	var answer struct {
		Envelopes struct {
			Batch []struct{ Log struct{ Payload []byte } }
		}
	}
	text := errString(json.NewDecoder(resp.Body).Decode(&answer))
	for _, e := range answer.Envelopes.Batch {
		text += string(e.Log.Payload) + "\n"
	}
	return text
}
