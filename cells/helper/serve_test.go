package main

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSite(t *testing.T) {
	files := fstest.MapFS{}
	for name := range strings.FieldsSeq("index.html about.html 404.html docs/index.html img/a.svg .env docs/.git/config " +
		".well-known/security.txt .well-known/.hidden") {
		files[name] = &fstest.MapFile{Data: []byte(name)}
	}

	for request, want := range map[string]string{
		"GET /":                          "200 index.html",
		"GET /about":                     "200 about.html",
		"GET /docs":                      "301 ./docs/",
		"GET /docs/":                     "200 docs/index.html",
		"GET /img/a.svg":                 "200 img/a.svg",
		"GET /.well-known/security.txt":  "200 .well-known/security.txt",
		"GET /img/":                      "404 404.html",
		"GET /.env":                      "404 404.html",
		"GET /%2eenv":                    "404 404.html",
		"GET /docs/.git/config":          "404 404.html",
		"GET /.well-known/.hidden":       "404 404.html",
		"GET /.well-known/%2e%2e/%2eenv": "404 404.html",
		"POST /":                         "405 405 method not allowed",
	} {
		method, path, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		site{files: files}.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		if got := fmt.Sprint(w.Code, " ", w.Header().Get("Location"), strings.TrimSpace(w.Body.String())); got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}
