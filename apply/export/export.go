// Package export copies the files of a shared volume to the user's machine. A task mounts the volume and is asked for the files, so
// an export needs no service, and no more rights than any task.
package export

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/localpath"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

const (
	mountPath = "/volume"

	taskTimeout = 24 * time.Hour // ends the task of a command that was killed
	nobody      = 65534          // the ID of a container's root in a host path
)

// ToDirectory copies the files of v into the new directory dest, which only appears once it is complete. Root keeps the files' owners;
// for other users, the files belong to them.
func ToDirectory(ctx context.Context, e *apply.Env, v app.VolumeStatus, dest string) error {
	dest = filepath.Clean(dest)
	if !localpath.IsMissing(dest) {
		return &apply.Failure{Kind: apply.BadFile, Err: fmt.Errorf("%s already exists", dest), Hint: "move it away, or name a new directory"}
	}
	parent, err := safefs.Inspect(filepath.Dir(dest))
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	var rootAs owner
	rootAs.uid, rootAs.gid = ownerOf(parent)
	if c, isConverted := v.Conversion(); isConverted && c.IsOfHost() {
		rootAs = owner{nobody, nobody}
	}

	partial := dest + ".partial-" + strings.ToLower(rand.Text()[:8])
	if err := unpack(ctx, e, v, partial, rootAs); err != nil {
		return errors.Join(err, safefs.RemoveAll(partial))
	}
	if err := os.Rename(partial, dest); err != nil {
		return apply.Fail(apply.BadFile, err)
	}
	return syncFiles(filepath.Dir(dest)) // the user may delete the volume next
}

// An owner is a user and a group.
type owner struct{ uid, gid int }

// unpack makes the directory dir from the files of v.
func unpack(ctx context.Context, e *apply.Env, v app.VolumeStatus, dir string, rootAs owner) error {
	hasOtherOwners := false
	o := tarball.Options{
		KeepOwners: os.Geteuid() == 0,
		Skipped:    func(name, why string) { e.Progress.Warn("left out %s: %s", name, why) },
		Adjust: func(h *tar.Header) {
			adjust(h, rootAs)
			hasOtherOwners = hasOtherOwners || (h.Uid != rootAs.uid && h.Uid != os.Geteuid())
		},
	}

	r, w := io.Pipe()
	sent := make(chan error, 1)
	go func() {
		err := ToArchive(ctx, e, v, w)
		w.CloseWithError(err)
		sent <- err
	}()

	err := safefs.In(filepath.Dir(dir), func(parent *safefs.Dir) error { return tarball.ExtractAs(r, parent, filepath.Base(dir), o) })
	r.Close()
	if failed := <-sent; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	if hasOtherOwners && !o.KeepOwners {
		e.Progress.Warn("the files belong to you, but had other owners in the volume: if a service needs those, export them as root")
	}
	return nil
}

// adjust makes a file of a container safe for the machine: it doesn't belong to the machine's root just because it belonged to the
// container's, and it doesn't run with its owner's rights.
func adjust(h *tar.Header, rootAs owner) {
	const setIDBits = 0o6000
	h.Uid = cmp.Or(h.Uid, rootAs.uid)
	h.Gid = cmp.Or(h.Gid, rootAs.gid)
	if h.Typeflag != tar.TypeDir {
		h.Mode &^= setIDBits
	}
}

// ToArchive writes the files of v to w as a tar stream, with their owners. It fails if anything can write to v before or afterwards.
func ToArchive(ctx context.Context, e *apply.Env, v app.VolumeStatus, w io.Writer) error {
	if !v.IsShared() {
		return &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("%s belongs to a single instance, and only the shared volumes of a project can be exported", v.VolumeKey),
			Hint: fmt.Sprintf("'%s cp --archive %s:PATH DIRECTORY' copies files from an app that runs", e.ProgramName(), v.Owner()),
		}
	}
	if v.IsLost() {
		return apply.Fail(apply.Failed, fmt.Errorf("volume %s is on cell %s, which is down: try again when it's back", v.VolumeKey, v.Cell))
	}
	if err := checkNoWriters(ctx, e, v); err != nil {
		return err
	}

	t, err := e.Brain.CreateTask(ctx, readerOf(v))
	if err != nil {
		return fmt.Errorf("start a task that reads the volume %s: %w", v.VolumeKey, err)
	}
	defer removeReader(ctx, e, t)

	if err := awaitStart(ctx, e, t.Name); err != nil {
		return fmt.Errorf("wait for the task %s, which reads the volume %s: %w", t.Name, v.VolumeKey, err)
	}
	if err := receive(ctx, e, t.Name, w); err != nil {
		return fmt.Errorf("read the volume %s: %w", v.VolumeKey, err)
	}
	return checkNoWriters(ctx, e, v)
}

// checkNoWriters returns a Failure if an app or a task may be writing to v.
func checkNoWriters(ctx context.Context, e *apply.Env, v app.VolumeStatus) error {
	apps, err := e.Brain.Apps(ctx)
	if err != nil {
		return fmt.Errorf("list the apps: %w", err)
	}
	tasks, err := e.Brain.Tasks(ctx)
	if err != nil {
		return fmt.Errorf("list the tasks: %w", err)
	}

	writes := func(a app.App) bool {
		return slices.ContainsFunc(a.WrittenData(0), func(d app.Data) bool { return d.Kind == app.DataVolume && v.Is(d.Volume) })
	}
	refuse := func(writer, hint string) error {
		return &apply.Failure{Kind: apply.Failed, Err: fmt.Errorf("can't export %s while %s writes to it", v.VolumeKey, writer), Hint: hint}
	}
	for _, s := range apps {
		if s.MayWrite() && writes(s.App) {
			return refuse(s.App.Name, fmt.Sprintf("first run '%s stop %s'", e.ProgramName(), s.App.Name))
		}
	}
	for _, t := range tasks {
		t.App.Name = t.Name
		if t.State != app.Completed && writes(t.App) {
			return refuse("the task "+t.Name, "wait until that has ended")
		}
	}
	return nil
}

// readerOf returns a task that only keeps v mounted.
func readerOf(v app.VolumeStatus) app.Task {
	t := app.Task{Name: app.JoinName("export-"+app.NewGUID()[:8], v.Project)}
	t.Timeout = app.Duration(taskTimeout)
	t.App.Name = t.Name
	t.App.Spec = app.Spec{
		Image:   "lattice/hello",
		User:    "0:0",
		Command: []string{app.HelperProgram, "idle"},
		Volumes: []app.Volume{{Source: v.Name, Path: mountPath, Shared: true, ReadOnly: true, NoCopy: true}},
	}
	return t.WithDefaults()
}

// removeReader removes the task, even if ctx is done.
func removeReader(ctx context.Context, e *apply.Env, t app.Task) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()

	if err := control.RemoveTask(ctx, e, t); err != nil {
		e.Progress.Warn("the volume stays in use until you run '%s task remove %s': %v", e.ProgramName(), t.Name, err)
	}
}

// awaitStart waits until the process of a task runs.
func awaitStart(ctx context.Context, e *apply.Env, name string) error {
	ctx, cancel := context.WithTimeout(ctx, e.WaitLimit())
	defer cancel()

	told := ""
	err := e.Brain.WatchTask(ctx, name, func(t app.Task) error {
		switch {
		case t.State == app.Completed:
			return errors.New(cmp.Or(t.Reason, "it has ended"))
		case t.Instance != nil && t.Instance.Started():
			return client.ErrDone
		case t.State == app.Pending && t.Reason != "" && t.Reason != told:
			told = t.Reason
			e.Progress.Info("%s is waiting for its cell: %s", name, t.Reason)
		}
		return nil
	})
	if errors.Is(err, client.ErrDone) {
		return nil
	}
	return cmp.Or(err, io.ErrUnexpectedEOF)
}

// receive writes the tar stream of a task's volume to w.
func receive(ctx context.Context, e *apply.Env, task string, w io.Writer) error {
	link, err := e.Brain.ExecTask(ctx, task, sessions.Request{Kind: sessions.KindRead, Path: mountPath + "/."})
	if err != nil {
		return err
	}
	defer link.Abort()
	defer context.AfterFunc(ctx, link.Abort)()

	for {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
			return cmp.Or(ctx.Err(), err)
		case ch == sessions.ChanStdout:
			if _, err := w.Write(data); err != nil {
				return err
			}
		case ch == sessions.ChanStderr && len(data) > 0: // what is left out, or why the copy fails
			e.Progress.Warn("%s", strings.TrimSpace(string(data)))
		case ch == sessions.ChanEnd:
			return errorOfEnd(data)
		}
	}
}

// errorOfEnd returns nil if the last frame of a session reports success.
func errorOfEnd(frame []byte) error {
	var end sessions.End
	if err := json.Unmarshal(frame, &end); err != nil {
		return err
	}
	if end.Reason != "" || end.Code != 0 {
		return errors.New(cmp.Or(end.Reason, fmt.Sprintf("the copy has failed with exit code %d", end.Code)))
	}
	return nil
}
