package grants

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/test/needs"
)

var ann = caller{owner: owner{4321, 4321}}

// newProject returns an issuer, and a project directory with ./data that both belong to ann.
func newProject(t *testing.T) (is *Issuer, dir string) {
	t.Helper()
	needs.Root(t)
	if !hardLinksProtected() {
		t.Skip("fs.protected_hardlinks is off")
	}

	top := t.TempDir()
	key, err := keyfile.Open(filepath.Join(top, "key"))
	dir = filepath.Join(top, "shop")
	must(t, err, os.Chmod(filepath.Dir(top), 0o755), os.MkdirAll(dir+"/data", 0o755),
		os.Chown(dir, 4321, 4321), os.Chown(dir+"/data", 4321, 4321))
	return &Issuer{Key: key, CanMapOwners: func(*os.File) bool { return true }}, dir
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func request(t *testing.T, dir, source string) app.GrantRequest {
	t.Helper()
	var st syscall.Stat_t
	must(t, syscall.Stat(dir, &st))
	return app.GrantRequest{Project: "shop", Dir: dir, Inode: st.Ino, Source: dir + source}
}

func granted(t *testing.T, is *Issuer, who caller, r app.GrantRequest) app.Volume {
	t.Helper()
	g, err := is.issue(who, r)
	must(t, err)
	return app.Volume{Source: r.Source, ReadOnly: r.ReadOnly, Grant: g}
}

func TestCallersGetOnlyWhatTheyCanWriteTo(t *testing.T) {
	is, dir := newProject(t)
	must(t, os.Mkdir(dir+"/roots", 0o755), os.MkdirAll(dir+"/closed/open", 0o700), os.Chmod(dir+"/closed/open", 0o777),
		os.Symlink("/etc", dir+"/link"), syscall.Mkfifo(dir+"/pipe", 0o666), os.Chown(dir+"/pipe", 4321, 4321))
	for source, want := range map[string]string{
		"/roots": "can't write", "/roots/new": "can't write", "/closed/open": "can't reach", "/link": "can't reach",
		"/link/cron.d": "can't reach", "/pipe": "neither", "/../shop/data": "clean", "-2": "outside",
	} {
		if _, err := is.issue(ann, request(t, dir, source)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}

	other := request(t, dir, "/data")
	other.Inode++
	if errorOf(is.issue(ann, other)) == nil {
		t.Error("a directory that the caller sees differently was granted")
	}

	bob := caller{owner: owner{4400, 4400}}
	must(t, os.Chmod(dir, 0o775), os.Chmod(dir+"/data", 0o775))
	if errorOf(is.issue(bob, request(t, dir, "/data"))) == nil {
		t.Error("a user who can only read got a grant")
	}

	bob.groups = []int{4321}
	if v := granted(t, is, bob, request(t, dir, "/data")); v.Grant.UID != 4321 {
		t.Errorf("a member of its group got %+v, want the owner", v.Grant)
	}
}

// Another user could create the path later, as tmux and ssh-agent do in /tmp.
func TestStickyDirectoriesAreOnlyForTheirOwners(t *testing.T) {
	is, dir := newProject(t)
	must(t, os.Mkdir(dir+"/tmp", 0o777), syscall.Chmod(dir+"/tmp", 0o1777), syscall.Chmod(dir+"/data", 0o1777))
	for _, r := range []app.GrantRequest{request(t, dir, "/tmp"), request(t, dir, "/tmp/new"), request(t, dir+"/tmp", "/new")} {
		if _, err := is.issue(ann, r); err == nil || !strings.Contains(err.Error(), "shared") {
			t.Errorf("%+v: got %v, want a refusal", r, err)
		}
	}
	granted(t, is, ann, request(t, dir, "/data"))
}

func errorOf[T any](_ T, err error) error { return err }

func TestAGrantIsOnlyValidAsItWasIssued(t *testing.T) {
	is, dir := newProject(t)
	r := request(t, dir, "/data")
	r.ReadOnly = true
	valid := granted(t, is, ann, r)
	f, err := is.Open("shop", valid)
	must(t, err, f.Close())

	for name, forge := range map[string]func(*app.Volume){
		"source":    func(v *app.Volume) { v.Source = dir },
		"writable":  func(v *app.Volume) { v.ReadOnly = false },
		"user":      func(v *app.Volume) { v.Grant.UID = 0 },
		"group":     func(v *app.Volume) { v.Grant.GID = 0 },
		"directory": func(v *app.Volume) { v.Grant.Dir = filepath.Dir(dir) },
		"proof":     func(v *app.Volume) { v.Grant.Proof = "" },
	} {
		v := valid
		forge(&v)
		if errorOf(is.Open("shop", v)) == nil {
			t.Errorf("it is valid with another %s", name)
		}
	}

	otherCell, _ := newProject(t)
	if errorOf(is.Open("blog", valid)) == nil || errorOf(otherCell.Open("shop", valid)) == nil {
		t.Error("it is valid in another project or on another cell")
	}
}

func TestWhatIsSwappedInLaterIsNotOpened(t *testing.T) {
	for name, swap := range map[string]func(dir string) error{
		"link": func(dir string) error {
			return errors.Join(os.RemoveAll(dir+"/data/db"), os.Symlink("..", dir+"/data/db"))
		},
		"link on the way": func(dir string) error { return errors.Join(os.RemoveAll(dir+"/data"), os.Symlink(".", dir+"/data")) },
		"pipe": func(dir string) error {
			return errors.Join(os.Remove(dir+"/data/db"), syscall.Mkfifo(dir+"/data/db", 0o666))
		},
		"project":         func(dir string) error { return errors.Join(os.Rename(dir, dir+"2"), os.Mkdir(dir, 0o755)) },
		"link to project": func(dir string) error { return errors.Join(os.Rename(dir, dir+"2"), os.Symlink(dir+"2", dir)) },
	} {
		is, dir := newProject(t)
		v := granted(t, is, ann, request(t, dir, "/data/db"))
		f, err := is.Open("shop", v)
		must(t, err, f.Close(), swap(dir))
		if errorOf(is.Open("shop", v)) == nil {
			t.Errorf("%s: it was opened", name)
		}
	}
}

func TestTheOwnerStaysWhenAContainerChangesIt(t *testing.T) {
	is, dir := newProject(t)
	r := request(t, dir, "/new/db")
	before := granted(t, is, ann, r)
	f, err := is.Open("shop", before)
	must(t, err, f.Close())
	var st syscall.Stat_t
	must(t, syscall.Stat(r.Source, &st))
	if st.Uid != 4321 || st.Gid != 4321 {
		t.Errorf("the new directory belongs to %d:%d", st.Uid, st.Gid)
	}

	must(t, os.Chown(r.Source, 1001, 1001), os.Chmod(r.Source, 0o700))
	if after := granted(t, is, ann, r); after != before {
		t.Errorf("got %+v, want %+v", after, before)
	}

	must(t, os.Chown(r.Source, 0, 0))
	if errorOf(is.issue(ann, r)) == nil {
		t.Error("it is granted although root has taken it")
	}
}

func TestTheSocketAnswersEachRequest(t *testing.T) {
	is, dir := newProject(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- is.Serve(ctx, slog.New(slog.DiscardHandler)) }()
	defer func() { cancel(); <-done }()

	conn, err := net.Dial("unix", is.Socket())
	for start := time.Now(); err != nil && time.Since(start) < time.Minute; time.Sleep(time.Millisecond) {
		conn, err = net.Dial("unix", is.Socket())
	}

	must(t, err)
	defer conn.Close()

	for source, wantGrant := range map[string]bool{"/data": true, "/.ssh": false} {
		var r app.GrantResponse
		must(t, json.NewEncoder(conn).Encode(request(t, dir, source)), json.NewDecoder(conn).Decode(&r))
		if (r.Grant.Proof != "") != wantGrant || (r.Refusal == "") != wantGrant {
			t.Errorf("%s: got %+v", source, r)
		}
	}
}

func FuzzCheck(f *testing.F) {
	f.Add("/home/ann", "/home/ann/.config/x")
	f.Fuzz(func(t *testing.T, dir, source string) {
		dir = filepath.Join("/", dir)
		source = filepath.Join("/", source)
		if (places{}).check(dir, source, 0) == nil && (!strings.HasPrefix(source+"/", dir+"/") || strings.HasPrefix(source+"/", "/etc/")) {
			t.Errorf("%q in %q qualifies", source, dir)
		}
	})
}
