package sequences

import (
	"errors"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/test/lab"
)

// home returns the machine of the service's first instance or volume, or else the brain's.
func (r *run) home() *lab.Machine {
	var cells []string
	for _, in := range r.status().Instances {
		cells = append(cells, in.Cell)
	}
	for _, v := range r.volumes() {
		cells = append(cells, v.Cell)
	}

	for _, cell := range cells {
		if i := slices.IndexFunc(r.machines, func(m *lab.Machine) bool { return m.Name == cell }); i >= 0 {
			return r.machines[i]
		}
	}
	return r.machines[0]
}

// cell returns what the brain knows of a machine, which may be nothing.
func (r *run) cell(m *lab.Machine) app.Cell {
	cells, _ := r.api.Cells(r.ctx)
	for _, c := range cells {
		if c.ID == m.Name {
			return c.Cell
		}
	}
	return app.Cell{}
}

// awaitCells waits until all machines have reported to the brain.
func (r *run) awaitCells() error {
	return r.await("all cells are back", func() bool {
		return !slices.ContainsFunc(r.machines, func(m *lab.Machine) bool {
			c := r.cell(m)
			return c.State != app.CellAlive || c.HostStatus == nil
		})
	})
}

// crash makes the last instance fail at every start, until it gets another version.
func (r *run) crash(string) error {
	began := time.Now()
	if err := errors.Join(r.inherited.stop(), r.settle()); err != nil {
		return err
	}

	victim := report{Service: r.source.service, Index: r.source.instances - 1}
	for _, w := range r.witness.heardSince(began) {
		if w.sameInstance(&victim) && w.at.After(victim.at) {
			victim = w
		}
	}

	r.note("# instance %d exits, and does so at every start until it gets another variable or image", victim.Index)
	r.witness.locked(func() { r.witness.crashing = &victim })
	r.crashed.Store(true)
	name := r.source.app()

	r.leave(true, func() error {
		r.note("# instance %d can start again", victim.Index)
		r.witness.locked(func() { r.witness.crashing = nil })
		st, _ := r.api.App(r.ctx, name) // it may have been renamed
		return r.skipBackoff(st)
	})

	return r.await("the instance is down", func() bool {
		return slices.ContainsFunc(r.status().Instances, func(in app.Instance) bool { return in.State == app.Crashed })
	})
}

// leak lets another app use up the memory of one machine. The kernel has to kill that app, after any fork.
func (r *run) leak(string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if err := r.sh("ltc create leak.default lattice/hello -e ALLOW_HARM=1"); err != nil {
		return err
	}

	st, err := r.api.App(r.ctx, "leak")
	must(r.t, err)
	r.note("# leave the containers on %s only 100 MiB more than they have", st.Instances[0].Cell)
	must(r.t, lab.LimitCellMemory(st.Instances[0].GUID, 100<<20))
	_ = r.sh("curl -s -m 60 -H 'Host: leak.lattice.localhost' http://%s/eat?mb=2000", r.machines[0].Addr) // it dies before it answers

	err = r.await("the leak is blamed, and runs again", func() bool { // that start restores the machine's limit
		st, err := r.api.App(r.ctx, "leak")
		return err == nil && slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Ready() && !in.MemoryGrowth.At.IsZero() })
	})
	return errors.Join(err, r.sh("ltc remove leak.default"))
}

// failRequests asks for a broken page until 'ltc explain' has noticed. The alert would take another minute.
func (r *run) failRequests(string) error {
	if err := r.recover(); err != nil {
		return err
	}

	r.note("# request /error until 'ltc explain %s' reports the failed requests", r.source.app())
	return r.await("the failed requests are reported", func() bool {
		time.Sleep(time.Second)
		r.visitPath(r.visitor, password, "/error")
		out, _ := r.machines[0].Shell("/", "ltc explain -o json "+r.source.app()).CombinedOutput()
		return strings.Contains(string(out), "failed with a status of 500")
	})
}

// skipBackoff restarts the instance that crash has brought down. After three crashes, Lattice waits long before it tries
// again, and commands watch the instance for a minute.
func (r *run) skipBackoff(st app.Status) error {
	for _, in := range st.Instances {
		if in.Crashes >= 3 && !isUpdating(st) && !st.App.Stopped && r.crashed.Swap(false) {
			return r.sh("ltc restart %s -i %d --no-wait", st.App.Name, in.Index)
		}
	}
	return nil
}

func (r *run) canDrain(string) bool { return len(r.machines) > 1 }

func (r *run) drain(string) error {
	m := r.home()
	err := r.sh("ltc cell drain %s --timeout %v", m.Name, blockTime)
	if !r.cell(m).Draining {
		return err
	}

	r.leave(true, func() error { return r.sh("ltc cell undrain %s", m.Name) })
	if errors.Is(err, errRefused) { // the drain goes on, or instances stay with their data
		return nil
	}
	return err
}

// endBlockingCondition keeps the inherited condition from ending by itself at a moment when its machine or the brain is away.
func (r *run) endBlockingCondition() error {
	if r.inherited == nil || !r.inherited.blocks {
		return nil
	}
	return r.inherited.stop()
}

func (r *run) kill(role string) error {
	if err := r.endBlockingCondition(); err != nil {
		return err
	}

	m := r.machines[0]
	if role == "cell" {
		m = r.home()
	}
	r.note("# on %s: kill -9 lattice, and start it again", m.Name)
	m.KillLattice()
	if err := m.RunLattice(); err != nil {
		return violated(noRest, "%v", err)
	}
	return r.awaitCells()
}

func (r *run) canLose(which string) bool {
	switch which {
	case "other":
		return len(r.machines) > 1
	case "failover":
		pinned := r.source.keepsData(onHost) || r.source.keepsData(inProject)
		pinned = pinned && (!r.converted || r.source.has("host-file"))
		return r.source.has("copies") && !pinned && r.home() != r.machines[0]
	}
	return true
}

// lose switches off the service's machine or another one. The brain's machine comes back at once, since no command works without it.
func (r *run) lose(which string) error {
	if err := r.endBlockingCondition(); err != nil {
		return err
	}
	if which == "failover" {
		return r.failOver()
	}

	m := r.home()
	if which == "other" {
		others := slices.DeleteFunc(slices.Clone(r.machines[1:]), func(other *lab.Machine) bool { return other == m })
		m = others[0]
	}
	return r.switchOff(m)
}

func (r *run) switchOff(m *lab.Machine) error {
	r.note("# switch %s off", m.Name)
	must(r.t, m.PowerOff())
	switchOn := func() error {
		r.note("# switch %s on", m.Name)
		if err := m.PowerOn(); err != nil {
			return violated(noRest, "%v", err)
		}
		return r.awaitCells()
	}
	if m == r.machines[0] {
		return switchOn()
	}

	r.leave(true, switchOn)
	return r.await(m.Name+" counts as dead", func() bool {
		state := r.cell(m).State
		return state == app.CellDead || state == "" // the brain forgets a dead cell that has nothing
	})
}

// awaitCopies waits until the volumes in use on a machine have a copy with all writes so far, and returns the names of db's.
// Other services' volumes count too: the writers don't sync, so only the snapshot for a copy puts their records on the disk.
func (r *run) awaitCopies(m *lab.Machine) ([]string, error) {
	marked := time.Now()
	isCurrent := func(c app.CopyStatus) bool { return c.CurrentAt.After(marked) }
	var names []string
	r.note("# wait until the copies are current")

	err := r.await("the copies are current", func() bool {
		names = nil
		all, err := r.api.Volumes(r.ctx)
		for _, v := range all {
			isOfDB := slices.Contains(v.Apps, r.source.app())
			needsCopy := isOfDB || len(v.Copies) > 0
			if v.Cell != m.Name || v.State != app.VolumeInUse || !needsCopy {
				continue
			}
			if !slices.ContainsFunc(v.CopyStatus, isCurrent) {
				return false
			}
			if isOfDB {
				names = append(names, v.VolumeKey.String())
			}
		}
		return err == nil
	})
	return names, err
}

// failOver loses the service's machine and goes on with the copies, which must have all that they were said to have.
func (r *run) failOver() error {
	if err := r.recover(); err != nil {
		return err
	}

	m := r.home()
	mark := r.witness.mark()
	names, err := r.awaitCopies(m)
	if err != nil {
		return err
	}

	if err := r.switchOff(m); err != nil {
		return err
	}
	r.witness.allowRewind(mark, r.isVolume)
	return r.sh("ltc volumes failover --force %s", strings.Join(names, " "))
}
