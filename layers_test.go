package main_test

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "lattice/"

// buildingBlocks know nothing of Lattice, and any package may import them.
const buildingBlocks = "internal/atomicfile internal/backoff internal/diskspace internal/egress internal/keyfile internal/notify internal/ratelimit internal/safefs internal/salvage internal/sockets"

// mayImport says for each package which others of ours it may import; "*" is all. A
// package that isn't here fails the test: a new folder must be a noun a user
// would say, or a process boundary.
func mayImport() map[string]string {
	return map[string]string{
		".":            "cli",
		"cli":          "api api/client app cli/cmdutil cli/apps cli/tasks cli/images cli/cluster cli/serve",
		"cli/cmdutil":  "api api/client app apply/compose apply/yaml registry/archive",
		"cli/tasks":    "api api/client app cli/cmdutil apply/manifest",
		"cli/images":   "api api/client app cli/cmdutil cli/tasks registry/archive apply/manifest internal/tarball",
		"cli/apps":     "api api/client app cli/cmdutil cli/tasks cli/images apply/compose diagnose/explain apply/manifest internal/tarball",
		"cli/cluster":  "api api/client app cli/cmdutil cli/tui node/config diagnose/doctor node/run diagnose/selftest diagnose/explain apply/yaml scheduler/simulate",
		"cli/serve":    "api api/client app cli/apps cli/cluster cli/cmdutil node/config node/install node/brain node/cell node/run",
		"cli/tui":      "api api/client app",
		"node/brain":   "*",
		"node/cell":    "*",
		"node/ingress": "app router router/certs router/http1 router/httpproxy router/l4proxy node/config node/run node/systemd",
		"test/e2e":     "*",

		"test/clustertest": "*",

		"diagnose/selftest": "api api/client app",
		"diagnose/explain":  "app",
		"diagnose/doctor":   "app",

		"test/bench/start":     "api api/client app",
		"test/bench/images":    "api api/client app",
		"test/bench/logs":      "",
		"test/bench/network":   "app",
		"test/bench/router":    "app router router/http1 router/httpproxy",
		"test/bench/scheduler": "app scheduler/placement scheduler/simulate",
		"test/bench/scale":     "*",

		"app":                 "",
		"api":                 "app",
		"api/client":          "api api/wsconn app",
		"api/server":          "api api/wsconn app internal/changes",
		"api/wsconn":          "app",
		"api/servertest":      "api/server app internal/changes",
		"scheduler":           "app internal/changes scheduler/placement",
		"scheduler/placement": "app",
		"scheduler/simulate":  "app scheduler/placement",
		"store":               "app",
		"cluster":             "app",
		"cloudfoundry":        "api api/client app apply/manifest apply/yaml",
		"router":              "app internal/notify",
		"logs":                "app",
		"logs/logstest":       "app logs",
		"logs/drain":          "app",
		"events":              "app",
		"web":                 "",
		"registry":            "app internal/tlsbuffer",

		"registry/archive": "app internal/tarball",

		"exec":      "app",
		"exec/sshd": "app",

		"test/exectest": "app cells",

		"router/http1":         "router router/http1/message router/httpproxy",
		"router/http1/message": "",
		"router/httpproxy":     "router",
		"router/l4proxy":       "app router internal/notify",
		"router/certs":         "",

		"cells":            "app internal/atomicfile",
		"cells/agent":      "app cells",
		"cells/containerd": "app cells internal/du internal/tarball",
		"cells/volumes":    "app cells internal/du internal/tarball",
		"cells/network":    "app cells",
		"cells/logship":    "app",
		"cells/shim":       "app cells/logship",
		"cells/exec":       "app cells",
		"cells/layerpeer":  "app internal/tlsbuffer",
		"cells/netd":       "app cells cells/netd/control",
		"cells/helper":     "app cells/buildcontext internal/tarball",
		"cells/builder":    "app cells/buildcontext",

		"cells/buildcontext": "app internal/tarball",
		"cells/netd/control": "app cells",

		"cells/containerd/bundle": "",

		"node/config":        "app",
		"store/volumebackup": "app internal/atomicfile",
		"auth":               "app",

		"apply/yaml":     "app",
		"apply/manifest": "app apply/yaml",
		"apply/compose":  "app apply/manifest apply/yaml",
		"node/run":       "",
		"internal/du":    "",

		"internal/atomicfile": "",
		"internal/backoff":    "",
		"internal/diskspace":  "",
		"internal/changes":    "",
		"internal/egress":     "",
		"internal/keyfile":    "",
		"internal/notify":     "",
		"test/porttest":       "",
		"internal/ratelimit":  "",
		"internal/safefs":     "",
		"internal/salvage":    "",
		"internal/sockets":    "",
		"logs/debuglog":       "app",
		"internal/tlsbuffer":  "",

		"node/systemd":     "",
		"node/install":     "app",
		"internal/tarball": "",

		"cells/logship/logshiptest": "app cells/logship",

		"store/storetest":      "app store",
		"examples/hello":       "",
		"examples/hello/image": "",
	}
}

// soleImporter says for each heavy dependency which package alone may import it.
// Of the programs that run in containers each is a world of its own.
func soleImporter() map[string]string {
	return map[string]string{
		"github.com/gin-gonic/gin":         "api/server",
		"go.etcd.io/bbolt":                 "store store/storetest cells/builder",
		"github.com/hashicorp/memberlist":  "cluster",
		"github.com/containerd/":           "cells/containerd cells/builder cells/shim",
		"github.com/moby/buildkit":         "cells/builder",
		"github.com/moby/patternmatcher":   "cli/images",
		"github.com/opencontainers/runc":   "cells/containerd",
		"tags.cncf.io/":                    "cells/containerd",
		"github.com/vishvananda/netlink":   "cells/network cells/netd",
		"github.com/google/nftables":       "cells/network",
		"github.com/spf13/viper":           "node/config",
		"github.com/compose-spec":          "apply/compose",
		"github.com/spf13/cobra":           "cli cli/cmdutil cli/apps cli/tasks cli/images cli/cluster cli/serve",
		"github.com/caddyserver/certmagic": "router/certs",
		"github.com/netresearch/go-cron":   "scheduler",
		"github.com/charmbracelet/":        "cli/tui",
		"github.com/chromedp/":             "test/e2e",

		"filippo.io/age":                        "node/brain",
		"github.com/coder/websocket":            "api/client api/wsconn",
		"github.com/tg123/go-htpasswd":          "router",
		"github.com/miekg/dns":                  "cells/netd",
		"github.com/minio/minio-go":             "store/volumebackup",
		"golang.zx2c4.com/wireguard":            "cells/netd",
		"golang.org/x/crypto/ssh":               "exec/sshd",
		"github.com/pkg/sftp":                   "cells/helper",
		"github.com/distribution/distribution/": "registry",
	}
}

func TestLayers(t *testing.T) {
	rules, heavy := mayImport(), soleImporter()
	for _, f := range sources(t) {
		allowed, known := rules[f.pkg]
		if !known {
			t.Errorf("%s: package %s has no line in mayImport", f.name, f.pkg)
			continue
		}
		for _, imp := range f.imports {
			if ours, ok := strings.CutPrefix(imp, module); ok && !permits(allowed, f, ours) {
				t.Errorf("%s: %s must not import %s", f.name, f.pkg, ours)
			}
			for dep, owner := range heavy {
				if strings.HasPrefix(imp, dep) && !slices.Contains(strings.Fields(owner), f.pkg) && !f.test {
					t.Errorf("%s: only %s may import %s", f.name, owner, imp)
				}
			}
		}
	}
}

// permits reports whether f may import ours. A test may use the real thing where
// its package only has an interface, but nothing from above.
func permits(allowed string, f source, ours string) bool {
	return allowed == "*" || slices.Contains(strings.Fields(allowed+" "+buildingBlocks), ours) ||
		f.test && ours != "cli" && ours != "node/brain" && ours != "node/cell"
}

// The command line must build where no containers run, so nothing of a server
// may be linked there. TestLayers sees to it that containerd comes with cells.
func TestClientHasNoServer(t *testing.T) {
	server := []string{"node/brain", "node/cell", "cells", "cells/agent", "cells/containerd", "cells/network", "cluster", "store"}
	all := sources(t)
	for _, goos := range []string{"darwin", "windows"} {
		linked := map[string]bool{".": true}
		for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
			for _, f := range all {
				if f.pkg != queue[0] || f.test || !f.builtFor(t, goos) {
					continue
				}
				for _, imp := range f.imports {
					ours, ok := strings.CutPrefix(imp, module)
					switch {
					case !ok || linked[ours]:
					case slices.Contains(server, ours):
						t.Errorf("%s: on %s the command line would link %s; import it in a file for linux only", f.name, goos, ours)
					default:
						linked[ours] = true
						queue = append(queue, ours)
					}
				}
			}
		}
	}
}

func TestEveryPackageSaysWhatItIsFor(t *testing.T) {
	docs := map[string][]source{}
	for _, f := range sources(t) {
		if f.test {
			continue
		}
		files := docs[f.pkg]
		if f.doc != "" {
			files = append(files, f)
		}
		docs[f.pkg] = files // even if it is nil
	}
	for pkg, files := range docs {
		start := "Package " + path.Base(pkg) + " "
		switch {
		case len(files) == 0:
			t.Errorf("package %s has no comment", pkg)
		case len(files) > 1:
			t.Errorf("package %s has a comment in %s and in %s; keep one", pkg, files[0].name, files[1].name)
		case !strings.HasPrefix(files[0].doc, start) && !strings.HasPrefix(files[0].doc, "Command "):
			t.Errorf("%s: the comment must begin with %q", files[0].name, start)
		}
	}
}

// Each promise names the test that proves it, as PACKAGE.TestName.
func TestPromisesNameTests(t *testing.T) {
	promises, err := os.ReadFile("docs/promises.md")
	if err != nil {
		t.Fatal(err)
	}
	all := sources(t)
	for _, m := range regexp.MustCompile("`([a-z0-9]+)\\.(Test[A-Za-z0-9]+)").FindAllSubmatch(promises, -1) {
		pkg, name := string(m[1]), string(m[2])
		found := slices.ContainsFunc(all, func(f source) bool {
			if !f.test || path.Base(f.pkg) != pkg {
				return false
			}
			text, err := os.ReadFile(f.name)
			return err == nil && strings.Contains(string(text), "\nfunc "+name+"(")
		})
		if !found {
			t.Errorf("docs/promises.md: package %s has no test %s", pkg, name)
		}
	}
}

// A source is what the tests look at in one Go file.
type source struct {
	name    string // path from the module's root
	pkg     string // its folder; "." is the root
	test    bool
	imports []string
	doc     string // of the package
}

// builtFor reports whether the file is part of the program on goos.
func (f source) builtFor(t *testing.T, goos string) bool {
	t.Helper()
	ctx := build.Default
	ctx.GOOS, ctx.CgoEnabled = goos, false
	ok, err := ctx.MatchFile(f.pkg, path.Base(f.name))
	if err != nil {
		t.Fatal(err)
	}
	return ok
}

// sources reads the files here, not through the go command: the test cache sees
// only files that the test itself opens.
func sources(t *testing.T) []source {
	t.Helper()
	found := map[string]source{}
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || slices.Contains([]string{"testdata", "bin", "build", "vendor"}, d.Name())) {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly|parser.ParseComments)
		if err != nil {
			return err
		}
		found[name] = read(name, f)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.SortedFunc(maps.Values(found), func(a, b source) int { return strings.Compare(a.name, b.name) })
}

func read(name string, f *ast.File) source {
	s := source{name: name, pkg: path.Dir(name), test: strings.HasSuffix(name, "_test.go"), doc: f.Doc.Text()}
	for _, i := range f.Imports {
		s.imports = append(s.imports, strings.Trim(i.Path.Value, `"`))
	}
	return s
}
