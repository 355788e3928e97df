package e2e

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	cfclient "github.com/cloudfoundry/go-cfclient/v3/client"
	cfconfig "github.com/cloudfoundry/go-cfclient/v3/config"
	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/test/tier"
)

// TestCloudFoundryPush pushes files and then a droplet to an app with a service, whose password must
// not reach a disk.
func TestCloudFoundryPush(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "one")
	ctx := t.Context()
	h := l.host("one")
	h.up("--cf-run-image", "cluster/run:1")
	h.bring("run:1", boxImage(t))

	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	const patience = 5 * time.Minute
	via := &http.Client{Transport: &http.Transport{DialContext: h.dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{}}}
	cfg, err := cfconfig.New("https://127.0.0.1:7443", cfconfig.UserPassword("admin", h.token()),
		cfconfig.HttpClient(via), cfconfig.SkipTLSValidation(), cfconfig.RequestTimeout(patience))
	check(err)
	cf, err := cfclient.New(cfg)
	check(err)

	password := "hush-" + rand.Text()
	if out, code := h.withInput(`{"password":"`+password+`"}`, "service", "create", "db", "--credentials", "-"); code != 0 {
		t.Fatal(out)
	}

	space, err := cf.Spaces.Single(ctx, nil)
	check(err)
	_, err = cf.Manifests.ApplyManifest(ctx, space.GUID,
		"applications: [{name: web, memory: 64M, disk_quota: 64M, health-check-type: process, "+
			"buildpacks: [binary_buildpack], services: [db], default-route: true, user: vcap}]")
	check(err)
	web, err := cf.Applications.Single(ctx, nil)
	check(err)

	run := func(droplet, want string) {
		t.Helper()
		_, err := cf.Droplets.SetCurrentAssociationForApp(ctx, web.GUID, droplet)
		check(err)
		_, err = cf.Applications.Restart(ctx, web.GUID)
		check(err)

		eventually(t, patience, "the app and a command in it have the password", func() string {
			_, out, errs := h.lattice("exec", "web", "--", "sh", "-c", `cat /dev/shm/seen; echo "$VCAP_SERVICES"`)
			if !strings.HasPrefix(out, want) || strings.Count(out, password) != 2 {
				return "got " + out + errs
			}
			return ""
		})
	}

	script := &fstest.MapFile{Mode: 0o755, Data: []byte("#!/bin/sh\n" +
		"touch /home/vcap/app/new $TMPDIR/new && echo \"$1 $(busybox whoami) $VCAP_SERVICES\" > /dev/shm/seen\nexec sleep 1d\n")}
	poll := cfclient.NewPollingOptions()
	poll.Timeout = patience

	var bits bytes.Buffer
	z := zip.NewWriter(&bits)
	check(errors.Join(z.AddFS(fstest.MapFS{
		"run": script, "Procfile": {Data: []byte("web: ./run files\n")}, "Staticfile.auth": {Data: []byte("ann:{PLAIN}marker\n")},
	}), z.Close()))
	p, err := cf.Packages.Create(ctx, resource.NewPackageCreate(web.GUID))
	check(err)
	_, err = cf.Packages.Upload(ctx, p.GUID, &bits)
	check(err)
	b, err := cf.Builds.Create(ctx, resource.NewBuildCreate(p.GUID))
	check(err)
	check(cf.Builds.PollStaged(ctx, b.GUID, poll))
	b, err = cf.Builds.Get(ctx, b.GUID)
	check(err)
	run(b.Droplet.GUID, "files vcap")
	asksForPassword := func() bool {
		status, _, _ := h.get("web.lattice.localhost", "/")
		return status == http.StatusUnauthorized
	}

	if files := h.ltc("exec", "web", "--", "busybox", "ls"); !asksForPassword() || strings.Contains(files, "Staticfile.auth") {
		t.Errorf("with a Staticfile.auth, the router asks for a password: %v, and the app has the files %s", asksForPassword(), files)
	}

	gz := gzip.NewWriter(&bits)
	w := tar.NewWriter(gz)
	check(errors.Join(w.AddFS(fstest.MapFS{
		"app":     {Mode: fs.ModeDir | 0o755},
		"app/run": script, "app/.profile.d/a.sh": {Mode: 0o644, Data: []byte("export FROM=droplet\n")},
		"staging_info.yml": {Mode: 0o644, Data: []byte("start_command: ./run $FROM")},
	}), w.Close(), gz.Close()))
	d, err := cf.Droplets.Create(ctx, resource.NewDropletCreate(web.GUID))
	check(err)
	job, _, err := cf.Droplets.Upload(ctx, d.GUID, &bits)
	check(err)
	check(cf.Jobs.PollComplete(ctx, job, poll))
	run(d.GUID, "droplet vcap")
	eventually(t, patience, "a droplet without the file has no password", func() string { return either(!asksForPassword(), "it has one") })

	for _, where := range l.placesOf(password) {
		if strings.HasPrefix(where, l.dir) { // and not in the memory of the app
			t.Errorf("the password is in %s", where)
		}
	}
}
