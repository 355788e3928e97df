package sequences

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"lattice/api/client"
	"lattice/test/lab"
)

// patience is how long anything may take, even on a busy machine.
const patience = lab.ShellTimeout

// A cluster has one or three machines, of which the first has the brain and the user's shell. It runs one sequence at a time.
type cluster struct {
	t         *testing.T
	lab       *lab.Lab
	machines  []*lab.Machine
	visitor   *lab.Host // has the witnesses, and is on allow lists
	stranger  *lab.Host // is on no allow list
	api       *client.Client
	witnesses *http.ServeMux
	projects  int  // how many it has had
	spoiled   bool // a project couldn't be removed, so the cluster is of no further use
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCluster starts a cluster that lasts until the test ends.
func newCluster(t *testing.T, machines int) *cluster {
	must(t, lab.Interrupted())
	binary, err := filepath.Abs(cmp.Or(*latticeFlag, "../../bin/lattice"))
	must(t, err)
	if _, err := os.Stat(binary); err != nil {
		t.Fatalf("%v: run 'make build' first", err)
	}

	l, err := lab.New()
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })

	c := &cluster{t: t, lab: l, witnesses: http.NewServeMux()}
	args := "up"
	for _, name := range []string{"a", "b", "c"}[:machines] {
		m, err := l.AddMachine(name, binary, args+" --allow-path $LAB/srv")
		must(t, err)
		c.machines = append(c.machines, m)

		if name == "a" {
			_, err := lab.Output(m.Shell(l.Dir, `ltc token >token; ltc volumes backups passphrase --save-to passphrase
				ssh-keygen -q -t ed25519 -N '' -f key; ltc ssh-key add key.pub`))
			must(t, err)
			l.DataDisks = *minutesFlag > 0 || *replayFlag != "" // no fixed sequence needs them
			args = "cell --token-file $LAB/token --join " + m.Addr
		}
	}

	c.api, err = c.machines[0].Client()
	must(t, err)
	c.stranger, err = l.Add("stranger", "10.99.0.8")
	must(t, err)
	c.visitor, err = l.Add("visitor", "10.99.0.9")
	must(t, err)

	ln, err := c.visitor.Listen(":80")
	must(t, err)
	server := &http.Server{Handler: c.witnesses}
	l.Defer(server.Close)
	go server.Serve(ln)
	return c
}

// serveIndex tells a Compose container its index by its host name. The answer is empty while the brain doesn't know.
func (c *cluster) serveIndex(w http.ResponseWriter, req *http.Request) {
	apps, _ := c.api.Apps(req.Context())
	for _, st := range apps {
		for _, in := range st.Instances {
			if in.ShortContainerID() == req.PathValue("host") {
				fmt.Fprint(w, in.Index)
				return
			}
		}
	}
}
