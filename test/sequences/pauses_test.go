package sequences

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"lattice/app"
)

func (r *run) canPause(string) bool { return !r.source.has("members") }

// pause freezes the service until the next step is over.
func (r *run) pause(string) error {
	if err := r.recover(); err != nil {
		return err
	}

	service := r.source // the next step may rename the service
	if err := r.sh("ltc compose -p %s pause %s", service.project, service.service); err != nil {
		return err
	}

	r.paused = &service
	r.leave(true, func() error { return r.unpause(service) })
	return nil
}

// unpauseAgain ends a pause that unpause has missed, because a new leader hadn't heard of it yet.
func (r *run) unpauseAgain() error {
	if r.paused == nil {
		return nil
	}
	return r.unpause(*r.paused)
}

// unpause lets a service continue, unless a step has already stopped or replaced its containers.
func (r *run) unpause(s source) error {
	isResumed := func() bool {
		st, _ := r.api.App(r.ctx, s.app())
		return !slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Paused })
	}

	if !isResumed() {
		_ = r.sh("ltc compose -p %s unpause %s", s.project, s.service) // refused if that step has been faster
	}
	return r.await("the service is no longer paused", isResumed)
}

// backUpAtRest makes two backups while nothing is written, so that the second one takes the files from the first.
func (r *run) backUpAtRest(string) error {
	r.note("# the service writes nothing from a few seconds before these backups until they are done")
	r.witness.locked(func() { r.witness.idle = true })
	defer r.witness.locked(func() { r.witness.idle = false })
	time.Sleep(3 * time.Second)

	if err := r.backUp(""); err != nil {
		return err
	}
	return r.backUp("")
}

// canMeetBackup leaves out volumes with snapshots, whose pause is too short to aim at.
func (r *run) canMeetBackup(string) bool { return r.canBackUp("") && !r.source.has("snapshots") }

// duringBackup runs a command while a backup has paused the service, or after the backup if no pause was seen. Both must succeed.
func (r *run) duringBackup(command string) error {
	if err := r.recover(); err != nil {
		return err
	}

	began := time.Now()
	hasBallast := func(w report) bool { return w.HasBallast && w.Service == r.source.service && w.Index == 0 }
	r.note("# the service keeps changing a large file, which makes the pause long enough to aim at")
	r.witness.locked(func() { r.witness.ballast = true })
	defer r.witness.locked(func() { r.witness.ballast = false })
	err := r.await("the large file exists", func() bool { return slices.ContainsFunc(r.witness.heardSince(began), hasBallast) })
	if err != nil {
		return err
	}

	instances := r.status().Instances
	var ended atomic.Bool
	backup := make(chan error)
	r.note("# run the second command while the backup has paused the service")
	go func() {
		err := r.backUp("")
		ended.Store(true)
		backup <- err
	}()

	for !ended.Load() && !slices.ContainsFunc(instances, isFrozen) {
		time.Sleep(5 * time.Millisecond)
	}
	if ended.Load() {
		r.note("# no pause was seen")
	}

	switch command {
	case "stop":
		err = r.stop("")
	case "restart":
		err = r.sh("ltc restart %s", r.source.app())
	case "exec":
		err = r.exec()
	}
	return mustSucceed(errors.Join(err, <-backup))
}

// isFrozen asks the kernel, because Lattice doesn't report the first moments of a pause.
func isFrozen(in app.Instance) bool {
	v1, _ := filepath.Glob("/sys/fs/cgroup/freezer/lattice/*/" + in.GUID + "/freezer.self_freezing")
	v2, _ := filepath.Glob("/sys/fs/cgroup/lattice/*/" + in.GUID + "/cgroup.freeze")
	return slices.ContainsFunc(append(v1, v2...), func(path string) bool {
		state, _ := os.ReadFile(path)
		return string(state) == "1\n"
	})
}

// exec runs a command in the service's first container.
func (r *run) exec() error { return r.sh("ltc exec %s -- /writer check", r.source.app()) }

// mustSucceed turns a refusal into a violation.
func mustSucceed(err error) error {
	if errors.Is(err, errRefused) {
		return violated(pauseNoticed, "%v", err)
	}
	return err
}

// wake lets the service fall asleep, and then uses it. The variant has the sleep mode and the kind of use.
func (r *run) wake(variant string) error {
	mode, use, _ := strings.Cut(variant, "-")
	if err := r.sleep(mode); err != nil {
		return err
	}

	if use == "exec" {
		return mustSucceed(r.exec())
	}

	r.note("# request the service's URL")
	code := 0
	err := r.await("a request is answered", func() bool {
		code = r.visit(r.visitor, password)
		return code != 0
	})
	if err == nil && code != http.StatusOK {
		return violated(pauseNoticed, "a request for the sleeping service got the status %d", code)
	}
	return err
}
