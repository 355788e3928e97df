package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// mayDial lists the files and directories that open connections without egress.Dialer, and why no user can make a
// brain or a cell connect somewhere else through them. If a user names the destination, use that dialer instead of
// adding a line.
func mayDial() map[string]string {
	return map[string]string{
		"internal/egress":   "it is the dialer",
		"internal/netstack": "with the net.Dialer of its caller",
		"internal/memnet":   "for tests",

		"leader/forks/engine.go": "only reaches the API, in memory",

		"cli":               "runs on the user's machine",
		"api/client":        "to the brain",
		"registry/archive":  "runs on the user's machine",
		"diagnose/selftest": "runs on the user's machine",

		"app/sessions/backup.go":          "through a session",
		"apply/directories/local_cell.go": "to the Unix socket of a cell on the user's machine",
		"router":                          "to instances, at the addresses that cells report",
		"cluster/transport.go":            "to the gossip port of a member",
		"cluster/presence.go":             "to the gossip port of a member",
		"cells/agent/health":              "to the instance that is checked, without following redirects",
		"cells/network/proxy.go":          "to the instance that has the host port",
		"cells/network/netns_dial.go":     "from inside a container's network",
		"cells/layerpeer":                 "to other cells of the cluster",
		"cells/containerd/exit_status.go": "to a shim's socket",
		"internal/sockets/unix_linux.go":  "to a shim's socket",
		"cells/netd":                      "to its own socket, and to name servers by rules of its own",
		"cells/builder":                   "runs in a container",
		"cells/helper":                    "runs in a container",
		"node/brain/api_doctor.go":        "to the brain's own router",
		"node/brain/restore_cluster.go":   "to the former cells, and sends nothing",
		"leader/deploys/child.go":         "to the brain's socket, from a sandbox without a network",
		"node/host/address":               "sends nothing",
		"node/replica/peer":               "to other brains",
		"store/etcd/server":               "to the other brains",
		"node/replica/quorum/recover.go":  "to the other brains",
		"store/volumebackup":              "to the storage that the brain was started with",
		"test/acmetest":                   "for tests",
		"test/bench":                      "for tests",
		"test/clustertest":                "for tests",
		"test/fakehost":                   "for tests",
		"test/e2e":                        "for tests",
		"test/exectest":                   "for tests",
		"test/lab":                        "for tests",
	}
}

// dialing has the names in a package that connect, or use the default transport. Those that end in * are prefixes.
var dialing = map[string]string{
	"net":        "Dial*",
	"crypto/tls": "Dial*",
	"net/http":   "DefaultClient DefaultTransport Get Head Post PostForm",

	"github.com/coder/websocket":                           "Dial",
	"github.com/wneessen/go-mail":                          "NewClient QuickSend",
	"github.com/wneessen/go-mail/smtp":                     "Dial SendMail",
	"golang.org/x/crypto/ssh":                              "Dial",
	"github.com/google/go-containerregistry/pkg/v1/remote": "*",
}

func TestWhoMayDial(t *testing.T) {
	for _, f := range sources(t) {
		listed := slices.ContainsFunc(slices.Collect(maps.Keys(mayDial())), func(at string) bool { return strings.HasPrefix(f.name+"/", at+"/") })
		if f.test || listed {
			continue
		}
		for _, what := range dials(t, f.name, nil) {
			t.Errorf("%s: uses %s; connect through egress.Dialer, or explain in mayDial why no user chooses the address", f.name, what)
		}
	}
}

func TestDialsAreFound(t *testing.T) {
	const head = `package p; import (web "net/http"; "net"); var _ = `
	for code, want := range map[string]int{
		`net.DialTimeout`: 1, `new(net.Dialer)`: 1, `web.Get`: 1, `&web.Transport{}`: 1, `web.Client{Timeout: 1}`: 1, `new(web.Client)`: 1,
		`web.Client{Transport: t}`: 0, `func(*web.Transport, *web.Client) {}`: 0, `net.Listen`: 0,
	} {
		if got := dials(t, "p.go", head+code); len(got) != want {
			t.Errorf("%s: got %v", code, got)
		}
	}
}

// dials returns what a file uses to connect. code is as for parser.ParseFile.
func dials(t *testing.T, name string, code any) (found []string) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), name, code, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	imported := map[string]string{}
	for _, i := range f.Imports {
		pkg, _ := strconv.Unquote(i.Path.Value)
		if i.Name != nil {
			imported[i.Name.Name] = pkg
		} else {
			imported[path.Base(pkg)] = pkg
		}
	}

	qualified := func(n ast.Node) (pkg, name string) {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if id, ok := sel.X.(*ast.Ident); ok {
				return imported[id.Name], sel.Sel.Name
			}
		}
		return "", ""
	}

	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.StarExpr: // a pointer to something that was made elsewhere
			pkg, _ := qualified(n.X)
			return pkg == ""
		case *ast.CompositeLit:
			if pkg, name := qualified(n.Type); pkg == "net/http" && name == "Client" && setsTransport(n) {
				n.Type = nil
			}
		}

		pkg, name := qualified(n)
		if (pkg == "net/http" && (name == "Client" || name == "Transport")) ||
			slices.ContainsFunc(strings.Fields(dialing[pkg]), func(p string) bool {
				matches, _ := path.Match(p, name)
				return matches
			}) {
			found = append(found, path.Base(pkg)+"."+name)
		}
		return true
	})
	return found
}

func setsTransport(client *ast.CompositeLit) bool {
	return slices.ContainsFunc(client.Elts, func(e ast.Expr) bool {
		field, ok := e.(*ast.KeyValueExpr)
		return ok && field.Key.(*ast.Ident).Name == "Transport"
	})
}
