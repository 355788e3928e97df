package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/lab"
)

const (
	floatingAddress = "10.99.0.200"
	domain          = "bench.test"
)

// lattice is three machines that are brain and cell.
type lattice struct {
	hosts  []*lab.Host
	config client.Config // of an admin, at the first host

	writes       atomic.Int64
	acknowledged sync.Map // names of secrets
}

func startLattice(ctx context.Context, l *lab.Lab, binary string) (*lattice, error) {
	hosts, err := addThree(l, "m")
	if err != nil {
		return nil, err
	}

	c := &lattice{hosts: hosts}
	up := []string{"up", "--floating-address", floatingAddress}
	if _, err := hosts[0].StartLattice(binary, append(up, "--domain", domain)...); err != nil {
		return nil, err
	}
	if c.config, err = hosts[0].Target(); err != nil {
		return nil, err
	}

	for _, h := range hosts[1:] {
		file := filepath.Join(h.Home, "token")
		err := c.call(hosts[0], func(cl *client.Client) error {
			token, err := cl.CreateJoinToken(ctx, api.JoinTokenRequest{Brain: true})
			return errors.Join(err, os.WriteFile(file, []byte(token.Token), 0o600))
		})
		if err != nil {
			return nil, err
		}
		if _, err := h.StartLattice(binary, append(up, "--join", hosts[0].Addr, "--token-file", file)...); err != nil {
			return nil, err
		}
	}

	return c, nil
}

// call calls fn with a new client of the brain on h, as a command of ltc would have.
func (c *lattice) call(h *lab.Host, fn func(*client.Client) error) error {
	config := c.config
	config.URL = h.Addr + config.URL[strings.LastIndex(config.URL, ":"):]
	cl, err := client.New(config)
	if err != nil {
		return err
	}
	defer cl.Close()
	return fn(cl)
}

// settle waits until all machines are healthy, and the app web has an instance on each. The results are the leader and
// the index of the leader's instance.
func (c *lattice) settle(ctx context.Context) (leader *lab.Host, index int, err error) {
	err = until(ctx, func(ctx context.Context) error {
		return c.call(c.hosts[0], func(cl *client.Client) (err error) {
			if leader, err = c.leader(ctx, cl); err != nil {
				return err
			}
			if index, err = c.spread(ctx, cl, leader); err != nil {
				return err
			}
			return c.reachFromAll(ctx, index)
		})
	})
	return leader, index, err
}

// leader returns the leader if all brains vote and all cells are alive.
func (c *lattice) leader(ctx context.Context, cl *client.Client) (*lab.Host, error) {
	brains, err := cl.Brains(ctx)
	if err != nil {
		return nil, err
	}

	cells, err := cl.Cells(ctx)
	if err != nil {
		return nil, err
	}

	cells = slices.DeleteFunc(cells, func(c api.CellStatus) bool { return c.State != app.CellAlive || len(c.Unreachable) > 0 })
	i := slices.IndexFunc(brains, func(b app.Brain) bool { return b.Role == app.BrainLeader })
	if i < 0 || app.SpareBrains(brains) < 1 || len(cells) < len(c.hosts) {
		return nil, fmt.Errorf("%d cells are well, and the brains are %+v", len(cells), brains)
	}
	return c.hosts[slices.IndexFunc(c.hosts, func(h *lab.Host) bool { return h.Name == brains[i].Name })], nil
}

// spread takes a step toward a running instance of web on each cell. If that is reached, spread returns the index of
// the instance on the leader.
func (c *lattice) spread(ctx context.Context, cl *client.Client, leader *lab.Host) (index int, err error) {
	st, err := cl.App(ctx, "web")
	if errors.Is(err, app.ErrNotFound) {
		_, err = cl.CreateApp(ctx,
			app.App{Name: "web", Spec: app.Spec{Image: "lattice/hello", MemoryMB: 64}, Scale: app.Scale{Instances: len(c.hosts)}})
	}
	if err != nil {
		return 0, err
	}

	on := map[string]int{}
	for _, in := range st.Instances {
		if !in.Up() {
			return 0, fmt.Errorf("web/%d is %s on %s", in.Index, in.State, in.Cell)
		}
		on[in.Cell] = in.Index
	}

	if len(on) == len(c.hosts) {
		return on[leader.Name], nil
	}
	if len(on) > 0 {
		err = cl.RemoveApp(ctx, "web", false)
	}
	return 0, errors.Join(errors.New("web doesn't run on all cells"), err)
}

// reachFromAll returns nil if all routers reach an instance of web.
func (c *lattice) reachFromAll(ctx context.Context, index int) error {
	for _, h := range c.hosts {
		if err := reach(ctx, h, index); err != nil {
			return err
		}
	}
	return nil
}

// reach returns an attempt to get an answer from an instance of web, through a router other than the leader's.
func (c *lattice) reach(leader *lab.Host, index int) func(context.Context, int) error {
	others := without(c.hosts, leader)
	return func(ctx context.Context, i int) error { return reach(ctx, others[i%2], index) }
}

// reach sends a router a few requests for web, and returns nil if the instance with the index answers one.
func reach(ctx context.Context, router *lab.Host, index int) error {
	for range 6 {
		answer, err := request(ctx, http.MethodGet, "http://"+router.Addr+"/index", "web."+domain, "")
		if err != nil || strings.TrimSpace(answer) == strconv.Itoa(index) {
			return err
		}
	}
	return fmt.Errorf("web/%d doesn't answer through %s", index, router.Name)
}

// change returns an attempt to store a new secret through one of the brains other than the leader.
func (c *lattice) change(leader *lab.Host) func(context.Context, int) error {
	others := without(c.hosts, leader)
	return func(ctx context.Context, i int) error {
		return c.call(others[i%2], func(cl *client.Client) error {
			name := fmt.Sprint("write-", c.writes.Add(1))
			_, err := cl.SetSecret(ctx, name, []byte(name), false)
			if err == nil {
				c.acknowledged.Store(name, true)
			}
			return err
		})
	}
}

// lostWrites returns how many of the acknowledged secrets don't exist.
func (c *lattice) lostWrites(ctx context.Context) (lost int, err error) {
	var stored []app.Secret
	err = until(ctx, func(ctx context.Context) error {
		return c.call(c.hosts[0], func(cl *client.Client) (err error) {
			stored, err = cl.Secrets(ctx)
			return err
		})
	})

	acknowledged := 0
	for name := range c.acknowledged.Range {
		acknowledged++
		if !slices.ContainsFunc(stored, func(s app.Secret) bool { return s.Name == name }) {
			lost++
		}
	}

	fmt.Printf("%d of %d changes were acknowledged, and %d of those are lost\n", acknowledged, c.writes.Load(), lost)
	return lost, err
}
