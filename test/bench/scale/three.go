package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/lab"
)

// runThree places the instances of the first step with three brains. oneMB is the memory of a single brain without cells.
func (b *bench) runThree(ctx context.Context, dir string, oneMB float64) (err error) {
	fmt.Println("\nthree brains:")
	var all []*brain
	defer func() {
		for _, x := range all {
			x.stop()
		}
	}()

	for i := range 3 {
		ip := fmt.Sprint("127.0.30.", i+1)
		flags := []string{"--api", ip + ":7443", "--peer", ip + ":7444", "--ssh", ip + ":0", "--https", ip + ":0"}
		if i > 0 {
			token, err := all[0].client.CreateJoinToken(ctx, api.JoinTokenRequest{Brain: true})
			if err != nil {
				return err
			}
			flags = append(flags, "--join", strings.TrimPrefix(all[0].url, "https://"), "--token", token.Token)
		}

		next, err := startBrain(filepath.Join(dir, ip), ip, flags...)
		if err != nil {
			return err
		}
		all = append(all, next)
	}

	if b.brain, err = awaitLeader(ctx, all); err != nil {
		return err
	}

	time.Sleep(settleTime)
	r := &b.result
	r.ThreeExtraMB = lab.Round(max(all[0].rss(), all[1].rss(), all[2].rss()) - oneMB)
	b.crowd = &crowd{brain: b.brain}
	defer b.crowd.stop()

	if _, err := b.join(ctx); err != nil {
		return err
	}
	if r.ThreePlaceS, err = b.place(ctx, 0, r.Instances); err != nil {
		return err
	}

	time.Sleep(2 * settleTime) // as long as a single brain has before its memory is measured
	r.ThreeSpeed = lab.Round(r.PlaceS / r.ThreePlaceS)
	fmt.Printf("%d instances: all placed and reported after %.1f s; the brains with their etcd %.0f, %.0f and %.0f MB\n",
		r.Instances, r.ThreePlaceS, all[0].rss(), all[1].rss(), all[2].rss())
	return nil
}

// awaitLeader waits until all brains vote, and returns the leader. Only that brain is told about the simulated cells,
// so an election fails the benchmark.
func awaitLeader(ctx context.Context, all []*brain) (*brain, error) {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		brains, err := all[0].client.Brains(ctx)
		for _, x := range all {
			leads := func(b app.Brain) bool { return b.Role == app.BrainLeader && "https://"+b.API == x.url }
			if app.SpareBrains(brains) > 0 && slices.ContainsFunc(brains, leads) {
				return x, nil
			}
		}

		if time.Now().After(deadline) {
			return nil, fmt.Errorf("the brains don't all vote after a minute: %+v, %v", brains, err)
		}
	}
}
