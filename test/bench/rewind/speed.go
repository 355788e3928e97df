package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"lattice/internal/backoff"
	"lattice/test/lab"
)

// measureSpeed restores the database db as plain, which then has no protection, and runs pgbench on both in turns.
func (m *machine) measureSpeed(ctx context.Context, o options, r *result) error {
	const scaleMB = 15 // pgbench's unit

	log.Printf("filling a database of %d MiB", o.mb)
	if _, err := m.script("ltc database create db postgres --image cluster/postgres:first; ltc database recovery db off --yes"); err != nil {
		return err
	}
	url, err := m.url(ctx, "db")
	if err != nil {
		return err
	}
	if _, err := m.script("pgbench -iq -s %d '%s'; ltc database recovery db on", (o.mb+scaleMB/2)/scaleMB, url); err != nil {
		return err
	}
	if err := m.awaitWindow(ctx, "db"); err != nil {
		return err
	}
	if _, _, err := m.pgbench(ctx, "db", o.seconds); err != nil {
		return err
	}
	if err := m.measureRestore(ctx, r); err != nil {
		return err
	}

	var ratios, extraMB []float64
	for round := range o.rounds {
		tps, peakMB := map[string]float64{}, map[string]float64{}
		for _, database := range [][]string{{"db", "plain"}, {"plain", "db"}}[round%2] {
			if tps[database], peakMB[database], err = m.pgbench(ctx, database, o.seconds); err != nil {
				return err
			}
		}
		ratios = append(ratios, tps["db"]/tps["plain"])
		extraMB = append(extraMB, peakMB["db"]-peakMB["plain"])
	}

	r.Speed = new(lab.Round(lab.Median(ratios)))
	r.Memory = new(lab.Round(lab.Median(extraMB)))
	_, err = m.script("ltc database remove db plain --delete-data --yes")
	return err
}

// measureRestore compares the time until the first query with that of pg_restore, which gets both cores.
func (m *machine) measureRestore(ctx context.Context, r *result) error {
	const firstQuery = "ltc database shell %s -- -c 'SELECT * FROM pgbench_accounts WHERE aid = 1'"

	began := time.Now()
	if _, err := m.script("ltc database restore db --at %s --as plain; "+firstQuery, moment(began), "plain"); err != nil {
		return err
	}
	restore := time.Since(began)

	_, err := m.script(`ltc database recovery plain off --yes
		ltc database create loaded postgres --image cluster/postgres:first; ltc database recovery loaded off --yes`)
	from, fromErr := m.url(ctx, "db")
	to, toErr := m.url(ctx, "loaded")
	if err := errors.Join(err, fromErr, toErr); err != nil {
		return err
	}
	dump := filepath.Join(m.lab.Dir, "dump")
	if _, err := m.script("pg_dump -Fc -Z1 -f %s '%s'; sync", dump, from); err != nil {
		return err
	}

	began = time.Now()
	if _, err := m.script("pg_restore -j2 -d '%s' %s; "+firstQuery, to, dump, "loaded"); err != nil {
		return err
	}
	load := time.Since(began)

	log.Printf("the restore takes %.1f s, and pg_restore %.1f s", restore.Seconds(), load.Seconds())
	r.Restore = new(lab.Round(restore.Seconds() / load.Seconds()))
	_, err = m.script("ltc database remove loaded --delete-data --yes")
	return err
}

// pgbench returns the transactions per second, and the most memory that the database's processes had besides files and shared buffers.
func (m *machine) pgbench(ctx context.Context, database string, seconds int) (tps, peakMB float64, err error) {
	url, urlErr := m.url(ctx, database)
	s, err := m.client.App(ctx, database+".bench")
	if err := errors.Join(urlErr, err); err != nil {
		return 0, 0, err
	}
	dir, isV2, err := lab.Cgroup("memory", s.Instances[0].GUID)
	if err != nil {
		return 0, 0, err
	}

	running, stop := context.WithCancel(ctx)
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for backoff.Tick(running, 50*time.Millisecond) {
			bytes, _ := lab.ReadNumber(filepath.Join(dir, "memory.stat"), map[bool]string{true: "anon ", false: "total_rss "}[isV2])
			peakMB = max(peakMB, float64(bytes)/(1<<20))
		}
	})
	out, err := m.script(`pgbench -n -c 4 -T %d '%s' | sed -n 's/^tps = \([0-9.]*\).*/\1/p'`, seconds, url)
	stop()
	sampler.Wait()
	if err != nil {
		return 0, 0, err
	}
	if tps, err = strconv.ParseFloat(out, 64); err != nil || peakMB == 0 {
		return 0, 0, errors.Join(err, fmt.Errorf("pgbench has printed %q, and used %.0f MiB", out, peakMB))
	}
	log.Printf("%s: %.0f transactions a second, at most %.1f MiB", database, tps, peakMB)

	// What a run leaves to do must not slow down the next one.
	_, err = m.script("psql -qc CHECKPOINT '%s'; sync; sleep 12", url)
	return tps, peakMB, err
}
