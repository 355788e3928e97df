package clustertest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

const (
	faultApp    = "db.shop"
	faultHost   = "db-shop"
	faultVolume = "db.shop/data/0"
)

// A faultShop has an app with a volume, which takes a while to stop.
type faultShop struct {
	*clustertest.Cluster
	t      *testing.T
	dir    string
	cells  map[string]*clustertest.Node
	rounds int // for names that are only used once
}

// A trial is an operation that is ready to begin.
type trial struct {
	run    func(context.Context) error
	isDone func() bool

	isUndone func() bool // nil: whenever it isn't done
}

// An interruptible is a way to begin a kind of operation. prepare is called before each attempt, with what the last one has left.
type interruptible struct {
	kind         app.OperationKind
	prepare      func(*faultShop) trial
	hasSnapshots bool
	goesForward  bool // a new leader finishes it, and a cancellation leaves it as far as it has got
}

var interruptibles = map[string]interruptible{
	"stop":    {kind: app.OperationStop, prepare: (*faultShop).stop, goesForward: true},
	"start":   {kind: app.OperationStart, prepare: (*faultShop).start, goesForward: true},
	"removal": {kind: app.OperationRemoval, prepare: (*faultShop).removal, goesForward: true},

	"backup":  {kind: app.OperationBackup, prepare: (*faultShop).backup},
	"restore": {kind: app.OperationRestore, prepare: (*faultShop).restore},
	"undo":    {kind: app.OperationRestore, prepare: (*faultShop).undoRestore},
	"import":  {kind: app.OperationImport, prepare: (*faultShop).importArchive},
	"move":    {kind: app.OperationMove, prepare: (*faultShop).move},

	"move with snapshots": {kind: app.OperationMove, prepare: (*faultShop).move, hasSnapshots: true},
	"snapshot rollback":   {kind: app.OperationRestore, prepare: (*faultShop).rollBack, hasSnapshots: true},
	"clone":               {kind: app.OperationClone, prepare: (*faultShop).clone, hasSnapshots: true},

	"deploy":     {kind: app.OperationDeploy, prepare: (*faultShop).deploy},
	"rollback":   {kind: app.OperationRollback, prepare: (*faultShop).rollBackProject},
	"edit":       {kind: app.OperationEdit, prepare: (*faultShop).edit},
	"passphrase": {kind: app.OperationMaintenance, prepare: (*faultShop).changePassphrase},
	"drill":      {kind: app.OperationDrill, prepare: (*faultShop).drill},
	"fork":       {kind: app.OperationFork, prepare: (*faultShop).fork, hasSnapshots: true},
	"refresh":    {kind: app.OperationRefresh, prepare: (*faultShop).refresh, hasSnapshots: true},
	"snapshot":   {kind: app.OperationSnapshot, prepare: (*faultShop).takeSnapshot, hasSnapshots: true},
	"failover":   {kind: app.OperationFailover, prepare: (*faultShop).failOver, hasSnapshots: true},
}

// Each operation meets each fault at each of its steps. Its record must then say what has become of the data.
func TestOperationsEndDoneOrUndone(t *testing.T) {
	tier.Long(t, "data")
	needs.Btrfs(t)
	t.Parallel()
	for name, kind := range interruptibles {
		runVirtual(t, name, func(t *testing.T) { newFaultShop(t, kind.hasSnapshots).testFaults(kind) })
	}
}

func TestNewLeaderFinishesARemoval(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newFaultShop(t, false)
		o := c.disturb(app.OperationRemoval, c.removal(), "power cut", time.Second)
		wasInterrupted := o.EndedAt.Sub(o.CreatedAt) > time.Second
		if o.State != app.OperationSucceeded || !wasInterrupted || !c.isEmpty() {
			t.Errorf("the removal is %s (%s), and has left %+v", o.State, o.Error, must(c.Volumes(t.Context()))(t))
		}
	})
}

func TestResumedRemovalEndsWithItsUser(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newFaultShop(t, false)
		editor := addUser(t, c.Cluster, "editor", "shop")
		request := api.ProjectRemoval{Volumes: []string{c.volume().ID}}
		go editor.RemoveProject(t.Context(), "shop", request) // the power cut ends it
		time.Sleep(time.Second)

		c.Brain.PowerOff()
		c.Brain.Start()
		time.Sleep(time.Second)
		check(t, c.RemoveUser(t.Context(), must(c.Operations(t.Context()))(t)[0].User))
		time.Sleep(time.Minute)
		findVolume(t, c.Cluster, faultVolume)
	})
}

func TestRestoredBrainResumesNoRemoval(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newFaultShop(t, false)
		removal := c.removal()
		ctx, interrupt := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- removal.run(ctx) }()
		time.Sleep(time.Second)
		saved := c.Backup()
		interrupt()
		<-ended

		c.Brain.Stop()
		c.Restore(saved)
		c.Brain.Start()
		time.Sleep(3 * time.Minute)
		findVolume(t, c.Cluster, faultVolume)
		if o := must(c.Operations(t.Context()))(t)[0]; o.State != app.OperationInterrupted {
			t.Errorf("got %+v", o)
		}
	})
}

func newFaultShop(t *testing.T, hasSnapshots bool) *faultShop {
	c := &faultShop{Cluster: clustertest.New(t), t: t, dir: t.TempDir(), cells: map[string]*clustertest.Node{}}
	for _, name := range []string{"a", "b"} {
		c.cells[name] = c.AddCell(name, clustertest.WithPeerPort)
	}
	c.Program("notebook", func(p *clustertest.Process) int {
		code := notebook(p)
		select {
		case <-time.After(4 * time.Second):
		case <-p.Killed:
		}
		return code
	})

	c.ensureRunning()
	if hasSnapshots {
		turnSnapshotsOn(t, c.Cluster, faultVolume)
	}
	return c
}

func (c *faultShop) testFaults(kind interruptible) {
	c.SetPassphrase()
	undisturbed := kind.prepare(c)
	moments := c.momentsOf(undisturbed)
	time.Sleep(time.Minute)
	if !undisturbed.isDone() {
		c.t.Fatal("it isn't done although it has succeeded")
	}

	for _, fault := range []string{"lost client", "Ctrl-C", "power cut", "restart"} {
		for _, after := range moments {
			attempt := kind.prepare(c)
			o := c.disturb(kind.kind, attempt, fault, after)
			c.t.Logf("%s after %v: %s %s", fault, after, o.State, o.Error)
			if problem := c.judge(kind, attempt, fault, o); problem != "" {
				c.t.Errorf("%s after %v: it's %s (%s), but %s", fault, after, o.State, o.Error, problem)
			}
		}
	}
}

// momentsOf runs an operation, and returns a time in each of its steps, and one just before its end.
func (c *faultShop) momentsOf(attempt trial) (moments []time.Duration) {
	const interval = 10 * time.Millisecond

	began := time.Now()
	ended := make(chan time.Duration, 1)
	go func() {
		if err := attempt.run(c.t.Context()); err != nil {
			c.t.Error(err)
		}
		ended <- time.Since(began)
	}()

	for last := ""; ; {
		select {
		case took := <-ended:
			return append(moments, took/2, max(0, took-5*time.Millisecond))
		case <-time.After(interval):
		}
		if step := c.currentStep(); step != last {
			last = step
			moments = append(moments, time.Since(began))
		}
	}
}

// currentStep describes how far the newest operation is. Some of its steps only show in what they do to apps and volumes.
func (c *faultShop) currentStep() string {
	ctx := c.t.Context()
	var facts []any
	if all := must(c.Operations(ctx))(c.t); len(all) > 0 {
		facts = append(facts, all[0].ID, len(all[0].Steps))
	}
	for _, s := range must(c.Apps(ctx))(c.t) {
		facts = append(facts, s.App.Name, s.App.Revision, s.App.Stopped, len(s.Instances), s.RunningCount())
	}
	for _, v := range must(c.Volumes(ctx))(c.t) {
		facts = append(facts, v.ID, v.Cell, v.Epoch, v.State)
	}
	return fmt.Sprintln(facts...)
}

// disturb returns an operation that has met a fault, once it has ended. It's zero if the request didn't arrive.
func (c *faultShop) disturb(kind app.OperationKind, attempt trial, fault string, after time.Duration) app.Operation {
	began := time.Now()
	ctx, cancel := context.WithCancelCause(c.t.Context())
	defer cancel(nil)
	ended := make(chan error, 1)
	go func() { ended <- attempt.run(ctx) }()

	time.Sleep(after)
	switch fault {
	case "lost client":
		cancel(client.ErrDetached)
	case "Ctrl-C":
		cancel(nil)
	case "power cut":
		c.Brain.PowerOff()
		c.Brain.Start()
	case "restart":
		c.Brain.Stop()
		c.Brain.Start()
	}
	<-ended
	time.Sleep(time.Minute)

	for _, o := range must(c.Operations(c.t.Context()))(c.t) {
		if o.Kind == kind && !o.CreatedAt.Before(began) {
			return o
		}
	}
	return app.Operation{}
}

// judge returns what is wrong after an operation has met a fault, or "".
func (c *faultShop) judge(kind interruptible, attempt trial, fault string, o app.Operation) string {
	isDone := attempt.isDone()
	isUndone := !isDone
	if attempt.isUndone != nil {
		isUndone = attempt.isUndone()
	}

	hasSucceeded := o.State == app.OperationSucceeded
	mayBePartial := kind.goesForward && fault == "Ctrl-C"
	isUnrecorded := kind.kind == app.OperationEdit && o.ID == "" && isDone // an edit is one write, and its record is the next
	isSpare := func(v app.VolumeStatus) bool { return v.State == app.VolumeSpare }
	switch {
	case o.ID != "" && !o.Ended():
		return "it should have ended"
	case strings.Contains(o.Error, "doesn't answer"):
		return "all cells are up"
	case hasSucceeded && !isDone:
		return "it isn't done"
	case !hasSucceeded && !isUndone && !mayBePartial && !isUnrecorded:
		return "it isn't undone"
	case o.ID != "" && !hasSucceeded && fault == "lost client":
		return "it should have gone on"
	case slices.ContainsFunc(must(c.Volumes(c.t.Context()))(c.t), isSpare):
		return "it has left a spare"
	}
	return ""
}

func (c *faultShop) ensureRunning() {
	if _, err := c.App(c.t.Context(), faultApp); err != nil {
		c.Create(faultApp, 1, notebookSpec("data"))
	}
	check(c.t, c.StartProject(c.t.Context(), "shop"))
	c.write("first")
}

func (c *faultShop) write(text string) { waitForNotes(c.Cluster, faultHost, "/write/"+text, text+";") }

func (c *faultShop) volume() app.VolumeStatus { return findVolume(c.t, c.Cluster, faultVolume) }

// serves returns a function that reports whether the app runs, and has a text in its volume.
func (c *faultShop) serves(text string) func() bool {
	return func() bool {
		_, got := c.Get(faultHost, "/")
		return got == text+";"
	}
}

func (c *faultShop) isStopped() bool {
	s := c.Status(faultApp)
	return s.App.Stopped && s.RunningCount() == 0
}

func (c *faultShop) isEmpty() bool {
	return len(must(c.Apps(c.t.Context()))(c.t))+len(must(c.Volumes(c.t.Context()))(c.t)) == 0
}

func ignoreProgress(app.VolumeProgress) {}

func (c *faultShop) stop() trial {
	c.ensureRunning()
	run := func(ctx context.Context) error { return c.StopProject(ctx, "shop") }
	return trial{run: run, isDone: c.isStopped, isUndone: c.serves("first")}
}

func (c *faultShop) start() trial {
	check(c.t, c.StopProject(c.t.Context(), "shop"))
	run := func(ctx context.Context) error { return c.StartProject(ctx, "shop") }
	return trial{run: run, isDone: c.serves("first"), isUndone: c.isStopped}
}

func (c *faultShop) removal() trial {
	c.ensureRunning()
	request := api.ProjectRemoval{Volumes: []string{c.volume().ID}}
	run := func(ctx context.Context) error { return c.RemoveProject(ctx, "shop", request) }
	return trial{run: run, isDone: c.isEmpty, isUndone: c.serves("first")}
}

func (c *faultShop) backup() trial {
	id := c.volume().ID
	before := len(backupsOf(c.t, c.Cluster, faultVolume))
	return trial{
		run: func(ctx context.Context) error {
			return onlyError(c.BackUpVolume(ctx, id, api.VolumeBackupRequest{}, ignoreProgress))
		},
		isDone:   func() bool { return len(backupsOf(c.t, c.Cluster, faultVolume)) > before },
		isUndone: c.serves("first"),
	}
}

func (c *faultShop) restore() trial {
	c.write("old")
	saved := must(c.BackUpVolume(c.t.Context(), c.volume().ID, api.VolumeBackupRequest{}, ignoreProgress))(c.t)
	c.write("new")
	run := func(ctx context.Context) error {
		return onlyError(c.RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{}, ignoreProgress))
	}
	return trial{run: run, isDone: c.serves("old"), isUndone: c.serves("new")}
}

func (c *faultShop) undoRestore() trial {
	replacing := c.importArchive()
	kept := c.volume().ID
	check(c.t, replacing.run(c.t.Context()))
	c.Wait("it has the archive's data", replacing.isDone)

	run := func(ctx context.Context) error { return onlyError(c.UndoRestore(ctx, kept, api.VolumeUndoRequest{})) }
	return trial{run: run, isDone: replacing.isUndone, isUndone: replacing.isDone}
}

func (c *faultShop) importArchive() trial {
	c.write("own")
	request := api.VolumeImport{Volume: c.volume().VolumeKey, Replace: true}
	run := func(ctx context.Context) error {
		return onlyError(c.ImportVolume(ctx, request, tarOf("file", "imported")))
	}
	return trial{run: run, isDone: c.serves("imported"), isUndone: c.serves("own")}
}

func (c *faultShop) move() trial {
	c.write("moving")
	v := c.volume()
	target := strings.NewReplacer("a", "b", "b", "a").Replace(v.Cell)
	isOn := func(cell string) func() bool {
		return func() bool { return c.volume().Cell == cell && c.serves("moving")() }
	}
	run := func(ctx context.Context) error {
		return c.MoveVolume(ctx, v.ID, api.VolumeMoveRequest{Cell: target}, ignoreProgress)
	}
	return trial{run: run, isDone: isOn(target), isUndone: isOn(v.Cell)}
}

// snapshot takes a snapshot, and waits until the cell has reported it.
func (c *faultShop) snapshot() (id, name string) {
	id = c.volume().ID
	name = must(c.TakeSnapshots(c.t.Context(), id))(c.t).Name
	time.Sleep(10 * time.Second)
	return id, name
}

func (c *faultShop) rollBack() trial {
	c.write("old")
	id, name := c.snapshot()
	c.write("new")
	run := func(ctx context.Context) error { return onlyError(c.RollBackVolumes(ctx, name, id)) }
	return trial{run: run, isDone: c.serves("old"), isUndone: c.serves("new")}
}

func (c *faultShop) clone() trial {
	id, name := c.snapshot()
	c.rounds++
	request := api.SnapshotCloneRequest{Volume: fmt.Sprintf("clone-%d.shop", c.rounds)}
	isClone := func(v app.VolumeStatus) bool { return v.VolumeKey.String() == request.Volume }
	return trial{
		run:    func(ctx context.Context) error { return onlyError(c.CloneSnapshot(ctx, id, name, request)) },
		isDone: func() bool { return slices.ContainsFunc(must(c.Volumes(c.t.Context()))(c.t), isClone) },
	}
}
