package sequences

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/test/gittest"
	"lattice/test/lab"
)

// A run takes one project through a sequence, and remembers what its user may expect.
type run struct {
	*cluster
	ctx      context.Context
	repo     *gittest.Repo // its working tree is the project's directory
	witness  *witness
	done     sequence // the steps so far
	previous string   // the last operation; empty: there was none, or it was refused
	numbers  int

	source      source             // as it was last deployed
	written     string             // the text of the file
	way         string             // of the last deploy; empty: there was none
	mounted     bool               // the first deploy was local, so the project's directories aren't copies
	converted   bool               // the directories of the host have been turned into volumes
	formerName  string             // of the service, if it was renamed
	protections map[string]bool    // password and allow-list, if they were set by hand
	settings    map[string]setting // domain, memory and variable, if they were set
	rewound     bool               // the brain has been restored from a backup, and may lack releases
	releases    map[int]source     // by number
	backups     []app.VolumeBackup // from the last backup
	backedUp    ledger             // the records that those backups have at least
	snapshots   map[string]ledger  // the same for the snapshots of updates, by name
	paused      *source            // the service that the user has paused, until the project is at rest again
	crashed     atomic.Bool        // an instance may be waiting for its restart because the test made it crash

	databaseRecords int // 0: the project has no database
	fork            forked
	site            *gittest.Repo // nil: there is no static site
	sitePage        string        // that only its last good version has

	inherited *condition // from the last step
	left      *condition // for the next step

	mu       sync.Mutex
	commands []string // for a person to repeat
	output   string   // of the commands of this step
}

// A condition is a state that one step leaves for the next to meet, such as a lost machine. It ends after that step.
type condition struct {
	operation string
	blocks    bool         // commands may wait for its end, so it ends after blockTime at the latest
	end       func() error // may be called again, and concurrently
}

const blockTime = 5 * time.Second

// errRefused is the cause of the error of a command that has failed.
var errRefused = errors.New("refused")

// newRun prepares a project. The first step must deploy it.
func (c *cluster) newRun(t traits) *run {
	c.projects++
	ln, err := c.machines[0].Listen("127.0.0.1:0")
	must(c.t, err)

	r := &run{
		cluster:     c,
		ctx:         c.t.Context(),
		repo:        gittest.NewOn(c.t, ln),
		witness:     newWitness(),
		done:        sequence{machines: len(c.machines), traits: t},
		source:      source{traits: t, project: fmt.Sprint("shop", c.projects), service: "db", tag: 1, instances: 1},
		protections: map[string]bool{},
		settings:    map[string]setting{},
		releases:    map[int]source{},
		snapshots:   map[string]ledger{},
	}

	if t.has("members") {
		r.source.instances = 3
	}
	c.witnesses.Handle("/"+r.source.project, r.witness)
	c.witnesses.HandleFunc("/"+r.source.project+"/index/{host}", c.serveIndex)

	r.repo.Git("config", "user.name", "Ann")
	r.repo.Git("config", "user.email", "ann@example.com")
	must(c.t, os.WriteFile(filepath.Join(r.repo.Dir, "../git.pem"), []byte(r.repo.CA), 0o600))
	must(c.t, os.WriteFile(filepath.Join(r.repo.Dir, "../git.token"), []byte(gittest.Token), 0o600))

	for _, m := range c.machines {
		r.note("# on %s: lattice %s", m.Name, m.Args)
	}

	if t.keepsData(onHost) {
		const prepare = "umask 0; mkdir -p $SRV/db $SRV/outer/inner; touch $SRV/file.db; chown 1000 $SRV/file.db"
		r.note("# on each machine: SRV=$LAB/srv/%s; %s", r.source.project, prepare)
		for _, m := range c.machines {
			must(c.t, lab.Run("env", "SRV="+filepath.Join(m.Disk(), r.source.project), "sh", "-ec", prepare))
		}
	}

	if t.has("project-file") {
		must(c.t, r.sh("touch file.db; git add file.db"))
	}
	must(c.t, r.pushImage(r.source.image()))
	return r
}

// close removes the project, so that the cluster can run another.
func (r *run) close() {
	ended := errors.Join(r.inherited.stop(), r.left.stop())
	_ = r.api.RemoveRepository(r.ctx, r.source.project) // there may be none
	_ = r.api.RemoveRepository(r.ctx, r.siteProject())

	r.witness = newWitness() // await gives up after a violation
	removed := r.await("the project is removed", func() bool {
		apps, errApps := r.api.Apps(r.ctx)
		volumes, errVolumes := r.api.VolumesWithDeleted(r.ctx)
		forks, _ := r.api.Forks(r.ctx)
		for _, f := range forks {
			_ = r.api.RemoveFork(r.ctx, f.Name) // tried again
		}
		for _, st := range apps {
			_ = r.api.RemoveApp(r.ctx, st.App.Name, false) // tried again
		}

		for _, v := range volumes {
			if !v.Removing {
				_ = r.api.PurgeVolume(r.ctx, v.ID) // refused until its containers have stopped
			}
		}
		return errApps == nil && errVolumes == nil && len(apps)+len(volumes) == 0
	})

	if err := errors.Join(ended, removed); err != nil {
		r.t.Logf("giving up this cluster after %q: %v", r.done, err)
		r.spoiled = true
	}
}

// nextNumber returns a number that no name, variable or image of the project has had.
func (r *run) nextNumber() int {
	r.numbers++
	return r.numbers
}

// note adds a line to the commands that a failure prints.
func (r *run) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commands = append(r.commands, fmt.Sprintf(format, args...))
}

func (r *run) addOutput(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.output += text
}

// printed returns the output of this step's commands.
func (r *run) printed() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output
}

// sh runs a command of the user in the project's directory. It returns errRefused if that fails, and a violation if it hangs.
func (r *run) sh(format string, args ...any) error {
	script := fmt.Sprintf(format, args...)
	r.note("%s", script)
	cmd := r.machines[0].Shell(r.repo.Dir, script)
	cmd.Env = append(cmd.Env, "SRV="+filepath.Join(r.lab.Dir, "srv", r.source.project))
	out, err := cmd.CombinedOutput()
	r.addOutput(string(out))

	switch {
	case err == nil:
		return nil
	case cmd.ProcessState.ExitCode() == lab.ExitTimeout:
		return violated(noRest, "%q hasn't ended after %v\n%s", script, patience, r.describe())
	}
	r.note("# that fails: %v", err)
	return fmt.Errorf("%w: %s: %s", errRefused, script, lastLines(string(out), 6))
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// leave makes a condition last through the next step.
func (r *run) leave(blocks bool, end func() error) {
	r.left = &condition{operation: r.done.last().operation, blocks: blocks, end: sync.OnceValue(end)}
}

// stop ends the condition, unless c is nil.
func (c *condition) stop() error {
	if c == nil {
		return nil
	}
	return c.end()
}

// recover ends the condition that the last step has left, for an operation that can't go on without a running service.
func (r *run) recover() error {
	if r.inherited == nil {
		return nil
	}
	if err := r.inherited.stop(); err != nil {
		return err
	}
	return r.settle()
}

// repair ends the inherited condition, and waits until the service's instances have started.
func (r *run) repair() error {
	if err := r.inherited.stop(); err != nil {
		return err
	}
	return r.await("the instances are back", func() bool {
		st := r.status()
		return r.intervene() == nil && !isUpdating(st) && st.RunningCount() == st.App.DesiredInstances()
	})
}

// take takes a step and checks the invariants. The error is a *violation, or else errRefused.
func (r *run) take(s step, counts *tally) error {
	must(r.t, lab.Interrupted())
	began := time.Now()
	r.done.steps = append(r.done.steps, s)
	r.output = ""
	r.inherited = r.left
	r.left = nil
	r.note("\n# %s", s)

	err := r.explain(r.perform(s))
	refused := errors.Is(err, errRefused)
	counts.count(r.source.traits, r.previous, s.operation, refused)
	r.previous = s.operation
	if refused {
		r.previous = ""
	}

	if *traceFlag {
		fmt.Printf("%s %v %s (%.1f s): %v\n", r.t.Name(), r.source.traits, s, time.Since(began).Seconds(), err)
	}
	return err
}

func (r *run) perform(s step) error {
	op := operationNamed(s.operation)
	if c := r.inherited; c != nil && c.operation == op.name {
		if err := c.stop(); err != nil {
			return err
		}
	} else if c != nil && c.blocks {
		defer time.AfterFunc(blockTime, func() { _ = c.stop() }).Stop() // the call below gets the error
	}

	before := r.configuration()
	mark := r.witness.mark()
	r.witness.locked(func() { r.witness.rolling = op.rolling && r.source.has("members") })
	result := op.do(r, s.variant)
	r.witness.locked(func() { r.witness.rolling = false })

	// A command that was accepted may still fail because an instance or a machine is down. The user repairs that, and tries again.
	hindered := r.inherited != nil && r.inherited.blocks
	if hindered && errors.Is(result, errRefused) && r.checkUnchanged(before) != nil {
		if err := r.repair(); err != nil {
			return err
		}
		before = r.configuration()
		result = op.do(r, s.variant)
	}

	if errors.Is(result, errRefused) {
		if err := r.checkUnchanged(before); err != nil {
			return err
		}
	} else if result != nil {
		return result
	}

	if rollout := r.status().App.Rollout; rollout != nil && r.snapshots[rollout.Data.Snapshot] == nil {
		r.snapshots[rollout.Data.Snapshot] = mark
	}
	if err := r.check(); err != nil {
		return err
	}
	return result
}

// finish ends the last condition, and checks the invariants once more.
func (r *run) finish() error {
	r.inherited = r.left
	r.left = nil
	return r.explain(r.check())
}

// explain prefers what the witness has seen to err, and adds to a violation how it came about.
func (r *run) explain(err error) error {
	var v *violation
	if !errors.As(errors.Join(r.witness.err(), err), &v) {
		if !errors.Is(err, errRefused) {
			must(r.t, err)
		}
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	v.sequence = r.done
	v.commands = slices.Clone(r.commands)
	v.output = r.output
	return v
}

// status returns the status of the service db, which is zero if the brain has none.
func (r *run) status() app.Status {
	st, _ := r.api.App(r.ctx, r.source.app())
	return st
}

// volumes returns the volumes that the service db has.
func (r *run) volumes() []app.VolumeStatus {
	all, _ := r.api.Volumes(r.ctx)
	return slices.DeleteFunc(all, func(v app.VolumeStatus) bool { return !slices.Contains(v.Apps, r.source.app()) })
}

// isVolume reports whether a store is in a volume, where restores and failovers affect it.
func (r *run) isVolume(key storeKey) bool {
	p := mountNamed(key.mount).place
	return p == inVolume || p == nearby || (p == inProject && !r.mounted) || (p == onHost && r.converted && key.mount != "host-file")
}
