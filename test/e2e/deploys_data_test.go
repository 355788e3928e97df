package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"lattice/test/gittest"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// guestbookOnDirectory takes the project's name and the database's directory. The site names its route, because it has a database's image.
const guestbookOnDirectory = `name: %s
services:
  site:
    image: cluster/postgres:1
    command: guestbook
    ports: ["80"]
    x-lattice: {routes: [site-%[1]s]}
    links: ["database:db"]
  database:
    image: cluster/postgres:1 # of the server
    restart: always
    environment: {TZ: UTC}
    volumes: ["%[2]s:/var/lib/postgresql/data"]
`

// A busyGuestbook is a project to which a visitor keeps adding rows.
type busyGuestbook struct {
	name    string
	repo    *gittest.Repo
	machine *testlab.Machine
	visitor *host

	mu        sync.Mutex
	confirmed []string
}

// newBusyGuestbook deploys a project from a machine, and writes to it until the test ends.
func newBusyGuestbook(visitor *host, m *testlab.Machine, name, data string) *busyGuestbook {
	t := visitor.t
	ln, err := m.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := &busyGuestbook{name: name, repo: gittest.NewOn(t, ln), machine: m, visitor: visitor}
	g.repo.Commit(".gitignore", "data\n")
	g.repo.Commit("compose.yaml", fmt.Sprintf(guestbookOnDirectory, name, data))
	g.run("git config user.name Ann; git config user.email ann@example.com; ltc compose up -d")

	var writing sync.WaitGroup
	writing.Go(func() { g.write(t.Context()) })
	t.Cleanup(writing.Wait)
	return g
}

func (g *busyGuestbook) run(script string) {
	g.visitor.t.Helper()
	if _, err := testlab.Output(g.machine.Shell(g.repo.Dir, script)); err != nil {
		g.visitor.t.Fatal(err)
	}
}

// visit adds a row unless it's empty, and returns all rows.
func (g *busyGuestbook) visit(row string) ([]string, error) {
	body, err := g.visitor.bodyAt(g.machine.Addr+":80", "http://site-"+g.name+"."+domain+"/cgi-bin/index.cgi?"+row)
	return strings.Fields(body), err
}

func (g *busyGuestbook) write(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		row := fmt.Sprint("row", n)
		if rows, err := g.visit(row); err == nil && slices.Contains(rows, row) {
			g.mu.Lock()
			g.confirmed = append(g.confirmed, row)
			g.mu.Unlock()
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (g *busyGuestbook) confirmedRows() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.confirmed)
}

// check waits for a few more rows, and then requires all that were ever confirmed.
func (g *busyGuestbook) check(when string) {
	t := g.visitor.t
	t.Helper()
	enough := len(g.confirmedRows()) + 5
	var want, got []string
	eventually(t, 2*time.Minute, g.name+" takes writes "+when, func() string {
		time.Sleep(250 * time.Millisecond)
		want = g.confirmedRows()
		var err error
		got, err = g.visit("")
		return either(err == nil && len(want) >= enough, fmt.Sprintf("%d rows, error: %v", len(want), err))
	})

	lost := slices.DeleteFunc(slices.Clone(want), func(row string) bool { return slices.Contains(got, row) })
	if len(lost) > 0 {
		t.Fatalf("%s, %s has lost %d of %d confirmed rows", when, g.name, len(lost), len(want))
	}
	t.Logf("%s, %s has all %d confirmed rows", when, g.name, len(want))
}

// TestDeploysLoseNoRows takes PostgreSQL through the deploys that could lose its data, under constant writes.
func TestDeploysLoseNoRows(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l := newLab(t, "visitor")
	visitor := l.host("visitor")

	img, err := testlab.PostgresImage()
	must(err)
	saveImage(t, filepath.Join(l.dir, "1.tar"), "postgres:1", img)
	file, err := img.ConfigFile()
	must(err)
	file.Config.Labels = map[string]string{"version": "2"}
	img, err = mutate.Config(img, file.Config)
	must(err)
	saveImage(t, filepath.Join(l.dir, "2.tar"), "postgres:2", img)

	a, err := l.net.AddMachine("a", l.binary, "up --allow-path $LAB/srv")
	must(err)
	t.Cleanup(func() { must(a.Remove()) })
	_, err = testlab.Output(a.Shell(l.dir, `ltc image push 1.tar; ltc image push 2.tar; ltc cell token >token
		ssh-keygen -q -t ed25519 -N '' -f key; ltc ssh-key add key.pub; ltc cell drain a`))
	must(err)
	b, err := l.net.AddMachine("b", l.binary, "cell --allow-path $LAB/srv --token-file $LAB/token --join "+a.Addr)
	must(err)
	t.Cleanup(func() { must(b.Remove()) })

	// The first database is on b, and a is empty and has the new image, so the scheduler would like to move it.
	shop := newBusyGuestbook(visitor, a, "shop", filepath.Join(l.dir, "srv/db"))
	shop.run("ltc cell undrain a")
	shop.check("after the first deploy")

	shop.run("sed -i s/UTC/GMT/ compose.yaml; ltc compose up -d")
	shop.check("after a new variable")

	shop.run(`ltc project allow shop directories --repository shop
		sed -i s/database/postgres/ compose.yaml; git commit -qam Rename; git push ssh://git@127.0.0.1:2222/shop main`)
	shop.check("after a push with a new name")

	shop.run("sed -i '/of the server/s/:1/:2/' compose.yaml; ltc compose up -d --yes")
	shop.check("after a new image")

	// Lattice may keep the directory or refuse, but must not start on an empty one.
	blog := newBusyGuestbook(visitor, a, "blog", "./data")
	blog.check("after the first deploy")
	must(os.WriteFile(filepath.Join(l.dir, "git.pem"), []byte(blog.repo.CA), 0o600))
	follow := "echo " + gittest.Token + " | ltc apply --project blog --ca $LAB/git.pem --token-file - --git " + blog.repo.URL
	if out, err := a.Shell(l.dir, follow).CombinedOutput(); err != nil {
		has(t, string(out), "./data")
	}
	blog.check("after following its repository")

	// PostgreSQL looks at its lock file once a minute, so the damage from a second server can show late.
	time.Sleep(2 * time.Minute)
	for _, g := range []*busyGuestbook{shop, blog} {
		g.check("two minutes later")
	}
}
