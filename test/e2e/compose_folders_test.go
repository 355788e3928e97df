package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// A Compose project with files beside it runs on two cells: a web server with a config file and a
// read-only directory, and an app that keeps its data in a directory. What changes here gets there, but
// never over what the app has written.
func TestFilesBesideComposeFile(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	l := newLab(t, "brain", "c1")
	h, c1 := l.host("brain"), l.host("c1")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up()
	c1.waitReady(c1.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token"))))
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")

	dir := filepath.Join(t.TempDir(), "shop")
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("compose.yaml", `
services:
  web:
    image: 10.99.0.1:5000/box:1
    command: busybox httpd -f -p 8080 -c /etc/httpd.conf -h /site
    ports: ["8080"]
    volumes: ["./httpd.conf:/etc/httpd.conf:ro", "./site:/site:ro", "/etc/localtime:/etc/localtime:ro"]
    deploy: {replicas: 2}
  notes:
    image: 10.99.0.1:5000/box:1
    command: sleep 1d
    volumes: ["./data:/data", "/data/cache"]
`)

	write("httpd.conf", "I:home.txt\n")
	write("site/home.txt", "first")
	write("data/both", "here")
	write("data/mine", "here")
	write("../key", "marker")
	write("../other/compose.yaml", "services: {web: {image: 10.99.0.1:5000/box:1, volumes: [../key:/key:ro]}}")

	code, _, warnings := h.lattice("apply", "-f", filepath.Join(dir, "../other"), "--dry-run")
	if want := filepath.Join(dir, "../key") + " is outside the project's directory"; code != 0 || !strings.Contains(warnings, want) {
		t.Errorf("exit code %d, and %q doesn't say %q", code, warnings, want)
	}

	h.ltc("compose", "--project-directory", dir, "--directories", "copy", "up", "-d")
	cells := map[string]bool{}
	for _, in := range h.status("web.shop").Instances {
		cells[in.Cell] = true
	}

	if len(cells) != 2 {
		t.Errorf("the instances of web are on %v, want two cells", cells)
	}

	answers := func(want string) {
		t.Helper()
		for range 4 { // both instances
			if got := h.mustGet("web-shop."+domain, "/"); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}

	answers("first")
	read := func(name, want string) {
		t.Helper()
		eventually(t, time.Minute, name+" is in the volume", func() string {
			code, out, errs := h.lattice("exec", "notes.shop", "--", "cat", "/data/"+name)
			if code != 0 || out != want {
				return fmt.Sprintf("exit code %d, %q %s, want %q", code, out, errs, want)
			}
			return ""
		})
	}
	read("both", "here")
	h.ltc("exec", "notes.shop", "--", "sh", "-c", "printf app >/data/both; printf app >/data/theirs; printf app >/data/cache/x")

	write("site/home.txt", "second")
	write("data/both", "changed")
	write("data/mine", "changed")
	code, out, errs := h.lattice("apply", "-f", dir)
	if code != 0 || !strings.Contains(out, "web.shop updated: revision 2") || !strings.Contains(errs, "where they stay as they are: both;") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	answers("second")
	read("both", "app")
	read("theirs", "app")
	read("mine", "changed")
	read("cache/x", "app")
	h.ltc("rollback", "web.shop", "1")
	answers("first")
}

// Mounting a project's directory gives no container, editor or local user more than they had.
func TestMountedDirectories(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	l := newLab(t, "brain", "laptop")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up()
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	top := t.TempDir()
	dir := filepath.Join(top, "shop")
	l.run("sh", "-ec", `chmod 755 "$0/.." && cd "$0" && cp "$1" lattice && cp "$2/brain/ca.crt" . && chmod 644 ca.crt
		mkdir -p shop/out && cd shop && cp /bin/busybox out/old && chmod 4755 out/old
		echo 'services: {web: {image: "10.99.0.1:5000/box:1", user: root, init: true, command: sleep 1d, volumes: [./out:/out]}}' >compose.yaml
		cp -r . ../blog && chown -R 4321:4321 ../blog && echo secret >../blog/out/roots && chmod 600 ../blog/out/roots`, top, h.binary, h.data())
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", filepath.Join(dir, "out/setid"), "./testdata/setid")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build setid: %v\n%s", err, out)
	}

	// as runs ltc on a host, as one of its users and with a token.
	as := func(on *host, uid, token string, wantSuccess bool, want string, args ...string) {
		t.Helper()
		setpriv := []string{"--reuid", uid, "--regid", uid, "--clear-groups", filepath.Join(top, "lattice")}
		cmd := on.command("setpriv", append(setpriv, args...)...)
		cmd.Env = append(cmd.Env, "LATTICE_TARGET="+h.addr+":7443", "LATTICE_TOKEN="+token, "LATTICE_CA="+filepath.Join(top, "ca.crt"),
			"LATTICE_CLI_HOME="+filepath.Join(top, "none"))
		if out, err := cmd.CombinedOutput(); (err == nil) != wantSuccess || !strings.Contains(string(out), want) {
			t.Errorf("%q: got %v, want %q in:\n%s", args, err, want, out)
		}
	}

	up := func(project string, more ...string) []string {
		return append([]string{"compose", "--project-directory", filepath.Join(top, project), "up", "-d"}, more...)
	}
	as(h, "0", h.token(), true, "", up("shop")...)
	if out := h.ltc("exec", "web.shop", "--", "sh", "-c", "cd /out && ./setid"); out != "" {
		t.Errorf("these ways to a privileged file are open:\n%s", out)
	}
	as(l.host("laptop"), "0", h.token(), true, "stays the one that is mounted", up("shop")...)

	as(h, "4400", h.token(), false, "user 4400 can't write", up("blog", "--directories", "mount")...)
	as(h, "4321", h.token(), true, "", up("blog")...)
	as(h, "0", h.token(), false, "Permission denied", "exec", "web.blog", "--", "sh", "-c", "touch /out/made; cat /out/roots")
	if got := l.run("stat", "-c", "%u:%g", filepath.Join(top, "blog/out/made")); strings.TrimSpace(got) != "4321:4321" {
		t.Errorf("what root has written belongs to %s", got)
	}
	l.run("sh", "-ec", `cd "$0/blog/out" && cp "$0/shop/out/setid" . && rm old && install -o 4321 -g 4321 -m 2745 /bin/busybox late`, top)
	if out := h.ltc("exec", "web.blog", "--", "sh", "-c", "cd /out && ./setid"); out != "" {
		t.Errorf("with the help of the directory's owner, these ways to a privileged file are open:\n%s", out)
	}

	editor := strings.TrimSpace(h.ltc("user", "add", "eve", "--role", "editor", "--project", "shop"))
	h.ltc("update", "web.shop", "-e", "A=1")
	h.ltc("create", "side.shop", "lattice/hello", "--network-of", "web")

	for _, args := range [][]string{
		{"exec", "side.shop", "--", "true"}, {"update", "side.shop", "-e", "A=2"},
		{"exec", "web.shop", "--", "true"}, {"cp", "/bin/busybox", "web.shop:/out"}, {"update", "web.shop", "-e", "A=2"},
		{"rollback", "web.shop"}, {"create", "spy.shop", "lattice/hello", "--network-of", "web"},
	} {
		as(h, "0", editor, false, " project allow shop directories", args...)
	}

	replayed := app.App{Name: "copy.shop", Spec: h.status("web.shop").App.Spec, Scale: app.Scale{Instances: 1}}
	body, _ := json.Marshal(replayed)
	if code, text, err := h.request("POST", "/api/v1/apps", string(body), editor); code != 403 {
		t.Errorf("an editor has used the grant again: %d %s %v", code, text, err)
	}

	replayed.Name = "copy.other"
	body, _ = json.Marshal(replayed)
	if code, text, err := h.request("POST", "/api/v1/apps", string(body), h.token()); code != 201 {
		t.Fatalf("create an app with another project's grant: %d %s %v", code, text, err)
	}

	eventually(t, time.Minute, "the cell refuses the grant", func() string {
		if got := fmt.Sprint(h.status("copy.other").Instances); !strings.Contains(got, "hasn't granted it") {
			return got
		}
		return ""
	})
	h.ltc("projects", "allow", "shop", "directories")
	as(h, "0", editor, true, "", "exec", "web.shop", "--", "true")
}
