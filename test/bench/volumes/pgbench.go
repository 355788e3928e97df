package main

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// pgbench runs three PostgreSQL servers in turns: on a plain directory, with snapshots only, and with a copy.
func (p *pair) pgbench(ctx context.Context, o options, r *result) error {
	file, err := p.imageFile()
	if err != nil {
		return err
	}

	servers := []string{"plain", "snapshots", "copies"}
	pgbench := func(server string, args ...string) []string {
		return append([]string{"exec", server, "--", "pgbench", "-h", "/tmp", "-U", "postgres"}, append(args, "postgres")...)
	}
	for _, server := range servers {
		err := p.ltc([]string{"create", server, "--image-file", file, "-m", "0", "--no-routes", "-v", "data:" + lab.PostgresData})
		if setting := map[string]string{"snapshots": "--snapshots=on", "copies": "--copies=1"}[server]; err == nil && setting != "" {
			err = p.ltc([]string{"volumes", "set", server, setting})
		}

		for attempt := 0; err == nil; attempt++ { // it may still be starting
			failed := p.ltc(pgbench(server, "-i", "-s", strconv.Itoa(o.scale)),
				[]string{"exec", server, "--", "psql", "-h", "/tmp", "-U", "postgres", "-c", "checkpoint"})
			if failed == nil {
				break
			} else if attempt == 30 || !backoff.Sleep(ctx, time.Second) {
				err = failed
			}
		}
		if err != nil {
			return err
		}
	}

	var toPlain, toNoCopies []float64
	fmt.Printf("%-10s %10s %10s %10s\n", "tps", servers[0], servers[1], servers[2])
	for round := range o.rounds {
		if err := p.awaitCopy(ctx, "copies"); err != nil { // or the rest of its work would slow down the next server
			return err
		}

		var tps []float64
		for _, server := range servers {
			seconds := strconv.Itoa(int(max(o.slice, app.CopyInterval).Seconds()))
			out, err := p.brain.Output(binary, pgbench(server, "-n", "-c", "4", "-T", seconds)...)
			m := regexp.MustCompile(`tps = ([0-9.]+)`).FindStringSubmatch(out)
			if err != nil || m == nil {
				return fmt.Errorf("pgbench on %s: %q, %v", server, out, err)
			}
			n, _ := strconv.ParseFloat(m[1], 64)
			tps = append(tps, n)
		}

		fmt.Printf("%-10d %10.0f %10.0f %10.0f\n", round+1, tps[0], tps[1], tps[2])
		toPlain = append(toPlain, tps[2]/tps[0])
		toNoCopies = append(toNoCopies, tps[2]/tps[1])
	}

	r.PgbenchToPlain = new(lab.Round(lab.Median(toPlain)))
	r.PgbenchToNoCopies = new(lab.Round(lab.Median(toNoCopies)))
	return nil
}

// imageFile saves an image with PostgreSQL and BusyBox, and returns its path.
func (p *pair) imageFile() (string, error) {
	img, err := lab.PostgresImage()
	if err != nil {
		return "", err
	}
	file := filepath.Join(p.lab.Dir, "postgres.tar")
	return file, tarball.WriteToFile(file, name.MustParseReference("postgres:bench"), img)
}
