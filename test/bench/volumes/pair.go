package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// A pair is two machines: a brain with a cell, and another cell.
type pair struct {
	lab    *lab.Lab
	hosts  map[string]*lab.Host
	brain  *lab.Host
	pids   []int
	client *client.Client
}

func withPair(ctx context.Context, use func(*pair) error) (err error) {
	p := &pair{}
	if p.lab, err = lab.New(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.lab.Close()) }()

	if p.hosts, err = p.lab.AddAll("a", "b"); err != nil {
		return err
	}

	p.brain = p.hosts["a"]
	first, err := p.brain.StartLattice(binary, "up")
	if err != nil {
		return err
	}
	if p.client, err = p.brain.Client(); err != nil {
		return err
	}
	defer p.client.Close()

	token, err := p.client.CreateJoinToken(ctx, api.JoinTokenRequest{})
	file := filepath.Join(p.lab.Dir, "token")
	if err := errors.Join(err, os.WriteFile(file, []byte(token.Token), 0o600)); err != nil {
		return err
	}

	second, err := p.hosts["b"].StartLattice(binary, "cell", "--join", p.brain.Addr, "--token-file", file)
	if err != nil {
		return err
	}

	p.pids = []int{first, second}
	return use(p)
}

// ltc runs commands until one fails.
func (p *pair) ltc(commands ...[]string) error {
	for _, args := range commands {
		if err := p.brain.Run(binary, args...); err != nil {
			return err
		}
	}
	return nil
}

// volume returns the volume of an app that has one.
func (p *pair) volume(ctx context.Context, of string) (app.VolumeStatus, error) {
	all, err := p.client.Volumes(ctx)
	if i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.App == of }); i >= 0 {
		return all[i], nil
	}
	return app.VolumeStatus{}, errors.Join(err, fmt.Errorf("%s has no volume", of))
}

// awaitCopy waits until the copy of an app's volume has all that was written so far.
func (p *pair) awaitCopy(ctx context.Context, of string) error {
	start := time.Now()
	for backoff.Sleep(ctx, time.Second) {
		v, err := p.volume(ctx, of)
		if err != nil || (len(v.CopyStatus) > 0 && v.CopyStatus[0].CurrentAt.After(start)) {
			return err
		}
		if time.Since(start) > 15*time.Minute {
			return fmt.Errorf("the copy of %s isn't updated: %+v", of, v.CopyStatus)
		}
	}
	return ctx.Err()
}

// dataDir returns where this machine has the files of an app's volume with snapshots.
func (p *pair) dataDir(ctx context.Context, of string) (string, error) {
	v, err := p.volume(ctx, of)
	if err != nil {
		return "", err
	}
	return filepath.Join(p.hosts[v.Cell].Data, "cell", "volumes", v.ID+".image", "mnt", "live", "data"), nil
}
