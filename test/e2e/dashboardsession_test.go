package e2e

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"lattice/api"
)

// sessionStaysPrivate lets an admin's browser visit what others control, beside the brain and beside the proxy of ltc dashboard.
func (b *browser) sessionStaysPrivate(brain, laptop *host) {
	b.t.Helper()
	b.visitOtherPort(brain, "https", brain.addr)

	b.open("/api/v1/apps")
	b.see("logged out")
	b.until("only the dashboard has the dashboard's origin", "origin === 'null'")

	var link api.LoginLink
	token := strings.TrimSpace(brain.ltc("user", "add", "mallory", "--role", "viewer"))
	_, body, err := brain.request("POST", "/api/v1/session/link", "", token)
	if err != nil || json.Unmarshal([]byte(body), &link) != nil {
		b.t.Fatalf("get a login link: %v, %s", err, body)
	}
	b.open("/#login=" + link.Code)
	b.see("Log out")
	b.until("the link of another user changes nothing", "!document.body.innerText.includes('mallory (viewer)')")

	direct := b.url
	base, code := laptop.startDashboardProxy(brain)
	b.url = base
	b.open("/#login=" + code)
	b.see("Log out")
	b.visitOtherPort(laptop, "http", "127.0.0.1")
	b.open("/apps/box/terminal/0")
	b.see("~ $")

	b.url = direct
	b.open("/")
}

// visitOtherPort opens a page at another port of the dashboard's host, and checks that it gets nothing of the session.
func (b *browser) visitOtherPort(h *host, scheme, addr string) {
	b.t.Helper()
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"Cookie", "Authorization", "Referer"} {
			if got := r.Header.Get(name); got != "" && r.URL.Path == "/" {
				b.t.Errorf("another port of %s received %s: %s", addr, name, got)
			}
		}
		io.WriteString(w, "<html>an app")
	}))
	srv.Listener.Close()
	srv.Listener = h.listen(addr + ":0")
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)

	if scheme == "https" {
		srv.StartTLS()
	} else {
		srv.Start()
	}
	defer srv.Close()

	b.run(chromedp.Navigate(srv.URL))
	b.see("an app")
	b.until("the app sees no storage of the dashboard", "localStorage.length === 0")

	b.open("/")
	b.see("Log out")
}

// startDashboardProxy runs ltc dashboard until the test ends, and returns its URL and the code of its link.
func (h *host) startDashboardProxy(brain *host) (url, code string) {
	h.t.Helper()
	out, err := os.Create(filepath.Join(h.t.TempDir(), "link"))
	if err != nil {
		h.t.Fatal(err)
	}
	defer out.Close()

	cmd := h.command(h.binary, "dashboard", "--print")
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.Env = append(cmd.Env, "LATTICE_TARGET="+brain.addr+":7443", "LATTICE_TOKEN="+brain.token(),
		"LATTICE_CA="+filepath.Join(brain.data(), "brain/ca.crt"))
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup((&proc{cmd: cmd}).kill)

	var link []string
	eventually(h.t, time.Minute, "ltc dashboard prints a link", func() string {
		text, _ := os.ReadFile(out.Name())
		link = regexp.MustCompile(`(http://\S+)/#login=(\S+)\n`).FindStringSubmatch(string(text))
		return either(link != nil, "it has printed: "+string(text))
	})
	return link[1], link[2]
}
