package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/sync/errgroup"

	"lattice/test/lab"
)

// project is the one that is deployed and looked at.
const project = "shop"

// composeFile is the source of every project.
const composeFile = `services:
  web: {image: cluster/box, init: true, ports: ["80"], environment: [VERSION]}
`

// A machine runs 'lattice up'.
type machine struct {
	*lab.Host
	binary string
	pid    int
	source string // the directory with composeFile
}

// A pair is two machines, of which the second also has the silent projects.
type pair struct{ alone, beside *machine }

func newPair(l *lab.Lab, binary string, silent int) (p pair, err error) {
	image, err := lab.BusyBoxImage()
	if err != nil {
		return p, err
	}
	err = errors.Join(
		tarball.WriteToFile(filepath.Join(l.Dir, "box.tar"), name.MustParseReference("box"), image),
		os.WriteFile(filepath.Join(l.Dir, "compose.yaml"), []byte(composeFile), 0o600),
	)
	if err != nil {
		return p, err
	}

	if p.alone, err = newMachine(l, "alone", binary); err != nil {
		return p, err
	}
	if p.beside, err = newMachine(l, "beside", binary); err != nil {
		return p, err
	}

	var g errgroup.Group
	g.SetLimit(2)
	for i := range silent {
		g.Go(func() error { return p.beside.deploy(fmt.Sprint("silent", i), 0) })
	}
	return p, g.Wait()
}

// newMachine starts a machine with the project.
func newMachine(l *lab.Lab, hostname, binary string) (m *machine, err error) {
	m = &machine{binary: binary, source: l.Dir}
	if m.Host, err = l.Add(hostname, ""); err != nil {
		return nil, err
	}
	if m.pid, err = m.StartLattice(binary, "up"); err != nil {
		return nil, err
	}
	if err := m.Run(binary, "push", filepath.Join(l.Dir, "box.tar")); err != nil {
		return nil, err
	}
	return m, m.deploy(project, 0)
}

// deploy returns when a version of a project runs.
func (m *machine) deploy(project string, version int) error {
	cmd := m.Command(m.binary, "compose", "--project-name", project, "up", "--detach")
	cmd.Dir = m.source
	cmd.Env = append(cmd.Env, fmt.Sprint("VERSION=", version))
	_, err := lab.Output(cmd)
	return err
}

// deployInTurns spreads the deploys over a period. They don't overlap, unless they are very slow.
func (p pair) deployInTurns() error {
	turn := time.NewTicker(period / (2*deploys + 2))
	defer turn.Stop()

	for i := range deploys {
		for _, m := range []*machine{p.alone, p.beside} {
			if err := m.deploy(project, i+1); err != nil {
				return err
			}
			<-turn.C
		}
	}
	return nil
}

// measure returns the CPU time of a period that begins with work, and is longer if work needs that.
func (p pair) measure(work func() error) (usage, error) {
	began := time.Now()
	alone, beside := p.alone.cpuTime(), p.beside.cpuTime()
	if err := work(); err != nil {
		return usage{}, err
	}

	time.Sleep(period - time.Since(began))
	used := usage{p.alone.cpuTime() - alone, p.beside.cpuTime() - beside, time.Since(began)}
	if used.alone <= 0 || used.beside <= 0 {
		return usage{}, errors.New("lattice has ended")
	}
	return used, nil
}

// cpuTime returns what Lattice's processes have used so far. One that has ended counts for its parent.
func (m *machine) cpuTime() (sum time.Duration) {
	for pid := range lab.Processes(m.pid) {
		if used, err := lab.ExactCPUTime(pid); err == nil {
			sum += used
		}
	}
	return sum
}
