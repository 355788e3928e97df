package plan

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/source"
	"lattice/registry/archive"
)

// A history is the state of the project shop after some deploys, each from a new checkout on a machine without a cell.
type history struct {
	apply.State
	t     *testing.T
	leave []string
	files []string // that the checkouts have
	image string   // the attribute for it; empty: one that is pulled
}

func newHistory(t *testing.T) *history {
	return &history{t: t, State: apply.State{Projects: []app.Project{{Name: "shop"}}}, files: []string{"app.db"}}
}

// deploy plans services such as "db ./data:/data, web", and stores the result. It returns their mounts, or why it is refused.
func (h *history) deploy(services string) string {
	h.t.Helper()
	file := "volumes: {data: , other: , outside: {external: true}}\nservices:\n"
	for service := range strings.SplitSeq(services, ", ") {
		words := strings.Fields(service)
		file += fmt.Sprintf("  %s: {%s, volumes: [%s]}\n", words[0], cmp.Or(h.image, "image: box"), strings.Join(words[1:], ", "))
	}

	dir := filepath.Join(h.t.TempDir(), "shop")
	err := errors.Join(os.MkdirAll(dir+"/src", 0o755), os.WriteFile(dir+"/compose.yaml", []byte(file), 0o644))
	for _, name := range h.files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	}

	f, loadErr := source.Load(h.t.Context(), source.Source{Dir: dir, LeaveData: h.leave})
	if err = errors.Join(err, loadErr); err != nil {
		h.t.Fatal(err)
	}

	layout, err := directories.Place(h.t.Context(), new(apply.Env), f, h.State, false) // it asks no cell
	if err != nil {
		return err.Error()
	}
	d, err := New(f, layout, h.State, Options{Prune: true})
	if failure, ok := errors.AsType[*apply.Failure](err); ok {
		_, name, _ := strings.Cut(failure.Hint, "--leave-data ")
		return "refused " + strings.TrimSuffix(name, "; nothing is deleted")
	}

	var result []string
	orphaned := d.OrphanedVolumes(h.State)
	h.down()
	for _, s := range d.Steps {
		if s.IsApp() {
			h.store(s.Want)
		}
		for _, v := range s.Want.Volumes {
			result = append(result, path.Join(v.Source, v.Subpath))
		}
	}
	for _, data := range d.Unused {
		result = append(result, "unused "+data.String())
	}
	for _, v := range orphaned {
		result = append(result, "orphaned "+v.Name)
	}
	return strings.Join(result, " ")
}

func (h *history) store(a app.App) {
	h.Apps = append(h.Apps, app.Status{App: a})
	h.Projects[0] = h.Projects[0].AfterCreationOf(a.Name)
	h.Projects[0].Directories = app.RecordDirectories(h.Projects[0].Directories, &app.App{}, &a)
	for _, v := range a.NamedVolumes() {
		if key := v.Key(a.Name, 0); apply.FindVolume(h.Volumes, key).ID == "" {
			stored := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key}
			h.Volumes = append(h.Volumes, app.VolumeStatus{StoredVolume: stored.MountedAs(v)})
		}
	}
}

// has adds a service with a volume at /d.
func (h *history) has(service string, v app.Volume) {
	v.Path = "/d"
	a := app.App{Name: service + ".shop", Spec: app.Spec{Image: "box", Volumes: []app.Volume{v}}}
	a.ApplySet = "shop"
	a.AppliedFrom = "a:/srv/shop"
	a.PlacementRules.Cell = "a"
	h.store(a)
}

func (h *history) down() {
	exists := func(key app.VolumeKey) bool { return apply.FindVolume(h.Volumes, key).ID != "" }
	for _, s := range h.Apps {
		h.Projects[0] = h.Projects[0].AfterRemovalOf(s.App, exists)
	}
	h.Apps = nil
}

// expect deploys services. want may have * for the digest in a name.
func (h *history) expect(services, want string) {
	h.t.Helper()
	got := h.deploy(services)
	if matches, _ := path.Match(want, got); !matches {
		h.t.Errorf("%s: got %q, want %q", services, got, want)
	}
}

func TestDeploysKeepDataOrAreRefused(t *testing.T) {
	for _, c := range []struct{ name, first, second, want string }{
		{"one inside another", "a", "a ./src:/d, b ./src/up:/d:ro", "src src/up"},
		{"inside a read-only one", "a", "a ./src:/d:ro, b ./src/up:/d", "src src/up"},
		{"the outer one comes later", "b ./src/up:/d", "a ./src:/d, b ./src/up:/d", "src src_up src_up"},
		{"the outer one goes", "a ./src:/d, b ./src/up:/d", "b ./src/up:/d", "src/up"},
		{"the writer goes", "a ./src:/d, b ./src:/d:ro", "b ./src:/d:ro", "src"},
		{"a file", "a", "a ./app.db:/f, b ./app.db:/f:ro", "app-db/.lattice-file/app.db app-db/.lattice-file/app.db"},
		{"a directory like a volume", "a data:/d", "a data:/d, b ./data:/d", "data data-*"},
		{"a directory like an anonymous volume", "a /x", "a /x, b ./path/x:/d", "path_x path_x-*"},
		{"a renamed service with a directory", "a ./src:/d", "b ./src:/d", "src"},
		{"a renamed service with an anonymous volume", "a /d", "b /d", "refused a.shop/path_d/0"},
		{"another service with another volume", "a data:/d", "b other:/d", "other unused volume data.shop"},
		{"anonymous to named", "a /d", "a data:/d", "refused a.shop/path_d/0"},
		{"another name", "a data:/d", "a other:/d", "refused data.shop"},
		{"volume to directory", "a data:/d", "a ./data:/d", "refused data.shop"},
		{"volume to host path", "a data:/d", "a /srv/d:/d", "refused data.shop"},
		{"host path to volume", "a /srv/d:/d", "a data:/d", "refused /srv/d"},
		{"another directory of that name", "a ../x/db:/d", "a ../y/db:/d", "refused db.shop"},
		{"another host path", "a /srv/d:/d", "a /srv/e:/d", "/srv/e unused /srv/d"},
		{"a volume that exists", "a data:/d other:/e", "a other:/d", "other unused volume data.shop"},
		{"another path in the container", "a data:/d", "a data:/e other:/d", "data other"},
		{"a removed service", "a data:/d, b", "b", "unused volume data.shop"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHistory(t)
			h.deploy(c.first)
			h.expect(c.second, c.want)

			name, refused := strings.CutPrefix(c.want, "refused ")
			if !refused {
				mounts, _, _ := strings.Cut(c.want, "unused")
				h.expect(c.second, strings.TrimSpace(mounts))
				return
			}
			h.leave = []string{name}
			if got := h.deploy(c.second); !strings.Contains(got, "unused") || !strings.HasSuffix(got, name) {
				t.Errorf("with --leave-data: got %q, want %s to be unused", got, name)
			}
		})
	}
}

func TestDownDoesNotHideThatAVolumeIsReplaced(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"a data:/d", "a other:/d", "refused data.shop"},
		{"a data:/d", "a ./data:/d", "refused data.shop"},
		{"a data:/d", "a /d", "refused data.shop"},
		{"a data:/d", "a data:/d other:/e", "data other"},
		{"a data:/d", "a other:/e", "other unused volume data.shop"},
		{"a data:/d:ro", "a other:/d", "other unused volume data.shop"},
		{"a /d", "a data:/d", "data"},
	} {
		h := newHistory(t)
		h.deploy(c.first)
		h.down()
		h.expect(c.second, c.want)
	}

	h := newHistory(t)
	h.deploy("a data:/d")
	h.down()
	h.leave = []string{"data.shop"}
	h.expect("a other:/d", "other unused volume data.shop")

	h.leave = nil
	h.down()
	h.Volumes = h.Volumes[:1]
	h.expect("a other:/d", "other unused volume data.shop")
}

func TestAnExternalVolumeHasToExist(t *testing.T) {
	h := newHistory(t)
	h.expect("a outside:/d", "refused outside")
	h.leave = []string{"outside"}
	h.expect("a outside:/d", "outside.default")

	h.leave = nil
	h.expect("a outside:/d, b outside:/d", "outside.default outside.default")
	h.Volumes = nil
	h.expect("a outside:/d", "outside.default")
}

func TestEditsKeepDataOrAreRefused(t *testing.T) {
	withVolume := func(text string) app.Status {
		a := app.App{Name: "db", Spec: app.Spec{ImageVolumes: []string{"/d"}}}
		if text != "" {
			v, err := app.ParseVolume(text)
			if err != nil {
				t.Fatal(err)
			}
			a.Volumes = []app.Volume{v}
		}
		return app.Status{App: a}
	}

	var volumes []app.VolumeStatus
	for _, name := range []string{"path_d", "data", "restored"} {
		volumes = append(volumes, app.VolumeStatus{StoredVolume: app.StoredVolume{ID: name, VolumeKey: app.VolumeKey{App: "db", Name: name}}})
	}

	for _, c := range []struct{ before, after, lost string }{
		{"", "new:/d", "db/path_d/0"},
		{"data:/d", "new:/d", "db/data/0"},
		{"data:/d", "/srv/d:/d", "db/data/0"},
		{"/srv/d:/d", "new:/d", "/srv/d"},
		{"", "new:/e", ""},
		{"", "none:/d", ""},
		{"data:/d", "restored:/d", ""},
		{"data:/d", "data:/d:shared", ""},
		{"unused:/d", "new:/d", ""},
	} {
		before, after := withVolume(c.before), withVolume(c.after).App
		failure, isRefused := errors.AsType[*apply.Failure](CheckEdit(before, after, volumes, nil))
		if isRefused != (c.lost != "") || (isRefused && !strings.Contains(failure.Hint, "--leave-data "+c.lost)) {
			t.Errorf("from %q to %q: got %+v, want a refusal for %q", c.before, c.after, failure, c.lost)
		}
		if err := CheckEdit(before, after, volumes, []string{c.lost}); err != nil {
			t.Errorf("from %q to %q with --leave-data: %v", c.before, c.after, err)
		}
	}

	uploaded := withVolume("new:/d").App
	uploaded.Volumes[0].Files = "sha256:1"
	if err := CheckEdit(withVolume("/srv/d:/d"), uploaded, volumes, nil); err != nil {
		t.Errorf("a host path can't be turned into a volume: %v", err)
	}
}

func TestEachDirectoryKeepsAVolumeOfItsOwn(t *testing.T) {
	long := "./" + strings.Repeat("x", app.MaxNameBytes)
	names := []string{
		"../a/db", "../b/db", "./db", "./DB", "~/no-such-dir/db", "./a/b", "./a_b", "./data", "./ä", "./ö", long + "1", long + "2",
	}
	for _, x := range names {
		for _, y := range slices.DeleteFunc(slices.Clone(names), func(y string) bool { return y == x }) {
			h := newHistory(t)
			first := h.deploy("b " + x + ":/d")
			h.down()
			both := strings.Fields(h.deploy("a " + y + ":/d, b " + x + ":/d"))
			if len(both) != 2 || both[0] == first || both[1] != first {
				t.Fatalf("%s had %s; with %s before it: got %q", x, first, y, both)
			}
			h.down()
			h.expect("c "+y+":/e", both[0])
		}
	}
}

func TestMountedDataIsNotReplacedByACopy(t *testing.T) {
	for _, services := range []string{"a ./src:/d", "b ./src:/e", "b ./src/up:/e", "b .:/e", "a data:/d"} {
		for _, down := range []bool{false, true} {
			h := newHistory(t)
			h.has("a", app.Volume{Source: "/srv/shop/src", Grant: app.Grant{Dir: "/srv/shop", Proof: "x"}})
			if down {
				h.down()
			}
			h.expect(services, "refused ./src")
		}
	}

	h := newHistory(t)
	h.expect("a ./src:/d", "src")
	h.down()
	h.has("a", app.Volume{Source: "/srv/shop/src", Grant: app.Grant{Dir: "/srv/shop", Proof: "x"}})
	h.down()
	h.expect("a ./src:/d", "refused ./src") // the volume is older
	h.leave = []string{"src"}
	h.expect("a ./src:/d", "src unused /srv/shop/src")
	h.leave = nil
	h.down()
	h.expect("a ./src:/d", "src")
}

func TestCopiesOfEarlierVersionsKeepTheirUsers(t *testing.T) {
	for _, c := range []struct{ a, b, services, want string }{
		{"db", "db", "a ../x/db:/d, b ../y/db:/d, c ../z/db:/d", "db db db-*"},
		{"src", "src_up", "a ./src:/d, b ./src/up:/d", "src src_up"},
		{"data-12345678", "db", "a ./data:/d, b ./db:/d", "data-12345678 db"},
		{"other", "db", "a ./other:/d, b other:/e", "the volume other.shop has the data of ./other, *"},
	} {
		h := newHistory(t)
		h.has("a", app.Volume{Source: c.a, Shared: true, Files: "x"})
		h.has("b", app.Volume{Source: c.b, Shared: true, Files: "x"})
		h.expect(c.services, c.want)
		h.down()
		h.expect(c.services, c.want)
	}
}

func TestACopiedFileStaysAFileInACheckoutWithoutIt(t *testing.T) {
	h := newHistory(t)
	want := h.deploy("a ./app.db:/f")
	h.files = nil
	h.expect("a ./app.db:/f", want)
}

func TestAnotherCheckoutDoesNotOverwriteAFileThatWasMounted(t *testing.T) {
	nothing, err := archive.PackNothing()
	if err != nil {
		t.Fatal(err)
	}
	uploaded := func(h *history) string {
		h.expect("a ./app.db:/d", "app-db/.lattice-file/app.db")
		return h.Apps[0].App.Volumes[0].Files
	}
	local := uploaded(newHistory(t))

	for _, c := range []struct {
		name          string
		mounted, down bool
		copied, want  string
	}{
		{"other content", true, false, "rows", nothing.Digest},
		{"after down", true, true, "rows", nothing.Digest},
		{"the same content", true, false, local, local},
		{"never mounted", false, false, "rows", local},
	} {
		h := newHistory(t)
		if c.mounted {
			h.has("a", app.Volume{Source: "/srv/shop/app.db", Grant: app.Grant{Dir: "/srv/shop", File: true, Proof: "x"}})
			h.down()
		}
		h.has("a", app.Volume{Source: "app-db", Subpath: ".lattice-file/app.db", Shared: true, CopyOf: "./app.db", Files: c.copied})
		if c.down {
			h.down()
		}

		if got := uploaded(h); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		if got := uploaded(h); got != local {
			t.Errorf("%s: the next deploy got %s, want the file, for the cell to compare", c.name, got)
		}
	}
}

func TestAConvertedHostPathStaysAVolume(t *testing.T) {
	h := newHistory(t)
	h.has("a", app.Volume{Source: "db", Shared: true, CopyOf: "/srv/db", ComposeName: "directory a:/srv/db"})
	h.expect("a /srv/db:/d", "db")
	h.down()
	h.expect("renamed /srv/db/log:/e", "db/log")

	h.down()
	h.Volumes[0].StoredVolume = app.StoredVolume{ID: "restored", VolumeKey: h.Volumes[0].VolumeKey}
	h.expect("a /srv/db:/d", "db")
}

func TestAServiceThatComesBackIsToldOfItsAnonymousVolume(t *testing.T) {
	h := newHistory(t)
	h.expect("jobs /anon", "path_anon")
	h.down()
	h.Volumes[0].StoredVolume = h.Volumes[0].Detached()

	h.expect("other /anon", "path_anon")
	h.expect("other /anon, jobs /anon", "path_anon path_anon orphaned path_anon")
	h.expect("other /anon, jobs /anon", "path_anon path_anon")
}

func TestAServiceThatComesBackIsToldOfTheLastVolumeOfItsImage(t *testing.T) {
	h := newHistory(t)
	for i, id := range []string{"first", "last", "second"} {
		key := app.VolumeKey{App: "db.shop", Name: "path_data"}
		v := app.StoredVolume{ID: id, VolumeKey: key, CreatedAt: time.Unix([]int64{1, 3, 2}[i], 0)}
		h.Volumes = append(h.Volumes, app.VolumeStatus{StoredVolume: v.Detached()})
	}

	d := Deployment{Files: &source.Files{}, Steps: []Step{{App: "db.shop", Action: Create}}}
	if got := d.OrphanedVolumes(h.State); len(got) != 1 || got[0].ID != "last" {
		t.Errorf("got %+v", got)
	}
	d.Files.Source.AsCompose = true
	if got := d.OrphanedVolumes(h.State); len(got) > 0 {
		t.Errorf("'compose up' is told of %+v", got)
	}
}

func TestARenamedBuildKeepsTheVolumesOfItsImage(t *testing.T) {
	const volume = "db.shop/path_data/0"
	for image, want := range map[string]string{"build: .": "refused " + volume, "image: other": "unused volume " + volume} {
		h := newHistory(t)
		old := app.App{Name: "db.shop", Spec: app.Spec{Compose: true, Image: "cluster/shop/web@sha256:1", ImageVolumes: []string{"/data"}}}
		old.Origin.Image = "cluster/shop-db"
		old.ApplySet = "shop"
		old.AppliedFrom = "push:/repository/shop"
		h.store(old)

		h.image = image
		h.files = []string{"Dockerfile"}
		if got := h.deploy("renamed"); got != want {
			t.Errorf("with %s: got %q, want %q", image, got, want)
		}
	}
}
