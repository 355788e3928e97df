package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// measureMany makes n forks while the parent serves requests, and then lets them sleep as usual, and frozen in swap. Their memory is
// that of their containers, plus what Lattice's processes have grown by.
func (m *machine) measureMany(ctx context.Context, n int, swap lab.SwapFile, r *result) error {
	base := m.ownMemory()
	forks, err := m.forkUnderLoad(ctx, n, r)
	if err != nil {
		return err
	}
	awake, err := m.forkMemory(ctx, base)
	if err != nil {
		return err
	}

	if err := m.sleep(ctx, forks, "stopped", []string{"--sleep-after", "2s"}); err != nil {
		return err
	}
	stopped, err := m.forkMemory(ctx, base)
	if err := errors.Join(err, swap.TurnOn()); err != nil {
		return err
	}
	if err := m.sleep(ctx, forks, "in swap", []string{"--sleep-after", "3s", "--sleep-mode", "freeze"}); err != nil {
		return err
	}
	swapped, err := m.forkMemory(ctx, base)
	if err != nil {
		return err
	}

	log.Printf("%d forks take %d MiB awake, %d MiB asleep, and %d MiB frozen in swap", n, awake>>20, stopped>>20, swapped>>20)
	r.Memory = ratio(stopped, awake)
	r.Frozen = ratio(swapped, awake)
	return nil
}

// forkUnderLoad makes n forks while four clients write through the parent's URL.
func (m *machine) forkUnderLoad(ctx context.Context, n int, r *result) ([]app.ForkStatus, error) {
	web, err := m.client.App(ctx, "web.large")
	if err != nil {
		return nil, err
	}

	var sent, failed atomic.Int64
	var clients sync.WaitGroup
	loading, stop := context.WithCancel(ctx)
	for range 4 {
		clients.Go(func() {
			for backoff.Sleep(loading, 20*time.Millisecond) {
				sent.Add(1)
				if err := m.write(ctx, web.URLs[0], ""); err != nil && failed.Add(1) == 1 {
					log.Print(err)
				}
			}
		})
	}

	forks := make([]app.ForkStatus, n)
	times := make([]time.Duration, n)
	for i := 0; i < n && err == nil; i++ {
		forks[i], times[i], err = m.fork(ctx, "large", fmt.Sprint("busy", i))
	}
	stop()
	clients.Wait()

	if err == nil {
		log.Printf("under load, a fork takes %.2f s, and %d of %d requests fail", lab.Median(times).Seconds(), failed.Load(), sent.Load())
		r.Failed = new(failed.Load())
	}
	return forks, err
}

// sleep changes the settings of the forks, uses each once, and waits until all have an app.SleepStatus.Depth.
func (m *machine) sleep(ctx context.Context, forks []app.ForkStatus, depth string, flags []string) error {
	for _, f := range forks {
		err := m.Run(binary, append([]string{"update", "--project", f.Name}, flags...)...)
		if err := errors.Join(err, m.write(ctx, f.URLs[0], f.Password)); err != nil {
			return err
		}
	}

	isPending := func(in app.Instance) bool {
		_, _, gone := lab.Cgroup("memory", in.GUID)
		return in.Sleep.Depth() != depth || (in.Sleep.Stop && gone == nil)
	}
	for began := time.Now(); backoff.Sleep(ctx, time.Second); {
		all, err := m.forkInstances(ctx)
		i := slices.IndexFunc(all, isPending)
		if i < 0 {
			return err
		}
		if time.Since(began) > patience {
			return fmt.Errorf("%s isn't %s after %s: %+v", all[i].Name(), depth, patience, all[i].Sleep)
		}
	}
	return ctx.Err()
}

func (m *machine) forkInstances(ctx context.Context) (all []app.Instance, err error) {
	apps, err := m.client.Apps(ctx)
	for _, s := range apps {
		if s.ForkOf != "" {
			all = append(all, s.Instances...)
		}
	}
	return all, err
}

// forkMemory returns the bytes that all forks keep in RAM. base is ownMemory without forks.
func (m *machine) forkMemory(ctx context.Context, base int64) (int64, error) {
	own := max(0, m.ownMemory()-base)
	all, err := m.forkInstances(ctx)

	var containers int64
	for _, in := range all {
		if in.Sleep.Depth() != "stopped" {
			bytes, missing := lab.ContainerMemory(in.GUID)
			containers += bytes
			err = errors.Join(err, missing)
		}
	}
	log.Printf("the forks' containers have %d MiB, and Lattice has %d MiB more than without them", containers>>20, own>>20)
	return own + containers, err
}

// ownMemory returns the bytes that Lattice, containerd and the shims keep in RAM, without their programs' files.
func (m *machine) ownMemory() (sum int64) {
	for pid := range lab.Processes(m.pid) {
		kb, _ := lab.ReadNumber(fmt.Sprintf("/proc/%d/smaps_rollup", pid), "Pss_Anon:") // the process may have ended
		sum += kb << 10
	}
	return sum
}
