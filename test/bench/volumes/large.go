package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

const (
	smallMB        = 50
	largeFiles     = 4
	smallFileBytes = 16 << 10 // there are 10 for each MB of a volume
)

// large fills a large and a small volume, and measures changes and moves.
func (p *pair) large(ctx context.Context, o options, r *result) error {
	for name, mb := range map[string]int{"large": o.largeMB, "small": smallMB} {
		err := p.ltc([]string{"create", name, "lattice/hello", "-v", "data:/data"}, []string{"volumes", "set", name, "--copies", "1"})
		if err != nil {
			return err
		}

		dir, err := p.dataDir(ctx, name)
		if err != nil {
			return err
		}
		if err := errors.Join(fill(dir, mb), p.awaitCopy(ctx, name)); err != nil {
			return err
		}
	}

	if o.has("sync") {
		if err := p.syncCPU(ctx, o, r); err != nil {
			return err
		}
	}
	if o.has("move") {
		return p.moves(ctx, o, r)
	}
	return nil
}

func smallFile(dir string, i int) string {
	return filepath.Join(dir, strconv.Itoa(i/500), strconv.Itoa(i))
}

func largeFile(dir string, i int) string { return filepath.Join(dir, fmt.Sprint("large-", i)) }

// fill writes files that don't compress.
func fill(dir string, mb int) error {
	for i := range largeFiles {
		if err := write(largeFile(dir, i), 0, (int64(mb)<<20-int64(10*mb)*smallFileBytes)/largeFiles); err != nil {
			return err
		}
	}

	for i := range 10 * mb {
		if err := errors.Join(os.MkdirAll(filepath.Dir(smallFile(dir, i)), 0o755), write(smallFile(dir, i), 0, smallFileBytes)); err != nil {
			return err
		}
	}
	return nil
}

var random = rand.NewChaCha8([32]byte{})

func write(path string, offset, bytes int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = io.CopyN(io.NewOffsetWriter(f, offset), random, bytes)
	return errors.Join(err, f.Close())
}

// change overwrites 8 KiB of a large file, and appends to ten small files.
func change(dir string, round int) error {
	errs := []error{write(largeFile(dir, round%largeFiles), int64(round)<<16, 8<<10)}
	for i := range 10 {
		errs = append(errs, write(smallFile(dir, 47*i), smallFileBytes+100*int64(round), 100))
	}
	return errors.Join(errs...)
}

// syncCPU compares the CPU time for copying a small change: of both Lattice processes with their children, less their
// usage meanwhile without a change, and of both ends of rsync. Neither includes the kernel's own threads. Both are
// medians: the first rounds also pay for cleaning up after the first copy, and now and then a round includes a
// comparison of checksums.
func (p *pair) syncCPU(ctx context.Context, o options, r *result) error {
	dir, err := p.dataDir(ctx, "large")
	if err != nil {
		return err
	}

	rounds := 3 * o.rounds
	cpu := func(each func(round int) error) (times []time.Duration, err error) {
		for round := 0; round < rounds && err == nil; round++ {
			before, gone := lab.CPUTime(p.pids...)
			err = errors.Join(gone, each(round))
			backoff.Sleep(ctx, app.CopyInterval)
			after, gone := lab.CPUTime(p.pids...)
			times = append(times, after-before)
			err = errors.Join(err, gone, ctx.Err())
		}
		return times, err
	}

	busy, err := cpu(func(round int) error { return change(dir, round) })
	if err != nil {
		return err
	}

	idle, err := cpu(func(int) error { return nil })
	if err := errors.Join(err, p.awaitCopy(ctx, "large")); err != nil {
		return err
	}

	peer := filepath.Join(p.lab.Dir, "rsync")
	defer os.RemoveAll(peer)

	if err := lab.Run("cp", "-a", dir, peer); err != nil {
		return err
	}

	var times []time.Duration
	for round := range min(o.rounds, 3) {
		rsync := exec.CommandContext(ctx, "rsync", "-a", "--inplace", "--no-whole-file", "--modify-window=-1", dir+"/", peer)
		if err := errors.Join(change(dir, rounds+round), rsync.Run()); err != nil {
			return fmt.Errorf("rsync: %w", err)
		}
		times = append(times, rsync.ProcessState.UserTime()+rsync.ProcessState.SystemTime())
	}

	ours := max(lab.Median(busy)-lab.Median(idle), time.Millisecond)
	theirs := lab.Median(times)
	fmt.Printf("CPU in each round: %v with a change, %v without\n", busy, idle)
	fmt.Printf("CPU for a small change in %d MB: %s; rsync: %s\n", o.largeMB, ours, theirs)
	r.SyncCPUToRsync = new(math.Round(1e4*ours.Seconds()/theirs.Seconds()) / 1e4)
	return nil
}

// moves moves both volumes back and forth, each time right after a change.
func (p *pair) moves(ctx context.Context, o options, r *result) error {
	pauses := map[string][]time.Duration{}
	for round := range o.rounds {
		for _, name := range []string{"large", "small"} {
			if err := p.awaitCopy(ctx, name); err != nil {
				return err
			}

			v, err := p.volume(ctx, name)
			if err != nil {
				return err
			}

			dir, err := p.dataDir(ctx, name)
			if err != nil {
				return err
			}

			pause, err := p.longestPause(ctx, name, func() error {
				return errors.Join(change(dir, 100+round), p.ltc([]string{"volumes", "move", name, "--to", v.CopyStatus[0].Cell}))
			})
			if err != nil {
				return err
			}
			pauses[name] = append(pauses[name], pause)
		}
	}

	restart, err := p.longestPause(ctx, "small", func() error { return p.ltc([]string{"restart", "small"}) })
	if err != nil {
		return err
	}

	fmt.Printf("pauses of moves: %v with %d MB, %v with %d MB; of a restart: %v\n",
		pauses["large"], o.largeMB, pauses["small"], smallMB, restart)
	r.MovePause = new(lab.Round(lab.Median(pauses["large"]).Seconds() / lab.Median(pauses["small"]).Seconds()))
	return nil
}

// longestPause returns the longest time between two answers of an app, from before do until after it.
func (p *pair) longestPause(ctx context.Context, name string, do func() error) (longest time.Duration, err error) {
	web := &http.Client{
		Timeout: time.Minute,
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return p.brain.Dial(ctx, network, "127.0.0.1:80")
			},
		},
	}
	defer web.CloseIdleConnections()

	done := make(chan error, 1)
	go func() { done <- do() }()
	for last, ended := time.Now(), false; backoff.Sleep(ctx, 5*time.Millisecond); {
		select {
		case err = <-done:
			ended = true
		default:
		}

		resp, failed := web.Get("http://" + name + ".lattice.localhost/index")
		if failed == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
		if err != nil || time.Since(last) > time.Minute {
			return 0, errors.Join(err, fmt.Errorf("%s last answered %s ago", name, time.Since(last)))
		}

		if failed == nil && resp.StatusCode == http.StatusOK {
			longest = max(longest, time.Since(last))
			last = time.Now()
			if ended {
				return longest.Round(time.Millisecond), nil
			}
		}
	}

	return 0, ctx.Err()
}
