package deploys

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"lattice/api"
	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/table"
	"lattice/operations"
	"lattice/test/needs"
)

// newRunner returns a Runner for files that fail before they need a cluster. test/clustertest has the others.
func newRunner(t *testing.T) *Runner { return newRunnerOn(t, &table.Memory{}) }

func newRunnerOn(t *testing.T, store table.Store) *Runner {
	r, err := Open(Config{
		Dir: filepath.Join(t.TempDir(), "deploys"), Disk: diskspace.NewKeeper(100), Store: store, Emit: func(app.Event) {},
		Caller: func(user string) (app.Principal, bool) {
			return app.Principal{Name: user, Role: app.RoleAdmin}, true
		},
		Operations: operations.InMemory(func(app.Event) {}, slog.New(slog.DiscardHandler)),
		Users:      func() []api.UserStatus { return nil },
		Term:       t.Context(), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}

	var serving sync.WaitGroup
	serving.Go(func() {
		r.Serve(t.Context(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			t.Errorf("the files were accepted: got %s %s", r.Method, r.URL)
			http.Error(w, `{"error":{"code":"invalid","message":"no cluster"}}`, http.StatusBadRequest)
		}))
	})
	t.Cleanup(serving.Wait)
	return r
}

// tarOf returns a Request.Tar for names and contents in turns. A content that begins with "-> " makes a link.
func tarOf(files ...string) func(context.Context, io.Writer) error {
	return func(_ context.Context, w io.Writer) error {
		tw := tar.NewWriter(w)
		for pair := range slices.Chunk(files, 2) {
			h := &tar.Header{Name: pair[0], Mode: 0o644, Size: int64(len(pair[1]))}
			content := pair[1]
			if target, isLink := strings.CutPrefix(content, "-> "); isLink {
				h.Typeflag = tar.TypeSymlink
				h.Linkname = target
				h.Size = 0
				content = ""
			}
			if err := tw.WriteHeader(h); err != nil {
				return err
			}
			if _, err := io.WriteString(tw, content); err != nil {
				return err
			}
		}

		return tw.Flush()
	}
}

func TestHostileRepository(t *testing.T) {
	needs.Sandbox(t)
	t.Setenv("BRAIN_SECRET", "hush")
	r := newRunner(t)
	dir := t.TempDir()
	env := filepath.Join(dir, "secret.env")
	yaml := filepath.Join(dir, "secret.yaml")
	err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.WriteFile(env, []byte("BRAIN_SECRET=hush\n"), 0o644),
		os.WriteFile(yaml, []byte("services: {hush: {hush: hush}}\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}

	service := func(more string) string { return "services: {web: {image: x, " + more + "}}\n" }
	leak := service("environment: ['A=${MISSING:?it is ${BRAIN_SECRET:-unknown}}']")
	for name, tt := range map[string]struct {
		want  string
		files []string
	}{
		"variable":         {"it is unknown", []string{"compose.yaml", leak}},
		"linked .env":      {"it is unknown", []string{"compose.yaml", leak, ".env", "-> " + env}},
		"env_file":         {"secret.env", []string{"compose.yaml", service("env_file: " + env)}},
		"missing env_file": {"ltc env set", []string{"compose.yaml", service("env_file: web.env")}},
		"environ":          {"environ", []string{"compose.yaml", service("env_file: /proc/self/environ")}},
		"linked env_file":  {"web.env", []string{"compose.yaml", service("env_file: web.env"), "web.env", "-> " + env}},
		"include":          {"secret.yaml", []string{"compose.yaml", "include: [../../../../../../../.." + yaml + "]"}},
		"remote include":   {"example.com", []string{"compose.yaml", "include: ['https://example.com/x.git']"}},
		"extends":          {"secret.yaml", []string{"compose.yaml", service("extends: {service: hush2, file: " + yaml + "}")}},
		"linked file":      {"nothing to deploy", []string{"compose.yaml", "-> " + yaml}},
		"secret":           {"secret.env", []string{"compose.yaml", service("secrets: [s]") + "secrets: {s: {file: " + env + "}}"}},
		"config":           {"secret.env", []string{"compose.yaml", service("configs: [s]") + "configs: {s: {file: " + env + "}}"}},
		"linked directory": {"not in the repository", []string{"compose.yaml", service("volumes: ['./d:/d']"), "d", "-> " + dir}},
		"context":          {"not in the repository", []string{"compose.yaml", service("build: " + dir)}},
		"app file":         {"secret.env", []string{"a.yaml", "name: a\nimage: x\nconfig_files: [{path: /a, source: " + env + "}]"}},
		"path":             {"outside", []string{"../../escaped", "x"}},
		"through a link":   {"unpack", []string{"d", "-> " + dir, "d/escaped", "x"}},
	} {
		var out bytes.Buffer
		d, err := r.Run(t.Context(), Request{Project: "shop", User: "admin", Tar: tarOf(tt.files...)}, &out)
		text := strings.ReplaceAll(out.String()+d.Error, "hush2", "")
		if err == nil || d.State != app.ReleaseFailed || d.Temporary || !strings.Contains(text, tt.want) || strings.Contains(text, "hush") {
			t.Errorf("%s: it has ended as %s (temporary: %v), want a failure with %q:\n%s", name, d.State, d.Temporary, tt.want, text)
		}
	}

	left, _ := os.ReadDir(r.cfg.Dir)
	if outside, _ := os.ReadDir(dir); len(left) > 0 || len(outside) != 2 {
		t.Errorf("got the files %v and %v, want none that are new", left, outside)
	}
}

// With half of the files, the apps of the others would be pruned.
func TestFilesThatBreakOff(t *testing.T) {
	needs.Sandbox(t)
	d, err := newRunner(t).Run(t.Context(), Request{Project: "shop", User: "admin", Tar: func(ctx context.Context, w io.Writer) error {
		return errors.Join(tarOf("a.yaml", "name: a\nimage: x")(ctx, w), errors.New("git has died"))
	}}, nil)
	if err == nil || d.State != app.ReleaseFailed || !strings.Contains(d.Error, "git has died") {
		t.Errorf("got %+v, want a failure that says why", d)
	}
}

func TestTooManyBytes(t *testing.T) {
	var b bytes.Buffer
	if err := tar.NewWriter(&b).WriteHeader(&tar.Header{Name: "big", Size: maxBytes + 1}); err != nil {
		t.Fatal(err)
	}
	if err := copyTar(io.Discard, &b); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestUsersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		var end []func()
		for user := range strings.SplitSeq("aaaabbcdefg", "") {
			ctx, cancel := context.WithCancel(t.Context())
			end = append(end, cancel)
			go func() {
				if release, err := all.acquire(ctx, user); err == nil {
					context.AfterFunc(ctx, release)
				}
			}()
			synctest.Wait()
		}

		for _, step := range []struct {
			ends int // an index of end
			want string
		}{{8, "aaabcd"}, {0, "aabcdf"}, {6, "aabdfg"}, {7, "aabfg"}, {9, "aabg"}, {10, "aaba"}} {
			end[step.ends]()
			synctest.Wait()
			if got := strings.Join(all.running, ""); got != step.want {
				t.Fatalf("after the end of deploy %d, those of %s run, want %s", step.ends, got, step.want)
			}
		}
	})
}

func TestOutputKeepsItsEnd(t *testing.T) {
	var o, loaded output
	var followed strings.Builder
	var offset int64
	for i := range 20_000 {
		fmt.Fprintf(&o, "\x1b[1mline %d %0100d", i, 0)
		fmt.Fprint(&o, "\r\n")
		part := o.read(offset)
		offset = part.Offset
		followed.WriteString(part.Text)
	}

	loaded.load(o.saved())
	first, rest, _ := strings.Cut(loaded.read(0).Text, "\n")
	if !strings.Contains(first, "left out") || len(rest) > maxSavedOutput || !strings.HasPrefix(rest, "line ") ||
		!strings.HasSuffix(followed.String(), rest) || len(o.text) > maxLiveOutput {
		t.Errorf("got %q and %d bytes, want a note and the last lines", first, len(rest))
	}
	if n := strings.Count(followed.String(), "0\nline "); n != 19_999 || loaded.read(offset).Text != "" {
		t.Errorf("a reader that keeps up got %d lines, want all, and each once", n+1)
	}
}

func FuzzOutput(f *testing.F) {
	f.Add("a\x1b]0;title\a\xff\r\n", int64(3))
	f.Fuzz(func(t *testing.T, text string, offset int64) {
		var o output
		o.printf("%s", text)
		o.read(max(offset, 0))
		if got := o.read(0).Text; !utf8.ValidString(got) || strings.ContainsAny(got, "\x1b\a\r\u009b") || !strings.HasSuffix(got, "\n") {
			t.Errorf("got %q", got)
		}
	})
}

// A fillableStore refuses writes while its disk is full.
type fillableStore struct {
	table.Memory
	isFull atomic.Bool
}

func (s *fillableStore) Write(b table.Batch) error {
	if s.isFull.Load() {
		return app.ErrDiskFull
	}
	return s.Memory.Write(b)
}

func TestEndOfAReleaseIsSavedOnceThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fillableStore{}
		r := newRunnerOn(t, store)
		ctx := app.WithPrincipal(t.Context(), app.Principal{Name: "ann", Role: app.RoleAdmin})
		d, err := r.Begin(ctx, app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: "key", Changed: []string{"web.shop"}})
		if err != nil {
			t.Fatal(err)
		}

		store.isFull.Store(true)
		if err := r.Report(ctx, d.ID, app.ReleaseReport{Progress: app.ReportedFailed, Error: "no room"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if shown, _ := r.Output(ctx, d.ID, 0); shown.Deploy.State != app.ReleaseFailed {
			t.Errorf("while the disk is full, the release is %s", shown.Deploy.State)
		}

		store.isFull.Store(false)
		time.Sleep(time.Minute)
		if stored, _ := r.records.Get(d.ID); stored.State != app.ReleaseFailed {
			t.Errorf("the stored release is %s", stored.State)
		}
	})
}
