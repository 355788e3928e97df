package registry

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	v2 "github.com/distribution/distribution/v3/registry/api/v2"
	"github.com/gorilla/mux"

	"lattice/app"
	"lattice/internal/table"
)

func TestAuthorize(t *testing.T) {
	shop := app.ProjectPrincipal("shop")
	build := &app.Build{Image: "cluster/shop/web:1"}
	callers := map[string]Caller{
		"admin": {Principal: app.AdminToken()}, "cell": {Cell: "a"}, "viewer": {Principal: app.Principal{Role: app.RoleViewer}},
		"ann":   {Principal: shop},
		"build": {Principal: app.AdminToken(), Build: build}, "ann's": {Principal: shop, Build: build},
	}
	d := "sha256:" + strings.Repeat("0", 64)

	for line, allowed := range map[string]string{
		"GET /v2/":                                        "admin cell viewer ann build ann's",
		"GET /v2/_catalog":                                "admin viewer",
		"GET /v2/shop/base/manifests/1":                   "admin cell viewer ann build ann's",
		"GET /v2/shop/base/blobs/" + d:                    "admin cell viewer ann build ann's",
		"GET /v2/shop/base/tags/list":                     "admin cell viewer ann",
		"GET /v2/shop/web/tags/list":                      "admin cell viewer ann build ann's",
		"PUT /v2/shop/web/manifests/1":                    "admin ann build ann's",
		"PUT /v2/shop/base/manifests/1":                   "admin ann",
		"DELETE /v2/shop/web/manifests/" + d:              "admin ann build ann's",
		"DELETE /v2/shop/base/manifests/" + d:             "admin ann",
		"DELETE /v2/shop/web/blobs/uploads/1":             "admin ann build ann's",
		"GET /v2/zebra/web/manifests/1":                   "admin cell viewer build",
		"GET /v2/base/manifests/1":                        "admin cell viewer build",
		"GET /v2/shop/web/manifests/1?ns=zebra":           "admin cell viewer build",
		"PUT /v2/zebra/web/manifests/1?ns=shop":           "admin",
		"GET /v2/library/alpine/manifests/3?ns=docker.io": "admin cell viewer build ann's",
		"GET /v2/lattice-files/manifests/" + d:            "admin cell",
		"GET /v2/lattice-files/other/manifests/" + d:      "admin cell",
		"GET /v2/" + filesRepo(shop) + "/manifests/" + d:  "admin cell ann",
		"PUT /v2/" + filesRepo(shop) + "/manifests/1":     "admin",
		"DELETE /v2/lattice-files/manifests/" + d:         "",
		"DELETE /v2/lattice-files/blobs/" + d:             "",
	} {
		method, path, _ := strings.Cut(line, " ")
		q, ok := parseRequest(httptest.NewRequest(method, path, http.NoBody))
		for name, who := range callers {
			err := who.authorize(q, func(string) []string { return nil })
			if !ok || (err == nil) != slices.Contains(strings.Fields(allowed), name) || (err != nil && !errors.Is(err, app.ErrUnauthorized)) {
				t.Errorf("%s by %s: got %v, %v", line, name, ok, err)
			}
		}
	}
}

// The library finds the same repository in a path as the one on which access was decided.
func FuzzParseRequest(f *testing.F) {
	for _, path := range []string{
		"shop/web/manifests/1", "shop/../zebra/web/manifests/1", "a/blobs/uploads/manifests/1", "a/manifests/tags/list", "a/tags/blobs/uploads/",
		"a/blobs/uploads/..", "a/blobs/blobs/uploads/x", "a/manifests/",
	} {
		f.Add(path, "")
		f.Add(path, "registry.lan:5000")
	}

	f.Fuzz(func(t *testing.T, path, ns string) {
		q, ok := parseRequest(&http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/v2/" + path, RawQuery: "ns=" + url.QueryEscape(ns)}})
		var m mux.RouteMatch
		if ok && v2.Router().Match(&http.Request{Method: http.MethodGet, URL: &url.URL{Path: q.path()}}, &m) && m.Vars["name"] != q.repo {
			t.Errorf("%q is %+v, and for the library %v", path, q, m.Vars)
		}
	})
}

func TestDockerHubCannotPoseAsAnotherRegistry(t *testing.T) {
	s, _, err := OpenUpstreams(&table.Memory{})
	if err == nil {
		err = s.SetAllowed([]string{"cluster/**", "registry.lan/**", "nginx"})
	}
	if err != nil {
		t.Fatal(err)
	}

	for image, want := range map[string]bool{
		"cluster/web": true, "registry.lan/web": true, "nginx": true,
		"docker.io/cluster/web": false, "docker.io/registry.lan/web": false, "docker.io/library/cluster/web": false,
	} {
		if x, err := parseRef(image); err != nil || s.isAllowed(x) != want {
			t.Errorf("%s: want allowed %v; error %v", image, want, err)
		}
	}
}
