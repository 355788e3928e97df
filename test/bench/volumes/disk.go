package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// measureDiskFault returns the seconds until PostgreSQL answers from a copy after its disk has begun to return errors, or to
// hang. It's an error if the old server can still be reached then.
func measureDiskFault(ctx context.Context, hangs bool) (seconds float64, err error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return 0, err
	}

	l, err := lab.New()
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	l.DataDisks = true
	var machines []*lab.Machine
	t, err := startTrio(l, binary, func(name string, args ...string) (*lab.Host, error) {
		m, err := l.AddMachine(name, binary, strings.Join(args, " "))
		if err != nil {
			return nil, err
		}
		machines = append(machines, m)
		return m.Host, nil
	})
	if err != nil {
		return 0, err
	}
	defer t.client.Close()

	db, err := t.awaitDatabase(ctx)
	if err != nil {
		return 0, err
	}

	i := slices.IndexFunc(machines, func(m *lab.Machine) bool { return m.Name == db.Cell })
	victim, other := machines[i], t.hosts[(i+1)%len(t.hosts)]
	stop, err := writeRows(other, db.IP)
	if err != nil {
		return 0, err
	}
	defer stop()

	backoff.Sleep(ctx, 2*app.CopyInterval)
	thaw := func() { _ = lab.Run("fsfreeze", "--unfreeze", victim.DataDisk()) } // it may not be frozen
	defer func() {
		thaw()
		err = errors.Join(err, victim.PowerOff(), victim.PowerOn()) // so that it can clean up
	}()
	if hangs {
		err = lab.Run("fsfreeze", "--freeze", victim.DataDisk())
	} else {
		err = victim.KillDisk()
	}
	if err != nil {
		return 0, err
	}

	began := time.Now()
	if err := awaitOtherCell(ctx, other, db.Cell); err != nil { // the old server may answer from its cache
		return 0, err
	}
	last, answered, err := firstAnswer(ctx, other)
	if err != nil {
		return 0, err
	}

	thaw()
	if c, err := victim.Dial(ctx, "tcp", db.IP+":5432"); err == nil {
		return 0, errors.Join(errors.New("the old server still accepts connections"), c.Close())
	}

	rows := stop()
	if len(rows) == 0 || last == 0 || rows[len(rows)-1].at.After(answered) {
		return 0, fmt.Errorf("the old server has acknowledged a row after the failover, or none of its %d rows is left", len(rows))
	}
	seconds = answered.Sub(began).Seconds()
	fmt.Printf("the disk of %s fails: PostgreSQL answers after %.1f s, with %d of %d rows\n", db.Cell, seconds, last, len(rows))
	return seconds, nil
}

// awaitOtherCell asks the brain of a host until the database's volume has left a cell.
func awaitOtherCell(ctx context.Context, h *lab.Host, cell string) error {
	c, err := h.Client()
	if err != nil {
		return err
	}
	defer c.Close()

	var all []app.VolumeStatus
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline) && backoff.Sleep(ctx, 200*time.Millisecond); {
		asking, cancel := context.WithTimeout(ctx, 2*time.Second)
		all, err = c.Volumes(asking)
		cancel()
		if len(all) == 1 && all[0].Cell != cell {
			return nil
		}
	}
	return fmt.Errorf("the volume stays on cell %s: %#v (%v)", cell, all, err)
}
