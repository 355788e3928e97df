package main

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path"
	"strings"
	"syscall"
	"time"
)

// serveSite serves the files in a directory on the port in PORT, until the process is told to stop.
func serveSite(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	server := &http.Server{
		Addr:              ":" + cmp.Or(os.Getenv("PORT"), "8080"),
		Handler:           site{files: root.FS(), startedAt: time.Now()},
		ReadHeaderTimeout: time.Minute,
	}
	ended := make(chan error, 1)
	go func() { ended <- server.ListenAndServe() }()

	stopped, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	select {
	case err := <-ended:
		return err
	case <-stopped.Done():
		return server.Shutdown(context.Background())
	}
}

// A site serves static files as hosts of static sites usually do: /about is about.html, and 404.html is the page for missing files.
// It serves no dotfiles outside /.well-known, and lists no directories.
type site struct {
	files     fs.FS
	startedAt time.Time
}

func (s site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "405 method not allowed", http.StatusMethodNotAllowed)
		return
	}

	cleaned := path.Clean("/" + r.URL.Path)
	name := cmp.Or(cleaned[1:], ".")
	isHidden := strings.Contains(cleaned, "/.")
	if below, isWellKnown := strings.CutPrefix(cleaned, "/.well-known/"); isWellKnown {
		isHidden = strings.Contains("/"+below, "/.")
	}
	w.Header().Set("Cache-Control", "no-cache") // a browser asks again after a deploy, and mostly gets a 304

	index := path.Join(name, "index.html")
	switch {
	case isHidden:
		s.notFound(w, r)
	case s.has(name):
		s.send(w, r, name)
	case s.has(index) && strings.HasSuffix(r.URL.Path, "/"):
		s.send(w, r, index)
	case s.has(index): // otherwise the page's relative links would be wrong
		w.Header().Set("Location", (&url.URL{Path: "./" + path.Base(name) + "/", RawQuery: r.URL.RawQuery}).String())
		w.WriteHeader(http.StatusMovedPermanently)
	case s.has(name + ".html"):
		s.send(w, r, name+".html")
	default:
		s.notFound(w, r)
	}
}

// send responds with a regular file. The times of files from Git or from a cached build don't tell whether they have changed, so the
// process's start stands in for them.
func (s site) send(w http.ResponseWriter, r *http.Request, name string) {
	file, err := s.files.Open(name)
	if err != nil {
		http.Error(w, "500 the file can't be read", http.StatusInternalServerError)
		return
	}
	defer file.Close()

	http.ServeContent(w, r, name, s.startedAt, file.(io.ReadSeeker)) // a regular file can seek
}

// has reports whether the site has a regular file.
func (s site) has(name string) bool {
	info, err := fs.Stat(s.files, name)
	return err == nil && info.Mode().IsRegular()
}

func (s site) notFound(w http.ResponseWriter, r *http.Request) {
	page, err := s.files.Open("404.html")
	if err != nil {
		http.NotFound(w, r)
		return
	}
	defer page.Close()

	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(http.StatusNotFound)
	_, _ = io.Copy(w, page) // the visitor may have left
}
