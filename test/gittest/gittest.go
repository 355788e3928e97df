// Package gittest makes commits with the real git, and serves the repository over HTTPS with Git's own server program.
package gittest

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// Token is the password that a Repo wants.
const Token = "hush-token"

// A Repo is a private repository whose default branch is main.
type Repo struct {
	URL  string // on the loopback interface
	CA   string // the server's certificate, as PEM
	Dir  string // the working tree
	Down atomic.Bool

	Looks, Downloads atomic.Int64 // requests for the references, and for a pack

	t testing.TB
}

// New starts a server with an empty repository. /moved redirects to the URL in the rest of the path, such as
// /moved/https/HOST/PATH.
func New(t testing.TB) *Repo {
	t.Helper()
	return NewOn(t, nil)
}

// NewOn is New with a listener at 127.0.0.1, which may be in another network namespace. If ln is nil, the server opens
// a listener.
func NewOn(t testing.TB, ln net.Listener) *Repo {
	t.Helper()
	program, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}

	root := t.TempDir()
	r := &Repo{Dir: filepath.Join(root, "shop"), t: t}
	if err := os.Mkdir(r.Dir, 0o700); err != nil {
		t.Fatal(err)
	}

	r.Git("init", "--initial-branch=main")
	backend := &cgi.Handler{Path: program, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"}}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_, password, _ := req.BasicAuth()
		switch to, moved := strings.CutPrefix(req.RequestURI, "/moved/"); {
		case moved:
			http.Redirect(w, req, strings.Replace(to, "/", "://", 1), http.StatusMovedPermanently)
		case r.Down.Load():
			w.WriteHeader(http.StatusBadGateway)
		case password != Token:
			w.WriteHeader(http.StatusUnauthorized)
		case req.Method == http.MethodGet:
			r.Looks.Add(1)
			backend.ServeHTTP(w, req)
		default:
			r.Downloads.Add(1)
			backend.ServeHTTP(w, req)
		}
	}))

	if ln != nil {
		server.Listener.Close()
		server.Listener = ln
	}

	server.StartTLS()
	t.Cleanup(server.Close)
	r.URL, r.CA = server.URL+"/shop", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return r
}

// Git runs git in the working tree, and returns the output.
func (r *Repo) Git(args ...string) string {
	r.t.Helper()
	cmd := exec.Command("git", append([]string{"-c", "user.name=Ann", "-c", "user.email=ann@example.com"}, args...)...)
	cmd.Dir = r.Dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %s: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Commit writes a file, commits all changes, and returns the commit's hash.
func (r *Repo) Commit(name, content string) string {
	r.t.Helper()
	path := filepath.Join(r.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		r.t.Fatal(err)
	}

	r.Git("add", "--all")
	r.Git("commit", "--allow-empty", "--message", "Change "+name)
	return r.Git("rev-parse", "HEAD")
}
