package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"lattice/test/lab"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
)

// lattice is a brain and three cells.
type lattice struct {
	dir    string
	hosts  map[string]*lab.Host
	pids   []int // of the cells
	client *client.Client
}

var cells = []string{"c1", "c2", "c3"}

func (*lattice) name() string { return "lattice" }
func (l *lattice) cell() int  { return l.pids[0] }

func (l *lattice) up() error {
	brain := l.hosts["brain"]
	if _, err := brain.StartLattice("bin/lattice", "brain"); err != nil {
		return err
	}

	token, err := brain.Output("bin/lattice", "token")
	file := filepath.Join(l.dir, "token")
	if err := errors.Join(err, os.WriteFile(file, []byte(token), 0o600)); err != nil {
		return err
	}

	for _, name := range cells {
		pid, err := l.hosts[name].StartLattice("bin/lattice", "cell", "--join", brain.Addr, "--token-file", file)
		if err != nil {
			return err
		}
		l.pids = append(l.pids, pid)
	}

	if err := brain.Run("bin/lattice", "registry", "add", l.hosts["reg"].Addr+":5000", "--plain-http", "--no-check"); err != nil {
		return err
	}

	l.client, err = brain.Client()
	return err
}

var errPulled = errors.New("pulled")

func (l *lattice) pull(image string, hosts int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()

	began := time.Now()
	a := app.App{
		Name:  "bench",
		Spec:  app.Spec{Image: image, MemoryMB: 32, PlacementRules: app.PlacementRules{OnePerCell: true}},
		Scale: app.Scale{Instances: hosts},
	}
	if _, err := l.client.CreateApp(ctx, a); err != nil {
		return 0, err
	}

	err := l.client.WatchApp(ctx, "bench", func(s app.Status) error {
		done := 0
		for _, in := range s.Instances {
			switch {
			case in.Cause == app.CauseImage:
				return errors.New(in.Reason)
			case in.Crashes > 0 || in.State == app.Crashed:
				done++
			}
		}
		if done == hosts {
			return errPulled
		}
		return nil
	})
	if !errors.Is(err, errPulled) {
		return 0, err
	}
	return time.Since(began), nil
}

func (l *lattice) forget(string, int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	err := l.client.RemoveApp(ctx, "bench", false)
	for err == nil {
		if _, err = l.client.App(ctx, "bench"); err == nil {
			time.Sleep(50 * time.Millisecond)
		}
	}
	if !errors.Is(err, app.ErrNotFound) {
		return err
	}

	_, err = l.client.PruneImages(ctx, api.PruneRequest{})
	for _, name := range cells {
		for err == nil {
			left, _ := filepath.Glob(filepath.Join(l.hosts[name].Data, "cell/containerd/io.containerd.content.v1.content/blobs/sha256/*"))
			if len(left) == 0 {
				break
			}
			if err = ctx.Err(); err == nil {
				time.Sleep(50 * time.Millisecond)
			}
		}
	}

	return err
}

// ctr is a containerd on each host, with its command line.
type ctr struct {
	bin   string
	hosts map[string]*lab.Host
	pids  []int
}

func (*ctr) name() string { return "ctr" }
func (c *ctr) cell() int  { return c.pids[0] }

func (c *ctr) up() error {
	if err := lab.BuildContainerd(c.bin); err != nil {
		return err
	}

	for _, name := range cells {
		pid, err := c.hosts[name].StartContainerd(c.bin)
		if err != nil {
			return err
		}
		c.pids = append(c.pids, pid)
	}
	return nil
}

// all runs ctr on several hosts at once.
func (c *ctr) all(hosts int, args ...string) error {
	errs := make([]error, hosts)
	var wg sync.WaitGroup
	for i := range hosts {
		h := c.hosts[fmt.Sprint("c", i+1)]
		wg.Go(func() { errs[i] = h.Ctr(c.bin, args...) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (c *ctr) pull(image string, hosts int) (time.Duration, error) {
	began := time.Now()
	args := []string{"images", "pull", "--plain-http"}
	if *ctrSyncs {
		args = append(args, "--local", "--sync-fs")
	}
	err := c.all(hosts, append(args, image)...)
	return time.Since(began), err
}

func (c *ctr) forget(image string, hosts int) error {
	return c.all(hosts, "images", "rm", "--sync", image)
}
