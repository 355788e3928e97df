package sequences

import (
	"errors"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
)

func (r *run) canHarmDisk(string) bool { return r.lab.DataDisks && r.canLose("failover") }

// harmDisk kills or fills the disk of the service's machine, takes the volumes elsewhere, and repairs the disk. The writers don't sync,
// so either may lose the records since the copies were current.
func (r *run) harmDisk(how string) error {
	if err := r.recover(); err != nil {
		return err
	}

	m := r.home()
	mark := r.witness.mark()
	names, err := r.awaitCopies(m)
	if err != nil || len(names) == 0 || m == r.machines[0] {
		return err
	}

	r.witness.allowRewind(mark, r.isVolume)
	r.witness.locked(func() { r.witness.diskFails = true })
	defer r.witness.locked(func() { r.witness.diskFails = false })
	r.note("# %s the disk with the data directory of %s", how, m.Name)
	if how == "fill" {
		return errors.Join(r.fillAndLeave(m.Name, m.DataDisk()), r.awaitWritable())
	}

	must(r.t, m.KillDisk())
	err = r.await("the disk is reported", func() bool { return r.cell(m).DiskFault.IsBroken() })
	if err == nil {
		err = r.sh("ltc volumes failover --force %s", strings.Join(names, " "))
	}
	if off := r.switchOff(m); off != nil {
		return off
	}
	return err
}

// awaitWritable waits until no writer has reported an error for a while. Other services' volumes stay on a disk that was full.
func (r *run) awaitWritable() error {
	const quiet = 3 * time.Second
	hasFailed := func(w report) bool { return slices.ContainsFunc(w.Stores, func(s store) bool { return s.Error != "" }) }
	return r.await("all services can write again", func() bool {
		return !slices.ContainsFunc(r.witness.heardSince(time.Now().Add(-quiet)), hasFailed)
	})
}

// fillAndLeave fills a cell's disk, and moves the volumes that are in use there to their copies once one of them reports the full disk.
// A volume only does that after a failed write, and another may still have room in the blocks that it has.
func (r *run) fillAndLeave(cell, disk string) error {
	const refillInterval = 20 * time.Second // the cell makes room by deleting unused images
	var filledAt time.Time
	var fills []func()
	defer func() {
		for _, free := range fills {
			free()
		}
	}()

	isThere := func(v app.VolumeStatus) bool { return v.Cell == cell && v.State == app.VolumeInUse }
	isFull := func(v app.VolumeStatus) bool { return isThere(v) && strings.Contains(v.Problem, "is full") }
	err := r.await("the full disk is reported", func() bool {
		all := r.volumes()
		done := slices.ContainsFunc(all, isFull) || !slices.ContainsFunc(all, isThere)
		if !done && time.Since(filledAt) > refillInterval {
			fills = append(fills, disktest.Fill(r.t, disk, 0))
			filledAt = time.Now()
		}
		return done
	})

	for err == nil {
		all := r.volumes()
		next := slices.IndexFunc(all, isFull)
		if next < 0 {
			next = slices.IndexFunc(all, isThere)
		}
		if next < 0 {
			break
		}
		err = r.sh("ltc volumes move %s --to %s", all[next].VolumeKey, all[next].Copies[0])
	}
	return err
}
