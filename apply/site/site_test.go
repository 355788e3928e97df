package site

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"lattice/app"
	"lattice/internal/siteserver"
)

// directoryOf makes files that have their names as their content, and others with the given content. "->" starts a link's target.
func directoryOf(t *testing.T, names string, others map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name, content string) {
		name = filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(name), 0o755)
		if target, isLink := strings.CutPrefix(content, "->"); isLink {
			err = errors.Join(err, os.Symlink(target, name))
		} else {
			err = errors.Join(err, os.WriteFile(name, []byte(content), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	for name := range strings.FieldsSeq(names) {
		write(name, name)
	}
	for name, content := range others {
		write(name, content)
	}
	return dir
}

func prepareAll(dir string) (Site, error) { return Prepare(dir, dir) }

func filesIn(t *testing.T, dir string) string {
	t.Helper()
	var names []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && name != siteserver.RulesFile {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(names, " ")
}

func TestOnlyTheSiteIsPublished(t *testing.T) {
	type files = map[string]string
	key := "-----BEGIN OPENSSH " + "PRIVATE KEY-----\n" + strings.Repeat("A", 70)
	for name, c := range map[string]struct {
		names      string
		others     files
		want, note string
	}{
		"dotfiles and settings": {
			"index.html .env .well-known/a .well-known/.b docs/.cache/c CNAME docs/CNAME .gitmodules", files{"_redirects": "", "_headers": ""},
			".well-known/a docs/CNAME index.html", ""},
		"keys, data and code": {
			"index.html config/master.key prod.env dump.sql forms/contact.php chart.go/index.html", nil,
			"chart.go/index.html index.html", `"config/master.key", "dump.sql", "forms/contact.php", "prod.env"; a line such as !master.key`},
		"whatever their names": {
			"index.html CONFIG.PHP db.sql.gz", files{"deploy_key": key, "account.json": strconv.Quote(key), "howto.html": key, "sample": key,
				".surgeignore": "!sample"}, "howto.html index.html sample", `"CONFIG.PHP", "account.json", "db.sql.gz", "deploy_key";`},
		"lists beside the settings": {
			"public/index.html public/drafts/a public/b public/ca.pem",
			files{NetlifyFile: "build.publish = 'public'", ".surgeignore": "drafts\n!ca.pem", ".dockerignore": "public/b"}, "ca.pem index.html", ""},
		"a list without the site": {
			"public/index.html", files{NetlifyFile: "build.publish = 'public'", ".dockerignore": "public"}, "index.html", ""},
		"on request": {"index.html ca.pem key.pem", files{".surgeignore": "!ca.pem"}, "ca.pem index.html", `"key.pem"`},
		"Surge's list, from Windows": {
			"index.html drafts/a.html api/package.json", files{".surgeignore": "\ufeffdrafts/\r\napi\r\n"}, "index.html", ""},
		"Docker's list": {
			"index.html drafts/a.html drafts/b.html", files{".dockerignore": ".*\ndrafts\n!drafts/b.html"}, "drafts/b.html index.html", ""},
		"copied libraries": {"index.html vendor/ui/package.json js/server.js", nil, "index.html js/server.js vendor/ui/package.json", ""},
		"Netlify's directory": {
			"index.html notes.txt web/public/index.html", files{NetlifyFile: "[build]\nbase = 'web'\npublish = '/public/'"}, "index.html", ""},
		"Netlify's functions": {
			"index.html api/mail.js Dockerfile.dev", files{NetlifyFile: "[build]\npublish = '.'\nfunctions = 'api'"},
			"index.html", `"Dockerfile.dev", "api"`},
		"Netlify's command": {"index.html", files{NetlifyFile: "[build]\ncommand = 'make'"}, "index.html", "isn't run"},
		"links": {
			"index.html .env", files{"good": "->index.html", "env": "->.env", "out": "->/etc/passwd", "loop": "->loop"},
			"good index.html", `"env", "loop", "out"`},
		"links to directories": {
			"index.html docs/a", files{"docs/top": "->..", "alias": "->docs", "docs/outside": "->../..", "chain": "->docs/outside"},
			"alias docs/a docs/top index.html", `"chain", "docs/outside"`},
		"missing submodules": {
			"index.html theme/.lattice-missing tests/.lattice-missing", files{".surgeignore": "tests/*"}, "index.html theme/.lattice-missing", ""},
		"a page elsewhere":    {"en/index.html", files{"_redirects": "/ /en/ 302"}, "en/index.html", ""},
		"only the app's page": {"200.html", nil, "200.html", ""},
	} {
		s, err := prepareAll(directoryOf(t, c.names, c.others))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}

		notes := strings.Join(s.Notes, "\n")
		if got := filesIn(t, s.Dir); got != c.want || !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
			t.Errorf("%s: got %q and the notes %q, want %q and %q", name, got, notes, c.want, c.note)
		}
	}
}

func TestWhatCanNotBeServedIsRefused(t *testing.T) {
	const password = "correct-horse"
	for _, c := range []struct{ file, content, want string }{
		{"Cargo.toml", "", `the source of a server or a build: "Cargo.toml"`},
		{"server.js", "", `"server.js"`},
		{"Dockerfile.prod", "", `"Dockerfile.prod"`},
		{"backend/requirements.txt", "", `"backend/requirements.txt"`},

		{".dockerignore", "*.html", "has no page"},
		{".surgeignore", "index.html", "has no page"},
		{"_redirects", "/* /404.html 404!", "has no page"},
		{NetlifyFile, "[build]\npublish = 'public'\ncommand = 'hugo'", "run it yourself"},
		{NetlifyFile, "[build]\npublish = '..'", `publishes "..", which isn't`},

		{"AUTH", "user:" + password, "AUTH: it asks for a login"},
		{"_headers", "/*\n  basic-auth: user:" + password, "_headers, line 2: it asks for a login"},
		{"_redirects", "/admin/* 200! Role=admin", "_redirects, line 1: it asks for a login"},
		{NetlifyFile, "[[headers]]\nfor = '/*'\nvalues.Basic-Auth = 'user:" + password + "'", "headers 1: it asks for a login"},
		{NetlifyFile, "[[redirects]]\nfrom = '/*'\nconditions = {Role = ['admin']}", "redirect 1: it asks for a login"},
		{"docs/.htaccess", "# f\xfcr alle\r\n  Require valid-user\r\n", "docs/.htaccess: it asks for a login"},

		{"_redirects", "# API\n\n/api/* https://api.example.com/:splat 200", "line 3: the file server can't pass requests on"},
		{"_redirects", "/api/* /.netlify/functions/:splat 200", "can't pass requests on"},
		{"_redirects", "/ /de 302 Language=de", `the condition "Language"`},
		{"_redirects", "/a", "doesn't say where it leads"},
		{"_redirects", "/a b", "FROM TO STATUS"},
		{"_redirects", "/a /b 999", "the status 999"},
		{"_redirects", "/a /b\n/f\xfcr /c", "_redirects: line 2"},
		{"ROUTER", "/a /b", "STATUS FROM TO"},
		{"_headers", "X-Frame-Options: DENY", "line 1: write a path"},
		{"_headers", "/*\n  My Name: 1", "doesn't allow such a header"},
		{NetlifyFile, "[build\n", "netlify.toml: line"},

		{"_redirects", strings.Repeat("/a /b\n", MaxRules+1), "the limit is 20000"},
		{"_headers", strings.Repeat("#", MaxFileBytes+1), "_headers: file is too large"},
		{NetlifyFile, "a = " + strings.Repeat("{a = ", MaxFileBytes/6), NetlifyFile},
	} {
		_, err := prepareAll(directoryOf(t, "index.html", map[string]string{c.file: c.content}))
		if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), password) {
			t.Errorf("%s with %.60q: got %.300v, want %q", c.file, c.content, err, c.want)
		}
		if errors.Is(err, ErrRestricted) != strings.Contains(c.want, "login") {
			t.Errorf("%s with %.60q: ErrRestricted doesn't fit %.300v", c.file, c.content, err)
		}
	}
}

func TestAChosenDirectoryGetsTheSettingsThatPublishIt(t *testing.T) {
	top := directoryOf(t, "package.json web/dist/index.html web/other/index.html", map[string]string{
		NetlifyFile: "build = {base = 'web', publish = 'dist', command = 'vite build'}\nredirects = [{from = '/*', to = '/', status = 200}]",
	})
	for dir, want := range map[string]int{"web/dist": 200, "web/other": 404} {
		s, err := Prepare(top, filepath.Join(top, dir))
		if err != nil || len(s.Notes) > 0 {
			t.Fatalf("%s: got %v and the notes %q", dir, err, s.Notes)
		}
		served, err := siteserver.Open(os.DirFS(s.Dir))
		if err != nil {
			t.Fatal(err)
		}
		if got := served.Answer(siteserver.Request{Path: "/orders/7"}); got.Status != want {
			t.Errorf("%s: got %+v, want the status %d", dir, got, want)
		}
	}
}

func TestAMissingSubmoduleIsNamedAsTheCause(t *testing.T) {
	_, err := prepareAll(directoryOf(t, "", map[string]string{
		NetlifyFile: "build.publish = 'public'", ".gitmodules": "[submodule \"public\"]\npath = public\nurl = ../pages", "public/.git": "",
	}))
	if err == nil || !strings.Contains(err.Error(), "git submodule update") {
		t.Errorf("got %v", err)
	}
}

func TestTheRulesOfAllFilesAreFollowed(t *testing.T) {
	s, err := prepareAll(directoryOf(t, "index.html about.html", map[string]string{
		"_redirects": "\ufeff# Moved\r\n/caf%C3%A9\t/about  # since May\r\n/shop id=:id /item/:id 302\r\n" +
			"https://old.example.com/* https://example.com/:splat 308!\r\n",
		"ROUTER":   "307 /blog/:title /articles/:title",
		"_headers": "/*\n  X-Frame-Options: DENY\n  Content-Length: 1",
		NetlifyFile: "[[redirects]]\nfrom = '/café'\nto = '/never'\n[[redirects]]\nfrom = '/*'\nto = 'index.html'\nstatus = 200\n" +
			"[[headers]]\nfor = '/about'\n[headers.values]\ncache-control = '''\n public,\n max-age=60'''",
		siteserver.RulesFile: "->about.html",
	}))
	if err != nil {
		t.Fatal(err)
	}
	served, err := siteserver.Open(os.DirFS(s.Dir))
	if err != nil {
		t.Fatal(err)
	}

	for target, want := range map[string]string{
		"/caf%C3%A9":                  "301 /about DENY no-cache",
		"/shop?id=7":                  "302 /item/7 DENY no-cache",
		"https://old.example.com/a/b": "308 https://example.com/a/b DENY no-cache",
		"/blog/first":                 "307 /articles/first DENY no-cache",
		"/orders/7":                   "200 index.html DENY no-cache",
		"/_redirects":                 "200 index.html DENY no-cache",
		"/about":                      "200 about.html DENY public, max-age=60",
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest("GET", target, nil)
		r.Header.Set("X-Forwarded-Proto", "https")
		served.ServeHTTP(w, r)

		h := w.Header()
		got := fmt.Sprintf("%d %s%s %s %s", w.Code, h.Get("Location"), w.Body, h.Get("X-Frame-Options"), h.Get("Cache-Control"))
		if got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("/a/:b/* c=:d /e/:splat 301!\n301 /f /g")
	f.Add("/*\n  Name: value")
	f.Fuzz(func(t *testing.T, text string) {
		ofNetlify, _ := parseRedirects("_redirects", text, netlifyLine)
		ofSurge, _ := parseRedirects("ROUTER", text, surgeLine)
		for _, r := range append(ofNetlify, ofSurge...) {
			if !strings.HasPrefix(r.From.Path, "/") || (isURL(r.To) && !r.SendsElsewhere()) || r.Status < 200 || r.Status > 599 {
				t.Errorf("the server can't follow %+v", r)
			}
		}

		headers, _ := parseHeaders("_headers", text)
		for _, h := range headers {
			if strings.ContainsAny(fmt.Sprint(h.Values), "\r\n") {
				t.Errorf("%q would add other headers", h.Values)
			}
		}
	})
}
