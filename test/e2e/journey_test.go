package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// The README, and its headings that have commands.
const (
	readme = "../README.md"

	readmeScale     = "Scale it, crash it"
	readmeDashboard = "Open the dashboard"
	readmeVolume    = "Keep some data"
	readmeFork      = "Fork it"
	readmeDatabase  = "Add a database" // the only part that needs a registry
)

// TestJourney runs the README's commands as they are written, as far as they work offline, and checks what each part promises.
// It's the one test with real containers in `make test`, so it needs nothing but the bundled image, ip, nft and curl.
func TestJourney(t *testing.T) {
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.in.KeepsDefaultBind = true
	shell := h.readersShell(h.homeWithLtc(), "shop")

	tested := []string{readmeScale, readmeDashboard, readmeVolume, readmeFork, readmeDatabase}
	var parts []string
	for _, s := range steps(t, readme) {
		parts = append(parts, s.part)
	}
	if parts = slices.Compact(parts); !slices.Equal(parts, tested) {
		t.Fatalf("the README has commands under %q, but the tests run those under %q", parts, tested)
	}

	h.startLikeMakeUp()

	try(t, readme, shell, readmeScale)
	h.sampleHasHealed()
	h.updateSampleUnderLoad()

	for _, s := range steps(t, readme) {
		if s.part == readmeDashboard {
			h.followDashboardLink(shell(s.where, s.run))
		}
	}

	try(t, readme, shell, readmeVolume, readmeFork)
	h.forkHasItsOwnGuestbook()
}

// startLikeMakeUp runs the last command of `make up`, which also creates the app hello and requests it through the router.
func (h *host) startLikeMakeUp() {
	h.t.Cleanup(func() {
		if h.t.Failed() {
			log, _ := os.ReadFile(filepath.Join(h.data(), "lattice.log"))
			h.t.Logf("--- lattice.log:\n%s", tail(log, 12<<10))
		}
	})
	has(h.t, h.ltc("up", "--detach", "--sample"), "http://hello."+domain, "Hello from hello!")
}

// sampleHasHealed waits until hello has recovered from one crash, and all three instances respond and log.
func (h *host) sampleHasHealed() {
	eventually(h.t, long, "three instances run after a crash", func() string {
		st := h.status("hello")
		crashed := slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Crashes == 1 })
		if !crashed || count(st, app.Running) != 3 {
			return fmt.Sprintf("%+v", st.Instances)
		}
		return ""
	})

	eventually(h.t, long, "all instances respond", func() string {
		if got := h.indices("hello", 12); len(got) != 3 {
			return fmt.Sprint("only ", got)
		}
		return ""
	})

	eventually(h.t, long, "the logs have all instances and the crash", func() string {
		logs := h.ltc("logs", "hello", "--no-follow", "-n", "10000")
		for _, want := range []string{"index 0, listens", "index 1, listens", "index 2, listens", "asked to exit with code 1"} {
			if !strings.Contains(logs, want) {
				return fmt.Sprintf("no %q in:\n%s", want, logs)
			}
		}
		return ""
	})
}

func (h *host) updateSampleUnderLoad() {
	requests := h.load("hello", 20)
	defer requests.end(h.t, "the update")

	h.ltc("update", "hello", "-e", "COLOUR=green", "-e", "DATABASE_URL=postgres://app:hunter2@db/app")
	for index := range 3 {
		env := h.mustCurl("--header", fmt.Sprint("X-Cf-App-Instance: hello:", index), "http://hello."+domain+"/env")
		has(h.t, env, "COLOUR=green", "DATABASE_URL=postgres://app:********@db/app")
	}
}

// followDashboardLink starts 'ltc dashboard', requests the link that it prints, and presses Ctrl-C.
func (h *host) followDashboardLink(cmd *exec.Cmd) {
	out, err := cmd.StdoutPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	cmd.Stderr = h.t.Output()
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}

	kill := time.AfterFunc(long, func() { cmd.Process.Kill() })
	defer func() {
		cmd.Process.Signal(os.Interrupt)
		cmd.Wait()
		kill.Stop()
	}()

	link, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		h.t.Fatalf("ltc dashboard printed no link: %v", err)
	}
	has(h.t, link, "/#login=")
	has(h.t, h.mustCurl("--header", "Accept: text/html", strings.TrimSpace(link)), "<title>Lattice")
}

// forkHasItsOwnGuestbook visits the README's fork, whose guestbook has been erased, and removes it.
func (h *host) forkHasItsOwnGuestbook() {
	const fork = "web-staging." + domain
	if code, _, err := h.get(fork, "/guestbook"); code != 401 {
		h.t.Errorf("the fork responds with %d (%v) without its password, want 401", code, err)
	}

	login := app.ForkUser + ":" + query[app.ForkStatus](h, "/forks/staging").Password
	has(h.t, h.mustCurl("--user", login, "http://"+fork+"/guestbook"), "Nobody has signed yet.")

	h.ltc("fork", "remove", "staging", "--yes")
	has(h.t, h.mustCurl("--header", "Accept: text/html", "http://web-shop."+domain), "1 entry", "I was here")
}

// mustCurl returns the body of a successful response. It ignores the settings and the proxy of whoever runs the tests.
func (h *host) mustCurl(args ...string) string {
	h.t.Helper()
	body, err := h.in.Output("curl", append([]string{"-q", "-fsS", "--max-time", "60", "--noproxy", "*"}, args...)...)
	if err != nil {
		h.t.Fatal(err)
	}
	return body
}
