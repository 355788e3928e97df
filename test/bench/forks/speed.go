package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"time"

	"lattice/test/lab"
)

func ratio[T ~int64](a, b T) *float64 { return new(math.Round(1e4*float64(a)/float64(b)) / 1e4) }

// measureSpeed forks both idle projects in turns, and compares the medians with one dump and restore.
func (m *machine) measureSpeed(ctx context.Context, rounds int, r *result) error {
	var small, large []time.Duration
	var newKB []int64
	var dataKB int64
	remove := []string{"fork", "remove", "--force"}

	for round := range rounds {
		ofSmall, smallTime, err := m.fork(ctx, "small", fmt.Sprint("small", round))
		if err != nil {
			return err
		}
		before, err := m.diskUsage()
		if err != nil {
			return err
		}
		ofLarge, largeTime, err := m.fork(ctx, "large", fmt.Sprint("large", round))
		if err != nil {
			return err
		}
		after, err := m.diskUsage()
		if err != nil {
			return err
		}

		small = append(small, smallTime)
		large = append(large, largeTime)
		newKB = append(newKB, max(after.imageKB-before.imageKB, after.machineKB-before.machineKB))
		dataKB = after.dataKB
		remove = append(remove, ofSmall.Name, ofLarge.Name)
		log.Printf("a fork of %d MiB takes %.2f s and %d KiB, and one of %d MiB %.2f s",
			dataKB>>10, largeTime.Seconds(), newKB[round], smallMB, smallTime.Seconds())
	}

	r.ToSmall = ratio(lab.Median(large), lab.Median(small))
	r.Disk = ratio(lab.Median(newKB), dataKB)
	if err := m.Run(binary, remove...); err != nil {
		return err
	}

	dump, err := m.dumpAndRestore(ctx)
	if err == nil {
		log.Printf("pg_dump | pg_restore takes %.1f s", dump.Seconds())
		r.ToDump = ratio(lab.Median(large), dump)
	}
	return err
}

// diskUsage has two views, because the image may reuse free blocks, and a fork also has files outside of it.
type diskUsage struct {
	dataKB    int64 // of the large database, without its WAL
	imageKB   int64 // used in its volume's file system
	machineKB int64 // allocated in Lattice's data directory
}

func (m *machine) diskUsage() (u diskUsage, err error) {
	printed, err := m.script(`ltc exec db.large -- sh -ec '
			psql -U app -Atc "SELECT pg_database_size(current_database()) / 1024"
			sync -f $PGDATA; set -- $(df -Pk $PGDATA | tail -n 1); echo $3'
		du -skx $1 || true # files come and go`, m.Data)
	if err != nil {
		return u, err
	}
	_, err = fmt.Sscan(printed, &u.dataKB, &u.imageKB, &u.machineKB)
	return u, err
}

// dumpAndRestore times a copy of the large database. In its favour, the dump isn't compressed, and the new server already
// runs on a plain volume.
func (m *machine) dumpAndRestore(ctx context.Context) (time.Duration, error) {
	to, err := m.createDatabase(ctx, "restored")
	if err != nil {
		return 0, err
	}
	from, err := m.databaseURL(ctx, "large")
	if err != nil {
		return 0, err
	}

	began := time.Now()
	if _, err := m.script("pg_dump -Fc -Z0 $1 | pg_restore -d $2", from, to); err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, m.Run(binary, "service", "remove", "db.restored", "--delete-data", "--yes")
}
