package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

const (
	patience = 2 * time.Minute // for anything that should take seconds
	warmUp   = 20              // requests that each app gets before anything is measured
)

// A machine runs 'lattice up'.
type machine struct {
	*lab.Host
	lab    *lab.Lab
	binary string
	pid    int
	client *client.Client
}

// A target is a single-instance app and its address at the router.
type target struct {
	name, program string
	url           string // empty for PostgreSQL
	tcp           string // PostgreSQL's address
}

func withMachine(binary string, use func(*machine) error) (err error) {
	m := &machine{binary: binary}
	if m.lab, err = lab.New(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.lab.Close()) }()

	if m.Host, err = m.lab.Add("a", ""); err != nil {
		return err
	}
	if m.pid, err = m.StartLattice(binary, "up"); err != nil {
		return err
	}
	if m.client, err = m.Client(); err != nil {
		return err
	}
	defer m.client.Close()
	return use(m)
}

// createPrograms pushes the images, creates n apps that run the programs in turns, and uses them a little.
func (m *machine) createPrograms(ctx context.Context, images []string, n int) ([]target, error) {
	began := time.Now()
	for _, image := range images {
		if err := m.Run(m.binary, "push", image); err != nil {
			return nil, err
		}
	}

	apps, err := m.create(ctx, programs, n, "-m", "0")
	if err != nil {
		return nil, err
	}
	defer func() { fmt.Printf("%s has %d apps after %.0f s\n", m.binary, n, time.Since(began).Seconds()) }()

	return apps, each(ctx, apps, func(ctx context.Context, _ int, t target) (err error) {
		for i := 0; i < warmUp && err == nil; i++ {
			_, err = m.visit(ctx, t)
		}
		return err
	})
}

// create creates n apps that run the programs in turns, and waits until they answer.
func (m *machine) create(ctx context.Context, programs []program, n int, flags ...string) ([]target, error) {
	apps := make([]target, n)
	return apps, each(ctx, apps, func(ctx context.Context, i int, _ target) error {
		p := programs[i%len(programs)]
		t := target{name: fmt.Sprint(p.name, "-", i/len(programs)), program: p.name}
		if err := m.Run(m.binary, slices.Concat([]string{"create", t.name}, flags, strings.Fields(p.args))...); err != nil {
			return err
		}

		switch s, err := m.client.App(ctx, t.name); {
		case len(s.URLs) > 0:
			t.url = s.URLs[0]
		case len(s.PortAddresses) > 0:
			t.tcp = s.PortAddresses[0].Address
		default:
			return errors.Join(err, fmt.Errorf("%s has no route", t.name))
		}

		apps[i] = t
		return m.awaitAnswer(ctx, t)
	})
}

// setSleepAfter changes when apps sleep. With 0, setSleepAfter returns when the apps are awake.
func (m *machine) setSleepAfter(ctx context.Context, apps []target, after time.Duration) error {
	return each(ctx, apps, func(ctx context.Context, _ int, t target) error {
		if err := m.Run(m.binary, "update", t.name, "--sleep-after", after.String()); err != nil || after > 0 {
			return err
		}
		return m.await(ctx, t, "awake", func(in app.Instance) bool { return in.Sleep == nil })
	})
}

// await waits until the instance of an app is in some state.
func (m *machine) await(ctx context.Context, t target, state string, reached func(app.Instance) bool) error {
	for began := time.Now(); ; backoff.Sleep(ctx, 100*time.Millisecond) {
		in, err := m.instance(ctx, t)
		if err != nil || reached(in) {
			return err
		}
		if time.Since(began) > patience {
			return fmt.Errorf("%s isn't %s after %s: it is %s, %+v", t.name, state, patience, in.State, in.Sleep)
		}
	}
}

// instance returns the instance of an app, or the zero value.
func (m *machine) instance(ctx context.Context, t target) (app.Instance, error) {
	s, err := m.client.App(ctx, t.name)
	if err != nil || len(s.Instances) == 0 {
		return app.Instance{}, err
	}
	return s.Instances[0], nil
}

func isSwapped(in app.Instance) bool { return in.Asleep() && in.Sleep.Swapped }

// each calls fn for a few apps at a time, until a call fails.
func each(ctx context.Context, apps []target, fn func(context.Context, int, target) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(4)
	for i, t := range apps {
		g.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fn(ctx, i, t)
		})
	}
	return g.Wait()
}
