// Command backups measures the backups of a plain volume with many files at rest and a SQLite database in use, beside
// restic alone on the same files, and beside an older Lattice. The last line of output is a JSON object.
//
// It needs room for three times the volume. The files are in the page cache if they fit.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"syscall"

	"lattice/test/lab"
)

type options struct {
	base   string
	mb     int
	rounds int
}

func main() {
	log.SetFlags(0)
	var o options
	flag.StringVar(&o.base, "base", "", "the binary of an older Lattice")
	flag.IntVar(&o.mb, "mb", 4000, "how many files of 1 MiB the volume has")
	flag.IntVar(&o.rounds, "rounds", 3, "how often 1% of the files are changed and backed up")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := o.run(ctx); err != nil {
		log.Fatal("bench-backups: ", err)
	}
}

func (o options) run(ctx context.Context) error {
	if o.base == "" || o.mb < 100 || o.rounds < 1 {
		return errors.New("it needs -base, at least 100 MB and at least one round")
	}
	if err := lab.Isolate(); err != nil {
		return err
	}

	ours, alone, err := o.measure(ctx, "bin/lattice", true)
	if err != nil {
		return err
	}
	fmt.Printf("restic alone: first %.2f s, then %.2f s\n", alone.seconds[0], alone.seconds[1:])
	fmt.Printf("Lattice:      %v\n", ours)

	old, _, err := o.measure(ctx, o.base, false)
	if err != nil {
		return fmt.Errorf("the older Lattice: %w", err)
	}
	fmt.Printf("older:        %v\n", old)

	return json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"repeat_ratio_to_base":  lab.Round(lab.Median(ours.seconds[1:]) / lab.Median(old.seconds[1:])),
		"first_ratio_to_restic": lab.Round(ours.seconds[0] / alone.seconds[0]),
		"extra_disk_ratio":      math.Round(1000*float64(ours.extraBytes)/float64(int64(o.mb+databaseMB)<<20)) / 1000,
		"pause_ms":              math.Round(ours.pauseMS),
	})
}
