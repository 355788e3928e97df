package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

const (
	devDockerfile = "FROM cluster/box:1\nCOPY . /www\nSTOPSIGNAL SIGKILL\nEXPOSE 8080\n"
	devRelease    = "release: /bin/busybox sh -c 'echo migrated for $(/bin/busybox cat /www/index.html)'"
	devServer     = "/bin/busybox httpd -vv -f -h /www -p 8080"

	devCompose = `services:
  db: {provider: {type: postgres, options: {version: 19}}}
  web:
    build: web
    user: root
    depends_on: [db]
    environment: {MAIL_KEY: "${MAIL_KEY}", PAGES_URL: "http://pages:8080"}
    x-lattice: {routes: ["web-shop:8080"]}
    develop: {watch: [{action: sync, path: web, target: /www}]}
  pages: {build: pages, x-lattice: {routes: ["pages-shop:8080"]}}
  docs:
    image: cluster/shop/box:1
    command: ` + devServer + `
    stop_signal: SIGKILL
    volumes: ["./docs:/www"]
    x-lattice: {routes: ["docs-shop:8080"]}
`
)

// TestDev has users who are limited to a project work on it from another machine. It logs the times from an edit until it's visible.
func TestDev(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	l := newLab(t, "brain", "laptop")
	brain, laptop := l.host("brain"), l.host("laptop")
	brain.up("--advertise", brain.addr)
	brain.mirrorTutorialImages("postgres:19")
	brain.bring("cluster/shop/box:1", boxImage(t))
	brain.bring("box:1", boxImage(t))
	brain.bring("run:1", boxImage(t))
	brain.bring("packs:1", withFiles(t, boxImage(t), []string{"CNB_USER_ID=1000", "CNB_GROUP_ID=1000"}, builderFiles(t, buildScript)...))
	laptop.script(laptop.dir, brain.ltc("user", "invite", "ann", "--project", "shop", "-q"))

	t.Run("compose", laptop.on(func(laptop *host) { laptop.developShop(brain) }))
	t.Run("a checkout that production mounts", brain.on(func(h *host) {
		dir := h.folder("live", map[string]string{
			"compose.yaml":    "services: {web: {image: cluster/box:1, command: " + devServer + ", volumes: ['./site:/www:ro']}}",
			"site/index.html": "production",
		})
		out := h.script(dir, "ltc compose up -d; ltc dev -- echo has run || true")
		_, advice, _ := strings.Cut(out, "work in another checkout: ")
		has(h.t, out, "would reach production at once")
		has(h.t, h.script(dir, advice), "dev-admin-live", "has run")
	}))
	t.Run("values that Git ignores", brain.on((*host).developWithIgnoredValues))
	t.Run("command before the first deploy", brain.on(func(h *host) {
		dir := h.folder("early", map[string]string{"Dockerfile": devDockerfile, "Procfile": "web: " + devServer})
		h.script(dir, "ltc database create db postgres --project early; ltc database bind web db --project early")
		before := h.stateOf("early")
		out := h.script(dir, `ltc dev -- sh -c 'psql -XqAt "$DATABASE_URL" -c "SELECT 42"' 2>../early.log || cat ../early.log`)
		if out != "42\n" || h.stateOf("early") != before {
			h.t.Errorf("got %q; production was\n%s\nand is\n%s", out, before, h.stateOf("early"))
		}
	}))

	for name, c := range map[string]struct {
		files      map[string]string
		isDeployed bool
	}{
		"dockerfile": {map[string]string{"Dockerfile": devDockerfile + "CMD " + devServer}, true},
		"procfile":   {map[string]string{"Dockerfile": devDockerfile, "Procfile": "web: " + devServer + "\n" + devRelease}, true},
		"static":     {map[string]string{}, false},
		"buildpacks": {map[string]string{
			"app.sh":       "exec /bin/busybox httpd -f -h /workspace -p $PORT",
			"project.toml": `io.buildpacks.builder = "cluster/packs:1"`,
		}, false},
	} {
		t.Run(name, brain.on(func(h *host) {
			c.files["index.html"] = "production"
			dir := h.folder(name, c.files)
			if c.isDeployed {
				h.script(dir, "ltc deploy")
			}
			before := h.stateOf(name)

			s := h.develop(dir, "dev-admin-"+name)
			s.editAndSee(h, "index.html", h.devFork(s.fork).URLs[0])
			if code := s.stop(); code != 0 || h.stateOf(name) != before || strings.Contains(s.output(), "isn't deployed yet") == c.isDeployed {
				h.t.Errorf("exit code %d; production was\n%s\nand is\n%s", code, before, h.stateOf(name))
			}
			if n := strings.Count(s.output(), "migrated for edit 2"); name == "procfile" && n != 1 {
				h.t.Errorf("the migration's output was printed %d times", n)
			}
			has(h.t, h.script(dir, "ltc deploy --no-wait"), "to the project "+name+",")
		}))
	}
}

// developWithIgnoredValues agrees to upload one file, and has typed a y long before a second one appears.
func (h *host) developWithIgnoredValues() {
	dir := h.folder("private", map[string]string{
		"compose.yaml": "services: {web: {image: cluster/box:1, command: /bin/busybox sleep 1000, stop_signal: SIGKILL, " +
			"env_file: [first.env, {path: second.env, required: false}]}}",
		".gitignore": "*.env",
		"first.env":  "FIRST=1",
	})
	cmd := h.command(h.binary, "dev")
	cmd.Dir = dir
	x := inTerminal(h.t, cmd, 200, 40)
	x.expect("Git ignores first.env")
	x.say("y\n")
	x.expect("Up to date")

	x.say("y\n")
	h.script(dir, "echo SECOND=2 >second.env")
	x.expect("--allow-upload " + filepath.Join(dir, "second.env"))
	env := h.ltc("exec", "web.dev-admin-private", "--", "/bin/busybox", "env")
	if !strings.Contains(env, "FIRST=1") || strings.Contains(env, "SECOND") {
		h.t.Errorf("the fork has the variables:\n%s", env)
	}
}

func (h *host) developShop(brain *host) {
	const (
		fork      = "dev-ann-shop"
		inFork    = `ltc dev -- sh -c 'psql -XqAt "$DATABASE_URL" -c "%s"' 2>/dev/null`
		inShop    = "echo '%s' | ltc database shell db.shop -- -qAt"
		allOrders = "SELECT sum(n) FROM orders"
	)
	t := h.t
	dockerfile := strings.Replace(devDockerfile, "cluster/", "cluster/shop/", 1) + "CMD " + devServer
	dir := h.folder("shop", map[string]string{
		"compose.yaml": devCompose, "web/Dockerfile": dockerfile, "pages/Dockerfile": dockerfile,
		"web/index.html": "production", "pages/index.html": "production", "docs/index.html": "production",
		".gitignore": "*.secret", "docs/key.secret": "private", "pages/key.secret": "private",
	})
	h.script(dir, "ltc env set --project shop MAIL_KEY=live-key-123; ltc deploy")
	h.script(dir, fmt.Sprintf(inShop, "CREATE TABLE orders (n int); INSERT INTO orders VALUES (1)"))
	before := brain.stateOf("shop")

	s := h.develop(dir, fork)
	has(t, s.output(), "http://web-"+fork+"."+domain, brain.devFork(fork).Password)
	for _, service := range []string{"web", "pages", "docs"} {
		s.editAndSee(brain, service+"/index.html", "http://"+service+"-"+fork+"."+domain)
	}
	s.await("url:/") // httpd's log
	for _, service := range []string{"pages", "docs"} {
		if files := brain.ltc("exec", service+"."+fork, "--", "/bin/busybox", "ls", "/www"); strings.Contains(files, "key.secret") {
			t.Errorf("%s has a file that Git ignores:\n%s", service, files)
		}
	}

	s.write("pages/Dockerfile", "FROM cluster/shop/box:1\nRUN exit 1")
	s.await("Waiting for the next change")
	s.write("pages/Dockerfile", dockerfile)
	s.editAndSee(brain, "pages/index.html", "http://pages-"+fork+"."+domain)

	brain.ltc("update", "--project", fork, "--sleep-after", "5s")
	eventually(t, 2*time.Minute, "a session keeps the fork awake", func() string {
		apps := query[[]app.Status](brain, "/apps?project="+fork)
		return either(slices.ContainsFunc(apps, func(a app.Status) bool {
			return len(a.Instances) > 0 && a.Instances[0].Sleep != nil && strings.Contains(a.Instances[0].Sleep.KeptAwakeBy, "session")
		}), "no instance says so")
	})
	s.kill()
	brain.asleep("db." + fork)
	brain.asleep("web." + fork)

	has(t, h.script(dir, "ltc dev -- true || true"), "any editor of shop can set", "PAGES_URL")
	h.script(dir, "ltc dev --yes -- true")
	h.script(dir, "export DATABASE_URL=postgres://production; "+fmt.Sprintf(inFork, "INSERT INTO orders VALUES (10)"))
	got := h.script(dir, fmt.Sprintf(inFork, allOrders)+";"+fmt.Sprintf(inShop, allOrders))
	if got != "11\n1\n" {
		t.Errorf("the fork and production have the sums %q", got)
	}
	h.runLocalCommands(dir)

	s.write("web/index.html", "edited meanwhile")
	s = h.develop(dir, fork)
	has(t, brain.visitFork(fork, "http://web-"+fork+"."+domain), "edited meanwhile")
	has(t, h.script(dir, fmt.Sprintf(inFork, allOrders)), "11")
	has(t, brain.script(dir, "ltc dev --yes -- true; "+fmt.Sprintf(inFork, allOrders)+"; ltc fork list"), "1\n", "dev-admin-shop")

	if now := brain.stateOf("shop"); now != before {
		t.Errorf("production was\n%s\nand is\n%s", before, now)
	}
	for _, service := range []string{"web", "pages", "docs"} {
		has(t, brain.mustGet(service+"-shop."+domain, "/"), "production")
	}
	s.stop()
}

func (h *host) runLocalCommands(dir string) {
	home := h.folder("home", map[string]string{"script.py": ""})
	has(h.t, h.script(home, "ltc dev || true"), "doesn't look like the directory of a project")

	out := h.script(dir, `ltc dev -- sh -c 'curl -fsS $PAGES_URL; exit 7' || echo " and $?"; ltc dev -- missing-program || echo "then $?"`)
	has(h.t, out, "whatever this machine can: MAIL_KEY\n", "edit 3 and 7", "then 127")
	if strings.Contains(out, "live-key") {
		h.t.Errorf("a value was printed:\n%s", out)
	}
	out = h.script(dir, `ltc env set --project dev-ann-shop MAIL_KEY=test >/dev/null 2>&1; ltc dev -- sh -c 'echo key=$MAIL_KEY'`)
	if !strings.Contains(out, "key=test") || strings.Contains(out, "production's values") {
		h.t.Errorf("with a value for the fork:\n%s", out)
	}

	out = h.script(dir, "ltc update web.dev-ann-shop -e PAGER=evil >/dev/null 2>&1; ltc dev -- echo has run || true; ltc dev --yes -- true")
	if !strings.Contains(out, "their code: PAGER, in the cluster at") || strings.Contains(out, "has run") {
		h.t.Errorf("with a new variable:\n%s", out)
	}

	// The tunnel outlasts the signal.
	cmd := h.command(h.binary, "dev", "--", "sh", "-c",
		`trap 'exit $(psql -XqAt "$DATABASE_URL" -c "SELECT 42")' TERM; echo started; while sleep 0.1; do :; done`)
	cmd.Dir = dir
	lines, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		h.t.Fatal(err)
	}
	bufio.NewScanner(lines).Scan()
	err = errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait())
	if cmd.ProcessState.ExitCode() != 42 {
		h.t.Errorf("after SIGTERM: %v", err)
	}
}

// stateOf describes a project's apps, variables, releases and volumes.
func (h *host) stateOf(project string) string {
	var all []any
	for _, s := range query[[]app.Status](h, "/apps?project="+project) {
		all = append(all, s.App.Name, s.App.Revision, s.App.Spec, s.App.Scale, s.App.Routing)
	}
	for _, v := range query[[]app.VolumeStatus](h, "/volumes?project="+project) {
		all = append(all, v.ID)
	}
	for _, r := range query[[]app.Release](h, "/deploys") {
		if r.Project == project {
			all = append(all, r.ID)
		}
	}

	text, _ := json.Marshal(all)
	return string(text) + h.ltc("env", "list", "--project", project, "-o", "json")
}

func (h *host) devFork(name string) app.ForkStatus { return query[app.ForkStatus](h, "/forks/"+name) }

func (h *host) visitFork(name, url string) string {
	_, page, _ := h.get(app.ForkUser+":"+h.devFork(name).Password+"@"+strings.TrimPrefix(url, "http://"), "/")
	return page
}

// A devSession is a running 'ltc dev'.
type devSession struct {
	*proc
	t         *testing.T
	dir, fork string
}

// develop starts 'ltc dev', and waits for its first deploy.
func (h *host) develop(dir, fork string) devSession {
	s := devSession{&proc{cmd: h.command(h.binary, "dev"), log: filepath.Join(h.t.TempDir(), "log")}, h.t, dir, fork}
	log, err := os.Create(s.log)
	s.cmd.Dir = dir
	s.cmd.Stdout = log
	s.cmd.Stderr = log
	if err := errors.Join(err, s.cmd.Start(), log.Close()); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		s.kill()
		if h.t.Failed() {
			h.t.Logf("ltc dev:\n%s", tail([]byte(s.output()), 12<<10))
		}
	})

	s.await("Up to date.")
	return s
}

func (s devSession) output() string {
	text, _ := os.ReadFile(s.log)
	return string(text)
}

func (s devSession) await(text string) {
	s.t.Helper()
	eventually(s.t, 5*time.Minute, "ltc dev prints "+text, func() string { return either(strings.Contains(s.output(), text), "not yet") })
}

func (s devSession) write(file, text string) {
	if err := os.WriteFile(filepath.Join(s.dir, file), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// editAndSee changes a file three times, and waits until a URL has it. router is the machine that serves the URL.
func (s devSession) editAndSee(router *host, file, url string) {
	s.t.Helper()
	var times []time.Duration
	for n := 1; n <= 3; n++ {
		text := fmt.Sprint("edit ", n)
		printed := len(s.output())
		began := time.Now()
		s.write(file, text)
		eventually(s.t, 5*time.Minute, file+" has "+text, func() string {
			page := router.visitFork(s.fork, url)
			return either(page == text, "it has "+page)
		})
		times = append(times, time.Since(began))
		eventually(s.t, 5*time.Minute, "the deploy ends", func() string {
			return either(strings.Contains(s.output()[printed:], "Up to date."), "not yet")
		})
	}
	s.t.Logf("%s: %v from an edit until it's visible", file, testlab.Median(times).Round(10*time.Millisecond))
}
