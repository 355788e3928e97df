package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pathFunctions are, by import path, the functions that take a path and follow the links in it.
func pathFunctions() map[string]*regexp.Regexp {
	system := `(L?[Cc]hown|Chmod|Chroot|Creat|Link|L?[Ss]tat|Mkdir|Mkfifo|Mknod|Open|Readlink|Rename|Rmdir|Symlink|Truncate|Unlink|` +
		`F(chmod|chown|stat)at)(at2?)?|Statx|Utime\w*|L(list|get|set|remove)xattr|(List|Get|Set|Remove)xattr|Mount|Unmount`
	all := map[string]*regexp.Regexp{}
	for pkg, names := range map[string]string{
		"os": `Chdir|Chmod|Chown|Chtimes|CopyFS|Create|CreateTemp|DirFS|Lchown|Link|Lstat|Mkdir|MkdirAll|MkdirTemp|Open|OpenFile|` +
			`OpenInRoot|OpenRoot|ReadDir|ReadFile|Readlink|Remove|RemoveAll|Rename|Stat|Symlink|Truncate|WriteFile`,
		"path/filepath":                       `EvalSymlinks|Glob|Walk|WalkDir`,
		"io/ioutil":                           `ReadDir|ReadFile|TempDir|TempFile|WriteFile`,
		"archive/zip":                         `OpenReader`,
		"net/http":                            `Dir|ServeFile`,
		"syscall":                             system,
		"golang.org/x/sys/unix":               system,
		"github.com/containerd/continuity/fs": `.*`,
		"github.com/compose-spec/compose-go/v2/dotenv": `GetEnvFromFile|Load|Read\w*`,
		module + "internal/atomicfile":                 `.*`,
		module + "internal/diskspace":                  `Keep|Remove|RemoveAll`,
	} {
		all[pkg] = regexp.MustCompile(`^(` + names + `)$`)
	}

	return all
}

// trustedPaths lists the code that may use them, by the reason why. An entry is DIRECTORY/... for a tree of
// packages, a package, FILE.go, or FILE.go:FUNCTION. Everything else, and so all new code, has to use
// internal/safefs.
//
// Only add code here if no user, image or container can choose any part of its paths, or change a file or a
// directory on them. Prefer naming a function to naming a file, and a file to a package.
func trustedPaths() map[string]string {
	return map[string]string{
		"implements the safe way": `internal/safefs`,

		"runs with the rights of the user who names the files": `
			apply/template/directory.go apply/export/export.go:ToDirectory apply/source/checkout.go:CheckoutOf
			cli/... test/bench/... test/e2e/... test/lab test/run test/gittest test/acmetest test/clustertest examples/...
			test/host/image test/releases
			cells/containerd/bundle cells/logship/logshiptest internal/diskspace/disktest
			internal/tarball/tarball.go:tree internal/tarball/tarball.go:WriteLink
			internal/tarball/extract.go:isFile registry/archive/save.go
			registry/archive/archive.go:eachFile registry/archive/archive.go:openDocker registry/archive/archive.go:openOCI`,

		"only lists names, whose files a safefs.Reader opens": `
			apply/source/buildpacks.go:LanguagesIn apply/watch/file_events.go:add apply/watch/rules.go:files`,

		"runs inside of a container, with its rights": `
			apply/site/site.go:Prepare
			leader/deploys/child.go leader/deploys/child_directory.go:useProcfile leader/deploys/hold.go:digestOfTree
			cells/helper internal/tarball/changes.go cells/builder cells/buildcontext/oom.go cells/buildcontext/source.go:saveResult`,

		"uses the host's configuration, /proc and /sys": `
			node/host/address node/config diagnose/doctor node/host/firewall node/host/install node/run node/host/systemd
			internal/apparmor internal/sockets cells/network cells/netd/...
			router/certs/... router/error_pages.go internal/oomscore
			cells/containerd/cgroup.go cells/containerd/user_namespace.go cells/containerd/container_files.go:readHostFile
			cells/containerd/disk_io.go cells/containerd/memory.go cells/containerd/sleep.go cells/containerd/pause.go
			cells/containerd/listeners.go:processes cells/containerd/spec.go:swapAccounting cells/containerd/rootfs.go:openRoot
			cells/containerd/start.go:chownOutput cells/containerd/devices.go:withoutNeedlessIDMaps cells/containerd/usage.go:memoryUsage
			cells/containerd/granted_mounts.go:isPrivileged cells/grants/issuer_linux.go:hardLinksProtected
			cells/grants/issuer_linux.go:Open cells/grants/issuer_linux.go:owner cells/grants/issuer_linux.go:proof
			cells/volumes/nfs.go:kernelHasNFS cells/volumes/nfs.go:isMount cells/backup/preload.go:mountID`,

		"keeps files under names of its own, in directories that no container has": `
			internal/atomicfile internal/boltcheck internal/keyfile internal/salvage auth store/volumebackup node/brain node/cell
			node/replica/backup node/routing/routesync api/downloads logs/drain/set.go node/replica/standby node/history
			internal/diskspace/remove.go
			store store/etcd/... store/migrations cluster events logs registry cloudfoundry/packages.go:receiveBits
			cells/logship cells/shim cells/volume_files.go cells/agent/record_store.go cells/agent/secrets.go cells/agent/newer_data.go
			apply/images/services.go:buildFromSource leader/deploys/sandbox.go node/replica/state
			node/replica/quorum cells/lease
			cells/containerd/blobs.go cells/containerd/bundled.go cells/containerd/unbundled.go cells/containerd/containerd.go
			cells/containerd/server.go cells/containerd/shim_pool.go cells/containerd/orphan_shims.go cells/containerd/snapshotter.go
			cells/containerd/attach.go cells/containerd/exec_fifo.go cells/containerd/exec_process.go cells/containerd/exec_sync.go
			cells/containerd/exit_status.go cells/containerd/list.go cells/containerd/task_cleanup.go
			cells/containerd/task.go:awaitNamespaces cells/containerd/exec.go:killLeftoverExecs
			cells/containerd/outdated.go cells/containerd/recovery.go cells/containerd/kept.go
			cells/volumes/volumes.go:Open cells/volumes/volumes.go:sync cells/volumes/volumes.go:prepareImage cells/volumes/btrfs
			cells/volumes/image.go cells/volumes/desired.go cells/volumes/space.go cells/volumes/convert.go:move cells/volumes/convert.go:retire
			cells/volumes/disk_probe.go cells/volumes/image_record.go:readRecord cells/volumes/image_record.go:writeRecord
			cells/volumes/snapshots.go:snapshot cells/volumes/snapshots.go:beginReceive cells/volumes/snapshots.go:receive`,

		"names one element of a path, in a directory that is open": `cells/grants/issuer_linux.go:createDir`,

		"creates and removes mount points in the state directory": `
			cells/containerd/layers.go:mapLayers cells/containerd/host_mounts.go:removeHostMounts cells/containerd/host_mounts.go:detachCopy
			cells/backup/sandbox.go internal/sandbox internal/git/process_linux.go
			cells/containerd/secrets.go:mountMemory cells/containerd/secrets.go:removeSecrets
			cells/containerd/shared_network.go:joinNetwork cells/containerd/shared_network.go:mountSysfs
			cells/volumes/nfs.go:Mount cells/volumes/nfs.go:lazyUnmount cells/volumes/nfs.go:UnmountAll cells/volumes/nfs.go:UnmountUnused`,
	}
}

// Brains and cells run as root, so a link that they follow for a user gives that user the machine.
func TestFilesAreOpenedSafely(t *testing.T) {
	var trusted []string
	for _, list := range trustedPaths() {
		trusted = append(trusted, strings.Fields(list)...)
	}

	for _, entry := range trusted {
		name, _, _ := strings.Cut(strings.TrimSuffix(entry, "/..."), ":")
		if _, err := os.Stat(name); err != nil {
			t.Errorf("trustedPaths has %s, which doesn't exist", entry)
		}
	}

	functions := pathFunctions()
	for _, f := range sources(t) {
		if f.test {
			continue
		}
		for _, u := range pathUses(t, f.name, nil, functions) {
			if !slices.ContainsFunc(trusted, u.isIn) {
				t.Errorf("%s:%d: %s follows symbolic links: use internal/safefs, or add %s:%s to trustedPaths in test/safe_paths_test.go "+
					"if no user, image or container can influence the path", f.name, u.line, u.name, f.name, u.function)
			}
		}
	}
}

func TestPathUsesAreFound(t *testing.T) {
	const code = `package new
		import ( files "os"; "path/filepath"; . "syscall"; "golang.org/x/sys/unix" )
		var read = files.ReadFile
		func (t T) walk() { filepath.Walk(filepath.Join("a"), nil); go func() { unix.Openat(0, "", 0, 0); unix.Fstat(0, nil) }() }`
	var got []string
	for _, u := range pathUses(t, "cells/new/new.go", code, pathFunctions()) {
		got = append(got, u.function+":"+u.name)
		if u.isIn("cells") || u.isIn("cells/ne/...") || u.isIn("cells/new/new.go:other") || !u.isIn("cells/...") {
			t.Errorf("%+v is matched by the wrong entries", u)
		}
	}

	if want := []string{":syscall", ":files.ReadFile", "walk:filepath.Walk", "walk:unix.Openat"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A pathUse is a place where one of pathFunctions is named.
type pathUse struct {
	file     string
	line     int
	function string // that contains it; empty: none
	name     string // such as os.Open
}

// isIn reports whether an entry of trustedPaths covers u.
func (u pathUse) isIn(entry string) bool {
	if tree, ok := strings.CutSuffix(entry, "..."); ok {
		return strings.HasPrefix(u.file, tree)
	}
	return entry == path.Dir(u.file) || entry == u.file || entry == u.file+":"+u.function
}

// pathUses parses a file, or code if that isn't nil.
func pathUses(t *testing.T, file string, code any, functions map[string]*regexp.Regexp) (uses []pathUse) {
	t.Helper()
	positions := token.NewFileSet()
	f, err := parser.ParseFile(positions, file, code, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	imported := map[string]*regexp.Regexp{}
	for _, i := range f.Imports {
		pkg := strings.Trim(i.Path.Value, `"`)
		name := path.Base(pkg)
		if i.Name != nil {
			name = i.Name.Name
		}
		imported[name] = functions[pkg]
		if name == "." && functions[pkg] != nil { // its uses couldn't be told apart
			uses = append(uses, pathUse{file, positions.Position(i.Pos()).Line, "", pkg})
		}
	}

	for _, d := range f.Decls {
		function := ""
		if fn, ok := d.(*ast.FuncDecl); ok {
			function = fn.Name.Name
		}

		for n := range ast.Preorder(d) {
			if s, ok := n.(*ast.SelectorExpr); ok {
				if pkg, ok := s.X.(*ast.Ident); ok && imported[pkg.Name] != nil && imported[pkg.Name].MatchString(s.Sel.Name) {
					uses = append(uses, pathUse{file, positions.Position(s.Pos()).Line, function, pkg.Name + "." + s.Sel.Name})
				}
			}
		}
	}

	return uses
}
