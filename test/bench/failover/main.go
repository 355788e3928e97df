// Command failover pulls the cable of the leader of three machines that are brain and cell, and measures the time until
// changes work again, the floating address answers, and the leader's instance answers from another machine. At the same
// moments the command cuts off the leader of three Nomad servers and the master of three keepaliveds, all with their
// default timing, and probes these in the same way. The last line of output is a JSON object with medians.
//
// If another machine than the leader holds the floating address, that machine is cut off in a separate step.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"lattice/test/lab"
)

func main() {
	log.SetFlags(0)
	cuts := flag.Int("cuts", 20, "how often the leader is cut off")
	nomad := flag.String("nomad", "nomad", "Nomad's binary")
	logs := flag.String("logs", "", "a directory to copy the logs of all processes to; empty: none")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := lab.Isolate(); err != nil {
		log.Fatal("bench-failover: ", err)
	}

	r, err := run(ctx, *cuts, *nomad, *logs)
	if err != nil {
		log.Fatal("bench-failover: ", err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		log.Fatal("bench-failover: ", err)
	}
}

// result is the last line of the output.
type result struct {
	Change      float64 `json:"change_again_s"`
	Address     float64 `json:"address_again_s"`
	Apps        float64 `json:"apps_again_s"`
	NomadChange float64 `json:"nomad_change_again_s"`
	Keepalived  float64 `json:"keepalived_s"`
	LostWrites  int     `json:"lost_writes"` // acknowledged changes that are missing in the end
}

// A bench has the three groups of machines.
type bench struct {
	lattice    *lattice
	nomad      *nomad
	keepalived []*lab.Host
}

func run(ctx context.Context, cuts int, nomadBinary, logs string) (r result, err error) {
	l, err := lab.New()
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	if logs != "" {
		defer func() { err = errors.Join(err, lab.Run("sh", "-c", `cp "$0"/*.log "$1"`, l.Dir, logs)) }()
	}
	var b bench
	if err := l.AddSelf(); err != nil {
		return r, err
	}
	if b.keepalived, err = startKeepalived(l); err != nil {
		return r, err
	}
	if b.nomad, err = startNomad(l, nomadBinary); err != nil {
		return r, err
	}
	if b.lattice, err = startLattice(ctx, l, "bin/lattice"); err != nil {
		return r, err
	}

	const row = "%-8v %8.2f %8.2f %8.2f %8.2f %11.2f\n"
	fmt.Printf("%-8s %8s %8s %8s %8s %11s\n", "seconds", "change", "address", "apps", "Nomad", "keepalived")
	var all []result
	for i := range cuts {
		if r, err = b.round(ctx); err != nil {
			return r, fmt.Errorf("cut %d: %w", i+1, err)
		}
		fmt.Printf(row, i+1, r.Change, r.Address, r.Apps, r.NomadChange, r.Keepalived)
		all = append(all, r)
	}

	r = quantile(all, 1)
	fmt.Printf(row, "worst", r.Change, r.Address, r.Apps, r.NomadChange, r.Keepalived)
	r = quantile(all, 0.5)
	r.LostWrites, err = b.lattice.lostWrites(ctx)
	return r, err
}

// quantile returns a quantile of each time.
func quantile(all []result, q float64) result {
	of := func(field func(result) float64) float64 {
		var values []float64
		for _, r := range all {
			values = append(values, field(r))
		}
		return lab.Round(lab.Quantile(values, q))
	}

	return result{
		Change:      of(func(r result) float64 { return r.Change }),
		Address:     of(func(r result) float64 { return r.Address }),
		Apps:        of(func(r result) float64 { return r.Apps }),
		NomadChange: of(func(r result) float64 { return r.NomadChange }),
		Keepalived:  of(func(r result) float64 { return r.Keepalived }),
	}
}

// round measures each time once.
func (b *bench) round(ctx context.Context) (r result, err error) {
	leader, index, err := b.lattice.settle(ctx)
	if err != nil {
		return r, err
	}

	nomadLeader, err := b.nomad.settle(ctx)
	if err != nil {
		return r, err
	}

	holder, err := holderOf(ctx, floatingAddress, b.lattice.hosts)
	if err != nil {
		return r, err
	}

	master, err := holderOf(ctx, keepalivedAddress, b.keepalived)
	if err != nil {
		return r, err
	}

	address := probe{holder, &r.Address, connect(floatingAddress)}
	keepalived := probe{master, &r.Keepalived, connect(keepalivedAddress)}
	probes := []probe{
		{leader, &r.Change, b.lattice.change(leader)}, {leader, &r.Apps, b.lattice.reach(leader, index)},
		{nomadLeader, &r.NomadChange, b.nomad.change(nomadLeader)},
	}
	if holder == leader {
		return r, cut(ctx, append(probes, address, keepalived))
	}
	if err := cut(ctx, []probe{address, keepalived}); err != nil {
		return r, err
	}
	if leader, index, err = b.lattice.settle(ctx); err != nil {
		return r, err
	}

	probes[0] = probe{leader, &r.Change, b.lattice.change(leader)}
	probes[1] = probe{leader, &r.Apps, b.lattice.reach(leader, index)}
	return r, cut(ctx, probes)
}

// A probe finds out how long something doesn't work after a machine is cut off.
type probe struct {
	victim  *lab.Host
	seconds *float64 // receives the result
	attempt func(ctx context.Context, n int) error
}

const (
	attemptInterval = 100 * time.Millisecond
	patience        = time.Minute
)

// cut runs the probes, pulls their victims' cables at a random moment, and plugs them in when all work again.
func cut(ctx context.Context, probes []probe) error {
	var running sync.WaitGroup
	errs := make([]error, len(probes))
	pulled := map[*lab.Host]func() (time.Time, error){}
	lead := time.Second + rand.N(time.Second) // so that the cut has no fixed phase to any heartbeat

	for i, p := range probes {
		if pulled[p.victim] == nil {
			pulled[p.victim] = sync.OnceValues(func() (time.Time, error) {
				time.Sleep(lead)
				err := p.victim.SetCable(false)
				return time.Now(), err
			})
		}
		pull := pulled[p.victim]
		running.Go(func() { errs[i] = p.run(ctx, pull) })
	}
	running.Wait()
	for victim := range pulled {
		errs = append(errs, victim.SetCable(true))
	}
	return errors.Join(errs...)
}

// run makes an attempt every attemptInterval, without waiting for earlier attempts, which may hang. run ends with the
// first success of an attempt that began after pull had returned.
func (p probe) run(ctx context.Context, pull func() (time.Time, error)) error {
	var attempts sync.WaitGroup
	defer attempts.Wait()

	ctx, end := context.WithTimeout(ctx, patience)
	defer end()

	var mu sync.Mutex // guards what follows
	var pulledAt time.Time
	last := errors.New("no attempt has ended")
	attempts.Go(func() {
		at, err := pull()
		mu.Lock()
		defer mu.Unlock()
		pulledAt = at
		if err != nil {
			last = err
			end()
		}
	})

	for n := 0; ctx.Err() == nil; n++ {
		attempts.Go(func() {
			began := time.Now()
			err := p.attempt(ctx, n)
			mu.Lock()
			defer mu.Unlock()

			switch {
			case ctx.Err() != nil:
			case err != nil:
				last = err
			case !pulledAt.IsZero() && began.After(pulledAt):
				*p.seconds = time.Since(pulledAt).Seconds()
				last = nil
				end()
			}
		})
		time.Sleep(attemptInterval)
	}
	attempts.Wait()
	if last != nil {
		return fmt.Errorf("it still doesn't work without %s: %w", p.victim.Name, last)
	}
	return nil
}

// until calls check until it succeeds.
func until(ctx context.Context, check func(context.Context) error) error {
	for deadline := time.Now().Add(2 * patience); ; time.Sleep(200 * time.Millisecond) {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := check(limited)
		cancel()
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// without returns the hosts other than one.
func without(all []*lab.Host, one *lab.Host) []*lab.Host {
	return slices.DeleteFunc(slices.Clone(all), func(h *lab.Host) bool { return h == one })
}

// addThree adds the hosts NAME1 to NAME3.
func addThree(l *lab.Lab, name string) ([]*lab.Host, error) {
	hosts, err := l.AddAll(name+"1", name+"2", name+"3")
	return []*lab.Host{hosts[name+"1"], hosts[name+"2"], hosts[name+"3"]}, err
}
