package cloudfoundry_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/cloudfoundry/go-cfclient/v3/resource"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A stagingPlatform has a builder that keeps what it gets, and answers with the image that runs /getenv.
type stagingPlatform struct {
	platform
	received *sync.Map // receivedBuild, by the name of the image
}

type receivedBuild struct {
	app.Build
	files map[string]string // content or target, by path
}

func newStagingPlatform(t *testing.T) stagingPlatform {
	p := stagingPlatform{newPlatform(t, "--cf-builder", clustertest.Image, "--cf-run-image", clustertest.Image), new(sync.Map)}
	hub := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0)))) // this cluster has no bundled images
	t.Cleanup(hub.Close)

	check(t, remote.Write(try(name.ParseReference(hub.Listener.Addr().String()+"/"+app.BuildImage)).or(t),
		try(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux"})).or(t)))
	check(t, p.PutRegistry(t.Context(), app.Registry{Host: "docker.io", Mirror: hub.URL}, false))
	build := func(proc *clustertest.Process) int {
		b, err := proc.ReceiveBuild()
		got := receivedBuild{b.Build, map[string]string{}}
		if gz, err := gzip.NewReader(bytes.NewReader(proc.Source)); err == nil {
			files := tar.NewReader(gz)
			for h, err := files.Next(); err == nil; h, err = files.Next() {
				data, _ := io.ReadAll(files) // the test compares it
				got.files[h.Name] = string(data) + h.Linkname
			}
		}

		p.received.Store(b.Image, got)
		made := app.BuildResult{Image: b.Image, Error: got.files["fail"]}
		if err == nil && made.Error == "" {
			made.Digest, err = p.pushBuilt(b.Image)
		}
		if err != nil {
			made.Error = err.Error()
		}

		result, _ := json.Marshal(made) // it has only strings
		proc.WriteFile(app.BuildResultFile, result)
		return min(1, len(made.Error))
	}

	p.Program(app.HelperProgram, build)
	p.Program(app.BuildProgram, build)
	return p
}

func (p stagingPlatform) pushBuilt(image string) (digest string, err error) {
	if err := p.PushImage(image, p.Ready.Token); err != nil {
		return "", err
	}

	all, err := p.Images(p.t.Context())
	for _, i := range all {
		if i.Name == image {
			digest = i.Digest
		}
	}
	return digest, err
}

func (p stagingPlatform) newApp(name, more string) string {
	p.t.Helper()
	manifest := "applications: [{name: " + name + ", memory: 32M, disk_quota: 32M, " + more + "}]"
	try(p.cf.Manifests.ApplyManifest(p.t.Context(), p.space, manifest)).or(p.t)
	apps := try(p.cf.Applications.ListAll(p.t.Context(), nil)).or(p.t)
	return apps[slices.IndexFunc(apps, func(a *resource.App) bool { return a.Name == name })].GUID
}

// upload returns a new package with files, in which a content that begins with -> is a link.
func (p stagingPlatform) upload(guid string, files map[string]string) string {
	p.t.Helper()
	var bits bytes.Buffer
	z := zip.NewWriter(&bits)
	for name, content := range files {
		h := &zip.FileHeader{Name: name}
		content, link := strings.CutPrefix(content, "->")
		if link {
			h.SetMode(fs.ModeSymlink | 0o777)
		}
		try(io.WriteString(try(z.CreateHeader(h)).or(p.t), content)).or(p.t)
	}

	check(p.t, z.Close())
	made := try(p.cf.Packages.Create(p.t.Context(), resource.NewPackageCreate(guid))).or(p.t)
	return try(p.cf.Packages.Upload(p.t.Context(), made.GUID, &bits)).or(p.t).GUID
}

// onPurpose, in a file named fail, is the only reason for which a build may fail.
const onPurpose = "it is broken"

// stage builds a package, and returns the build when it has ended, with the warnings of its start.
func (p stagingPlatform) stage(pack string) (b *resource.Build, warnings string) {
	p.t.Helper()
	resp, text := p.do(p.Ready.Token, "POST /v3/builds", fmt.Sprintf(`{"package":{"guid":%q}}`, pack))
	if resp.StatusCode != http.StatusCreated || json.Unmarshal([]byte(text), &b) != nil {
		p.t.Fatalf("got %d %s", resp.StatusCode, text)
	}

	p.Wait("the build has ended", func() bool {
		b = try(p.cf.Builds.Get(p.t.Context(), b.GUID)).or(p.t)
		return b.State != resource.BuildStateStaging
	})
	if b.Error != nil && !strings.Contains(*b.Error, onPurpose) {
		p.t.Fatal(*b.Error)
	}
	return b, try(url.QueryUnescape(resp.Header.Get("X-Cf-Warnings"))).or(p.t)
}

func (p stagingPlatform) receivedFor(name string) receivedBuild {
	got, _ := p.received.Load("cluster/default/" + name)
	b, _ := got.(receivedBuild)
	return b
}

// answers expects a status, and a text in the answer to an admin.
func (p stagingPlatform) answers(request, body string, status int, part string) {
	p.t.Helper()
	if got, text := p.send(p.Ready.Token, request, body); got != status || !strings.Contains(text, part) {
		p.t.Errorf("%s: got %d %s, want %d with %s", request, got, text, status, part)
	}
}

func TestStaging(t *testing.T) {
	tier.Integration(t)
	p := newStagingPlatform(t)
	for _, step := range []func(stagingPlatform){
		stagingTranslatesSettings, stagingRefusals, stagingPackages, stagingDroplets, stagingDropletFiles, stagingRights,
	} {
		step(p)
	}
}

func stagingTranslatesSettings(p stagingPlatform) {
	t := p.t
	ctx := p.t.Context()
	resp, _ := p.do(p.Ready.Token, "POST /v3/spaces/"+p.space+"/actions/apply_manifest", "applications: [{name: java, buildpacks: "+
		"[nodejs_buildpack, 'https://ann:hush@github.com/cloudfoundry/java-buildpack#v4'], env: {JBP_CONFIG_X: 'a: b'}}]")
	if got := resp.Header.Get("X-Cf-Warnings"); !strings.Contains(got, "v4+is+ignored") || !strings.Contains(got, "JBP_CONFIG_X") {
		t.Errorf("got the warnings %q", got)
	}

	guid := p.newApp("java", "instances: 0, env: {JBP_CONFIG_OPEN_JDK_JRE: 'jre: {version: 17.+}', JBP_CONFIG_JAVA_OPTS: 'java_opts: -Xss1m'}")
	p.answers("GET /v3/apps/"+guid, "", 200, "https://github.com/cloudfoundry/java-buildpack#v4")
	b, warnings := p.stage(p.upload(guid, map[string]string{
		"apt.yml": "packages: [jq]", "lib/": "", "link": "->lib", "Staticfile.auth": "a:{PLAIN}b",
	}))
	got := p.receivedFor("java")
	if fmt.Sprint(got.Buildpacks) != "[*/apt paketo-buildpacks/nodejs? paketo-buildpacks/java]" || got.Args["BP_JVM_VERSION"] != "17" ||
		fmt.Sprint(got.files) != "map[Aptfile:jq\n apt.yml:packages: [jq] lib/: link:lib]" ||
		!strings.Contains(warnings, "no package.json") {
		t.Errorf("the builder got %+v, and the user %q", got, warnings)
	}

	p.answers("GET /v3/droplets/"+b.Droplet.GUID, "", 200, `"buildpack_name":"paketo-buildpacks/java"`)
	start := func(droplet string) app.App {
		try(p.cf.Droplets.SetCurrentAssociationForApp(ctx, guid, droplet)).or(t)
		try(p.cf.Applications.Restart(ctx, guid)).or(t)
		return p.Status("java").App
	}

	if a := start(b.Droplet.GUID); a.Env["JAVA_TOOL_OPTIONS"] != "-Xss1m" {
		t.Errorf("got the variables %v", a.Env)
	}

	try(p.cf.Applications.SetEnvironmentVariables(ctx, guid, map[string]*string{"JBP_CONFIG_JAVA_OPTS": nil})).or(t)
	if a := start(b.Droplet.GUID); a.Env["JAVA_TOOL_OPTIONS"] != "" {
		t.Errorf("without the setting: got the variables %v", a.Env)
	}
}

func stagingRefusals(p stagingPlatform) {
	guid := p.newApp("refused", "")
	const unknown = `"lifecycle":{"type":"buildpack","data":{"buildpacks":["r_buildpack"]}}`
	p.answers("PATCH /v3/apps/"+guid, "{"+unknown+"}", 422, "no counterpart")
	inSpace := fmt.Sprintf(`"relationships":{"space":{"data":{"guid":%q}}}`, p.space)
	p.answers("POST /v3/apps", `{"name":"r",`+unknown+","+inSpace+"}", 422, "r_buildpack")
	pack := fmt.Sprintf(`"package":{"guid":%q}`, p.upload(guid, map[string]string{"apt.yml": "packages: jq"}))
	p.answers("POST /v3/builds", "{"+pack+","+unknown+"}", 422, "no counterpart")
	p.answers("POST /v3/builds", "{"+pack+"}", 422, "packages must be a list")
	p.answers("POST /v3/builds", `{"package":{"guid":"x"}}`, 404, "Package not found")
	p.answers("GET /v3/builds?app_guids="+guid, "", 200, `"total_results":0`)
	p.answers("GET /v3/builds?app_guids=x", "", 200, `"total_results":0`)

	guid = p.newApp("fails", "buildpack: binary_buildpack")
	b, _ := p.stage(p.upload(guid, map[string]string{"fail": onPurpose, ".dockerignore": "*"}))
	if got := p.receivedFor("fails"); b.State != resource.BuildStateFailed || b.Droplet != nil || got.Inline == "" || len(got.files) != 1 {
		p.t.Errorf("got the build %+v of %+v", b, got)
	}
	p.answers("GET /v3/apps/"+guid+"/builds?states=FAILED", "", 200, b.GUID)
	p.answers("PATCH /v3/builds/"+b.GUID, `{"metadata":{"labels":{"a":"b"}}}`, 200, `"a":"b"`)
	p.answers("PATCH /v3/builds/"+b.GUID, `{"state":"STAGED"}`, 422, "not supported")
}

func stagingPackages(p stagingPlatform) {
	t := p.t
	ctx := p.t.Context()
	guid := p.newApp("packages", "")
	of := fmt.Sprintf(`"relationships":{"app":{"data":{"guid":%q}}}}`, guid)
	p.answers("POST /v3/packages", `{"type":"zip",`+of, 422, "Type must be")
	p.answers("POST /v3/packages", `{"type":"docker",`+of, 422, "Image required")
	p.answers("POST /v3/packages", `{"type":"docker","data":{"image":"a","username":"ann","password":"hush"},`+of, 201, `"password":"***"`)
	docker := try(p.cf.Packages.SingleForApp(ctx, guid, nil)).or(t).GUID
	try(p.cf.Packages.Upload(ctx, docker, strings.NewReader(""))).fails(t, "must be bits")

	empty := try(p.cf.Packages.Create(ctx, resource.NewPackageCreate(guid))).or(t).GUID
	p.answers("POST /v3/packages/"+empty+"/upload", "", 422, "must include bits")
	try(p.cf.Packages.Upload(ctx, empty, strings.NewReader("text"))).fails(t, "not a ZIP file")
	p.answers("GET /v3/packages/"+empty+"/download", "", 422, "has no files")
	p.answers("POST /v3/builds", fmt.Sprintf(`{"package":{"guid":%q}}`, empty), 422, "has no files")
	try(p.cf.Packages.Copy(ctx, empty, guid)).fails(t, "has no files")
	p.answers("PATCH /v3/packages/"+empty, `{"metadata":{"labels":{"a":"b"}}}`, 200, `"a":"b"`)
	p.answers("GET /v3/packages?label_selector=a=b&states=AWAITING_UPLOAD", "", 200, empty)
	p.answers("POST /v3/resource_matches", `{"resources":[{}]}`, 201, `{"resources":[]}`)

	var last string
	for range 5 {
		last = p.upload(guid, nil)
	}

	try(p.cf.Packages.Upload(ctx, last, strings.NewReader(""))).fails(t, "only once")
	r, w := io.Pipe()
	sent := make(chan error, 1)
	go func() { // as cf does
		_, err := w.Write(make([]byte, 16<<20))
		w.Close()
		sent <- err
	}()

	req := try(http.NewRequestWithContext(ctx, http.MethodPost, p.Ready.API+"/v3/packages/"+last+"/upload", r)).or(t)
	req.Header.Set("Authorization", "bearer "+p.Ready.Token)
	resp := try(p.Transport().RoundTrip(req)).or(t)
	resp.Body.Close()
	if <-sent != nil || resp.StatusCode != http.StatusUnprocessableEntity {
		t.Errorf("a large upload that is refused: got %s, want 422 after all of it was read", resp.Status)
	}

	p.answers("GET /v3/apps/"+guid+"/packages", "", 200, `"total_results":5`)
	p.answers("GET /v3/packages/"+empty, "", 404, "Package not found")
}

func stagingDroplets(p stagingPlatform) {
	t := p.t
	ctx := p.t.Context()
	guid := p.newApp("droplets", "")
	other := p.newApp("copy", "")
	relation := "/v3/apps/" + guid + "/relationships/current_droplet"
	p.answers("GET "+relation, "", 404, "Droplet not found")
	pack := p.upload(guid, map[string]string{"Dockerfile": "FROM scratch"})
	b, _ := p.stage(pack)
	droplet := "/v3/droplets/" + b.Droplet.GUID
	assign := fmt.Sprintf(`{"data":{"guid":%q}}`, b.Droplet.GUID)
	p.answers("PATCH /v3/apps/"+other+"/relationships/current_droplet", assign, 422, "belongs to this app")
	p.answers("PATCH "+relation, assign, 200, b.Droplet.GUID)
	p.answers("GET "+relation, "", 200, "/droplets/current")
	p.answers("GET /v3/packages/"+pack+"/droplets", "", 200, `"total_results":1`)
	p.answers("PATCH "+droplet, `{"metadata":{"annotations":{"a":"b"}}}`, 200, `"a":"b"`)
	p.answers("DELETE "+droplet, "", 422, "current one")

	try(p.cf.Droplets.Copy(ctx, b.Droplet.GUID, other)).or(t)
	copied := try(p.cf.Droplets.SingleForApp(ctx, other, nil)).or(t)
	if original := try(p.cf.Droplets.Get(ctx, b.Droplet.GUID)).or(t); *copied.Image != *original.Image || copied.State != "STAGED" {
		t.Errorf("got the copy %+v", copied)
	}
	p.answers("DELETE /v3/droplets/"+copied.GUID, "", 202, "")
	p.answers("GET /v3/droplets/"+copied.GUID, "", 404, "Droplet not found")
	for range 6 {
		try(p.cf.Droplets.Copy(ctx, b.Droplet.GUID, guid)).or(t)
	}
	p.answers("GET /v3/apps/"+guid+"/droplets", "", 200, `"total_results":6`) // the newest five, and the current one
	p.answers("GET /v3/apps/"+guid+"/droplets?current=true", "", 200, b.Droplet.GUID)
}

func stagingDropletFiles(p stagingPlatform) {
	t := p.t
	ctx := p.t.Context()
	guid := p.newApp("file", "")

	file := func(dir, info string) io.Reader {
		var data bytes.Buffer
		gz := gzip.NewWriter(&data)
		w := tar.NewWriter(gz)
		check(t, w.AddFS(fstest.MapFS{dir + "/run": {}, "staging_info.yml": {Data: []byte(info)}}))
		check(t, w.Close())
		check(t, gz.Close())
		return &data
	}

	d := try(p.cf.Droplets.Create(ctx, resource.NewDropletCreate(guid))).or(t).GUID
	upload := func(r io.Reader) result[string] {
		job, _, err := p.cf.Droplets.Upload(ctx, d, r)
		return try(job, err)
	}

	try(p.cf.Droplets.Copy(ctx, d, guid)).fails(t, "not staged")
	upload(strings.NewReader("text")).fails(t, "not a droplet")
	upload(file("other", "")).fails(t, "not a droplet")
	upload(file("app", "[")).fails(t, "not valid YAML")
	job := upload(file("app", "start_command: ./run")).or(t)
	p.Wait("the droplet is staged", func() bool { return try(p.cf.Jobs.Get(ctx, job)).or(t).State == resource.JobStateComplete })
	p.answers("GET /v3/droplets/"+d, "", 200, `"web":"./run"`)
	upload(file("app", "")).fails(t, "only once")
}

func stagingRights(p stagingPlatform) {
	guid := p.newApp("rights", "")
	pack := p.upload(guid, map[string]string{"Dockerfile": ""})
	b, _ := p.stage(pack)
	developer := p.addUser("developer", "editor", "default")
	auditor := p.addUser("auditor", "viewer", "default")
	stranger := p.addUser("stranger", "editor", "elsewhere")

	for _, path := range []string{"/v3/packages/" + pack, "/v3/builds/" + b.GUID, "/v3/droplets/" + b.Droplet.GUID} {
		for _, c := range []struct {
			token, method string
			want          int
		}{
			{developer, "GET", 200}, {developer, "PATCH", 200}, {auditor, "GET", 200}, {auditor, "PATCH", 403},
			{stranger, "GET", 404}, {stranger, "PATCH", 404},
		} {
			if status, text := p.send(c.token, c.method+" "+path, ""); status != c.want {
				p.t.Errorf("%s %s: got %d %s, want %d", c.method, path, status, text, c.want)
			}
		}
	}

	for token, want := range map[string]int{developer: 200, auditor: 403, stranger: 404} {
		if status, _ := p.send(token, "GET /v3/packages/"+pack+"/download", ""); status != want {
			p.t.Errorf("download: got %d, want %d", status, want)
		}
	}
}
