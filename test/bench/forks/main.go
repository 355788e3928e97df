// Command forks measures forks of a Python web app with a managed PostgreSQL, which has pgbench's tables on a volume with snapshots.
// A temporary swap file is enabled at the end. The last line of output is a JSON object.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"lattice/test/lab"
)

const (
	binary  = "bin/lattice"
	smallMB = 50
)

type options struct{ mb, forks, rounds int }

// result is the last line of the output. What wasn't measured is null.
type result struct {
	ToDump  *float64 `json:"fork_ratio_to_dump"`
	ToSmall *float64 `json:"fork_ratio_2g_to_50m"`
	Disk    *float64 `json:"disk_ratio"`
	Memory  *float64 `json:"memory_ratio_20_forks"` // forks stop, with or without swap
	Frozen  *float64 `json:"memory_ratio_frozen"`   // with --sleep-mode freeze and swap
	Failed  *int64   `json:"parent_failed_requests"`
}

func main() {
	log.SetFlags(log.Ltime)
	var o options
	flag.IntVar(&o.mb, "mb", 2048, "the size of the large database, in MiB")
	flag.IntVar(&o.forks, "forks", 20, "how many forks are made under load, and then sleep")
	flag.IntVar(&o.rounds, "rounds", 5, "how many forks of each database are timed")
	flag.Parse()
	if o.mb < smallMB || o.forks < 1 || o.rounds < 1 {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()

	var r result
	err := o.run(ctx, &r)
	if err := errors.Join(err, json.NewEncoder(os.Stdout).Encode(r)); err != nil {
		log.Fatal("bench-forks: ", err)
	}
}

func (o options) run(ctx context.Context, r *result) (err error) {
	l, err := lab.New()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	swap, err := lab.ClaimSwapFile()
	if err != nil {
		return err
	}
	l.Defer(swap.Remove)

	m, err := startMachine(l)
	if err != nil {
		return err
	}
	defer m.client.Close()

	if err := m.createProject(ctx, "small", smallMB); err != nil {
		return err
	}
	if err := m.createProject(ctx, "large", o.mb); err != nil {
		return err
	}
	if err := m.measureSpeed(ctx, o.rounds, r); err != nil {
		return err
	}
	return m.measureMany(ctx, o.forks, swap, r)
}
