// Command sleep measures the resources that sleeping apps save, and the delay for their visitors, with real programs
// behind the router. A temporary swap file is enabled while needed. The last line of output is a JSON object.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"lattice/test/lab"
)

const (
	binary = "bin/lattice"
	parts  = "thaw,wake,memory,cpu,requests"
)

type options struct {
	only        string
	layer, base string
	apps        int
	rounds      int
	idle        time.Duration
	requests    int
}

// result is the last line of the output. What wasn't measured is null.
type result struct {
	Memory  *float64 `json:"memory_ratio"`
	Wake    *float64 `json:"wake_ratio_to_cold_start"`
	Thaw    *float64 `json:"thaw_extra_ms"`
	IdleCPU *float64 `json:"idle_cpu_ratio"`
	Failed  *int     `json:"failed_requests"`
}

func main() {
	log.SetFlags(0)
	var o options
	flag.StringVar(&o.only, "only", parts, "the parts to run")
	flag.StringVar(&o.layer, "layer", "", "the layer with Node, Python, Tomcat and Gitea, which make builds")
	flag.StringVar(&o.base, "base", "", "the binary of an older Lattice")
	flag.IntVar(&o.apps, "apps", 50, "how many apps run for memory and cpu, at least 5; twice as many small ones get the requests")
	flag.IntVar(&o.rounds, "rounds", 5, "how often each program is thawed, woken from swap and started")
	flag.DurationVar(&o.idle, "idle", 2*time.Minute, "how long CPU time is measured; an idle Go program collects garbage every 2m")
	flag.IntVar(&o.requests, "requests", 10000, "how many requests go to apps that freeze; apps that stop get a twentieth")
	flag.Parse()

	unknown := func(part string) bool { return !slices.Contains(strings.Split(parts, ","), part) }
	if o.layer == "" || o.apps < len(programs) || o.rounds < 1 || slices.ContainsFunc(strings.Split(o.only, ","), unknown) {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()

	var r result
	err := o.run(ctx, &r)
	if err := errors.Join(err, json.NewEncoder(os.Stdout).Encode(r)); err != nil {
		log.Fatal("bench-sleep: ", err)
	}
}

func (o options) has(part string) bool { return slices.Contains(strings.Split(o.only, ","), part) }

// run measures the real programs and then the requests, and goes on if the first fails.
func (o options) run(ctx context.Context, r *result) (err error) {
	swap, err := lab.ClaimSwapFile()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, swap.Remove()) }() // after the apps, or their memory would be read back first

	if o.has("thaw") || o.has("wake") || o.has("memory") || o.has("cpu") {
		err = withMachine(binary, func(m *machine) error { return o.measurePrograms(ctx, m, swap, r) })
	}
	if o.has("requests") && ctx.Err() == nil {
		err = errors.Join(err, withMachine(binary, func(m *machine) error { return m.requests(ctx, o, r) }))
	}
	return err
}

// measurePrograms runs the parts that need the real programs, which take long to create.
func (o options) measurePrograms(ctx context.Context, m *machine, swap lab.SwapFile, r *result) error {
	if !o.has("memory") && !o.has("cpu") {
		o.apps = len(programs)
	}
	images, err := saveImages(m.lab.Dir, o.layer)
	if err != nil {
		return err
	}

	apps, err := m.createPrograms(ctx, images, o.apps)
	if err != nil {
		return err
	}

	oneOfEach := apps[:len(programs)]
	if o.has("thaw") {
		extra, err := m.thaw(ctx, oneOfEach, o.rounds)
		if err != nil {
			return fmt.Errorf("thaw: %w", err)
		}
		r.Thaw = new(lab.Round(extra))
	}

	if o.has("wake") || o.has("memory") || o.has("cpu") {
		if err := swap.TurnOn(); err != nil {
			return err
		}
	}
	if o.has("memory") || o.has("cpu") {
		if err := m.idle(ctx, o, images, apps, r); err != nil {
			return fmt.Errorf("idle apps: %w", err)
		}
	}

	if o.has("wake") {
		ratio, err := m.wake(ctx, oneOfEach, o.rounds)
		if err != nil {
			return fmt.Errorf("wake: %w", err)
		}
		r.Wake = new(lab.Round(ratio))
	}
	return nil
}
