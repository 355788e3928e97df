// Command volumes measures the cost of snapshots and copies of volumes, and the speed of moves and failovers, each
// beside a comparable tool in the same run. The last line of output is a JSON object.
//
// All cells share this machine's processors and disk, so a copy's work also slows down the primary.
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

const binary = "bin/lattice"

type options struct {
	only      string
	largeMB   int
	rounds    int // of pgbench, changes and moves
	slice     time.Duration
	scale     int
	idle      time.Duration
	failovers int
}

// result is the last line of the output. What wasn't measured is null.
type result struct {
	PgbenchToPlain    *float64 `json:"pgbench_ratio_to_plain"`
	PgbenchToNoCopies *float64 `json:"pgbench_ratio_to_no_copies"`
	SyncCPUToRsync    *float64 `json:"sync_cpu_ratio_to_rsync"`
	MovePause         *float64 `json:"move_pause_ratio_5g_to_50m"`
	Failover          *float64 `json:"failover_s"`
	Lost              *float64 `json:"lost_s"`
	DeadDisk          *float64 `json:"dead_disk_s"`
	HangingDisk       *float64 `json:"hanging_disk_s"`
	IdleWriteBytes    *int64   `json:"idle_write_bytes"`
}

func main() {
	log.SetFlags(0)
	var o options
	flag.StringVar(&o.only, "only", "idle,pgbench,sync,move,dead-disk,hanging-disk,failover", "the parts to run")
	flag.IntVar(&o.largeMB, "large-mb", 5000, "the size of the large volume; it takes three times as much of the disk")
	flag.IntVar(&o.rounds, "rounds", 5, "how often pgbench, the small change and the moves are repeated")
	flag.DurationVar(&o.slice, "slice", 10*time.Second, "how long pgbench runs each time")
	flag.IntVar(&o.scale, "scale", 20, "pgbench's scale")
	flag.DurationVar(&o.idle, "idle", time.Minute, "how long idle volumes are watched")
	flag.IntVar(&o.failovers, "failovers", 20, "how often the database's machine loses power")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := lab.Isolate(); err != nil {
		log.Fatal("bench-volumes: ", err)
	}
	if err := lab.Run("ip", "link", "set", "lo", "up"); err != nil { // for the relays of clients
		log.Fatal("bench-volumes: ", err)
	}

	var r result
	err := o.run(ctx, &r)
	if err := errors.Join(err, json.NewEncoder(os.Stdout).Encode(r)); err != nil {
		log.Fatal("bench-volumes: ", err)
	}
}

func (o options) has(part string) bool { return slices.Contains(strings.Split(o.only, ","), part) }

// run runs each part on new machines, and goes on if one fails.
func (o options) run(ctx context.Context, r *result) error {
	var errs []error
	part := func(name string, wanted bool, measure func(*pair) error) {
		if wanted && ctx.Err() == nil {
			if err := withPair(ctx, measure); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
			}
		}
	}

	part("idle", o.has("idle"), func(p *pair) error { return p.idle(ctx, o, r) })
	part("pgbench", o.has("pgbench"), func(p *pair) error { return p.pgbench(ctx, o, r) })
	part("large volume", o.has("sync") || o.has("move"), func(p *pair) error { return p.large(ctx, o, r) })

	diskFault := func(name string, hangs bool) *float64 {
		if !o.has(name) || ctx.Err() != nil {
			return nil
		}

		seconds, err := measureDiskFault(ctx, hangs)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
			return nil
		}
		return new(lab.Round(seconds))
	}
	r.DeadDisk = diskFault("dead-disk", false)
	r.HangingDisk = diskFault("hanging-disk", true)

	if o.has("failover") && ctx.Err() == nil {
		failover, lost, err := measureFailovers(ctx, binary, o.failovers)
		if err != nil {
			return errors.Join(append(errs, fmt.Errorf("failover: %w", err))...)
		}
		r.Failover = new(lab.Round(failover))
		r.Lost = new(lab.Round(lost))
	}
	return errors.Join(append(errs, ctx.Err())...)
}
