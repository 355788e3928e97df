package main

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// The Accept headers of two kinds of visitors.
const (
	browser = "text/html,*/*;q=0.8"
	curl    = "*/*"
)

func instanceOn(volume string) instance {
	in := fromEnv(getenv(map[string]string{"INSTANCE_INDEX": "2", "INSTANCE_GUID": "g"}))
	in.guestbook = openGuestbook(volume)
	return in
}

// visit gets a path, or posts a form to it, and checks the status and parts of the response.
func visit(t *testing.T, in instance, accept, path, form string, status int, parts ...string) *httptest.ResponseRecorder {
	t.Helper()
	req := httptest.NewRequest("GET", path, strings.NewReader(form))
	req.Header.Set("Accept", accept)
	if form != "" {
		req.Method = "POST"
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	rec := httptest.NewRecorder()
	in.handler().ServeHTTP(rec, req)
	missing := func(part string) bool { return !strings.Contains(rec.Body.String(), part) }
	if rec.Code != status || slices.ContainsFunc(parts, missing) {
		t.Errorf("%s %.60s: want %d with %q, got %d:\n%s", path, form, status, parts, rec.Code, rec.Body)
	}
	return rec
}

func expectErased(t *testing.T, g *guestbook, what string) {
	t.Helper()
	var out strings.Builder
	if code := runErase(g, &out, &out); code != 0 || out.String() != "Erased "+what+".\n" {
		t.Errorf("erase: exit code %d: %s", code, &out)
	}
}

func TestGuestbookOnAVolume(t *testing.T) {
	volume := t.TempDir()
	visit(t, instanceOn(volume), curl, "/guestbook", "name=Ann&message=two%0Alines", 200, "kept on a volume")
	visit(t, instanceOn(volume), browser, "/guestbook", "name=Zoë&message=Hi", 303)
	visit(t, instanceOn(volume), curl, "/guestbook", "", 200, "Zoë: Hi\nAnn: two lines\n")
	visit(t, instanceOn(volume), browser, "/", "", 200, "Hello from hello!", "Instance 2", "2 entries", "Zoë")

	expectErased(t, openGuestbook(volume), "2 entries")
	visit(t, instanceOn(volume), curl, "/guestbook", "", 200, "Nobody has signed yet.")
}

func TestGuestbookWithoutAVolume(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	in := instanceOn(filepath.Join(t.TempDir(), "missing"))
	visit(t, in, curl, "/guestbook", "name=Ann&message=Hi", 200, "loses them")
	visit(t, in, browser, "/guestbook", "name=Bob&message=Hi", 200, "loses them", ">Ann<", ">Bob<")
}

func TestInstancesShareAGuestbook(t *testing.T) {
	const instances = 20
	volume := t.TempDir()
	var visitors sync.WaitGroup
	for i := range instances {
		visitors.Go(func() {
			visit(t, instanceOn(volume), curl, "/guestbook", fmt.Sprint("name=Ann&message=", i), 200)
			visit(t, instanceOn(volume), curl, "/guestbook", "", 200, fmt.Sprintln("Ann:", i))
		})
	}
	visitors.Wait()
	visit(t, instanceOn(volume), browser, "/", "", 200, countEntries(instances))
}

func TestBadEntriesChangeNothing(t *testing.T) {
	volume := t.TempDir()
	in := instanceOn(volume)
	for _, c := range []struct{ form, want string }{
		{"name=+&message=Hi", "name must have 1 to 40"},
		{"name=Ann&message=" + strings.Repeat("x", maxMessage+1), "message must have 1 to 280"},
		{"name=Ann&message=%1B[2J", "control characters"},
		{"name=Ann&message=%E2%80%AEabc", "control characters"},
		{"name=%E2%80%8B+%E2%80%8B&message=Hi", "name must have 1 to 40"},
		{"name=%FF&message=Hi", "UTF-8"},
		{"name=Ann&message=Hi&more=" + strings.Repeat("x", maxForm), "too large"},
	} {
		visit(t, in, curl, "/guestbook", c.form, 400, c.want)
		visit(t, in, browser, "/guestbook", c.form, 400, c.want)
	}

	req := httptest.NewRequest("POST", "/guestbook", nil)
	req.Header.Set("Sec-Fetch-Site", "cross-site")
	rec := httptest.NewRecorder()
	in.handler().ServeHTTP(rec, req)
	if rec.Code != 403 {
		t.Errorf("another site's form got %d, want 403", rec.Code)
	}

	if files, err := os.ReadDir(volume); err != nil || len(files) > 0 {
		t.Errorf("the volume has %v (%v), want nothing", files, err)
	}
}

func TestEntriesAreEscaped(t *testing.T) {
	in := instanceOn(t.TempDir())
	attack := url.QueryEscape(`<script>"${host}`)
	const escaped = "&lt;script&gt;&#34;${host}"

	visit(t, in, curl, "/guestbook", "name="+attack+"&message="+attack, 200)
	visit(t, in, browser, "/", "", 200, escaped+"</b>", escaped+"</p>")
	visit(t, in, browser, "/guestbook", "name="+attack, 400, `value="`+escaped+`"`)
	if got := visit(t, in, curl, "/guestbook", "", 200).Header().Get("Content-Type"); !strings.HasPrefix(got, "text/plain") {
		t.Errorf("the unescaped list is %s", got)
	}
}

func TestFullGuestbookKeepsItsEntries(t *testing.T) {
	in := instanceOn(t.TempDir())
	largest := entry{Name: strings.Repeat("<", maxName), Message: strings.Repeat("<", maxMessage)}
	if err := in.guestbook.save(slices.Repeat([]entry{largest}, maxEntries-1)); err != nil {
		t.Fatal(err)
	}

	visit(t, in, curl, "/guestbook", "name=Ann&message="+url.QueryEscape(strings.Repeat("🎉", maxMessage)), 200)
	visit(t, in, browser, "/guestbook", "name=Bob&message=Hi", 409, "is full", "<h2>500 entries", ">Ann<")
	if data, err := os.ReadFile(in.guestbook.path); err != nil || len(data) > 1<<20 {
		t.Errorf("the file has %d bytes (%v), want at most 1 MiB", len(data), err)
	}
}

func TestFullDiskKeepsTheEntries(t *testing.T) {
	in := instanceOn(t.TempDir())
	visit(t, in, curl, "/guestbook", "name=Ann&message=Hi", 200)
	if err := os.Symlink("/dev/full", in.guestbook.path+".new"); err != nil {
		t.Fatal(err)
	}
	visit(t, in, browser, "/guestbook", "name=Bob&message=Hi", 500, "no space left", "1 entry", ">Ann<")
	expectErased(t, in.guestbook, "1 entry")
}

func TestDamagedGuestbookIsKeptUntilErased(t *testing.T) {
	const damaged = `[{"name":"Ann"`
	in := instanceOn(t.TempDir())
	if err := os.WriteFile(in.guestbook.path, []byte(damaged), 0o644); err != nil {
		t.Fatal(err)
	}

	visit(t, in, browser, "/", "", 500, "is damaged")
	visit(t, in, curl, "/guestbook", "", 500, "is damaged")
	visit(t, in, curl, "/guestbook", "name=Bob&message=Hi", 500, "is damaged")
	if data, err := os.ReadFile(in.guestbook.path); string(data) != damaged {
		t.Errorf("the file has %q (%v)", data, err)
	}

	expectErased(t, in.guestbook, "the damaged guestbook")
	visit(t, in, curl, "/guestbook", "name=Bob&message=Hi", 200)
}

func FuzzEntry(f *testing.F) {
	f.Add("<b>Ann", "two\nlines")
	tags := strings.Count(entriesHTML([]entry{{}}), "<")
	f.Fuzz(func(t *testing.T, name, message string) {
		e, err := newEntry(name, message, time.Time{})
		if err != nil {
			return
		}
		if got := entriesHTML([]entry{e}); strings.Count(got, "<") != tags || strings.ContainsAny(got, "\x00\x1b\r\n") {
			t.Errorf("got %q", got)
		}
	})
}
