package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/cells"
)

// start pulls the image, prepares volumes and network, and starts the
// container.
func (in *instance) start(ctx context.Context) error {
	a, cfg := in.assignment().App, in.agent.cfg
	in.healthyAt = time.Time{}
	in.updateStatus(func(v *app.Instance) {
		v.State, v.Since, v.RetryAt, v.Unready = app.Claimed, time.Now().UTC(), time.Time{}, false
		v.Listeners, v.ClosedPorts, in.listenersAt = nil, nil, time.Time{}
		in.rec.Sleep, in.activity = sleepRecord{}, activity{sessions: in.activity.sessions}
	})
	if err := in.awaitLeaseToStart(ctx); err != nil {
		return err
	}
	var img cells.Image
	var p runtimeInfo
	var err error
	for mayStart := false; !mayStart; {
		if img, p, err = in.prepareFiles(ctx, a); err == nil {
			mayStart, err = in.protectData(ctx)
		}
		if err != nil {
			return err
		}
	}
	if p.guid = app.NewGUID(); in.isKept() {
		p.guid = app.NewRunGUID(in.status.ID)
	}
	if p.lease, err = in.reserveNetwork(ctx, p.guid, in.containerPorts(img)); err != nil {
		return fmt.Errorf("allocate an address for the instance: %w", err)
	}
	if err := in.persistAndStart(ctx, a, img, in.withCell(a, p)); err != nil {
		return errors.Join(err, cfg.Network.Release(context.WithoutCancel(ctx), p.guid))
	}
	in.logEvent(app.SourceCell, "started the container "+p.guid)
	return nil
}

// withCell returns p with what the cell knows about the instance. p must have its lease.
func (in *instance) withCell(a app.App, p runtimeInfo) runtimeInfo {
	p.host, p.domain, p.index = in.agent.host(), cmp.Or(in.agent.clusterDomain(), in.rec.Domain), in.rec.Assignment.Index
	p.nameserver, p.private, p.task = in.agent.nameserver(a), in.agent.cfg.PrivateNetwork.Contains(p.lease.IP), in.isTask()
	return p
}

// containerSpec is buildSpec with what depends on the kind of instance.
func (in *instance) containerSpec(a app.App, img cells.Image, p runtimeInfo) (cells.Spec, error) {
	s, err := buildSpec(a, img, p)
	if err != nil {
		return s, err
	}
	if in.isKept() {
		s.Kept, s.Hostname = in.status.ID, cmp.Or(s.Hostname, composeHostname(a, in.snapshot()))
	}
	if s.Build = in.buildKind(); s.Build != "" {
		s.BuildCache = in.rec.Assignment.Task.Build.CacheName(app.ProjectOf(a.Name))
	}
	return s, nil
}

// prepareFiles pulls the image, and returns it with all that is mounted into the container.
func (in *instance) prepareFiles(ctx context.Context, a app.App) (img cells.Image, p runtimeInfo, err error) {
	progress := func(p app.PullProgress) { in.updateStatus(func(v *app.Instance) { v.Pull = &p }) }
	if img, err = in.agent.cfg.Runtime.Pull(ctx, a.PinnedImage(), progress); err != nil {
		return img, p, err
	}
	if p.files, err = in.pullFiles(ctx, progress); err != nil {
		return img, p, err
	}
	in.agent.recordImage(a.PinnedImage())
	in.mu.Lock()
	in.status.Pull = nil // reported with the next change
	in.mu.Unlock()
	if p.mounts, err = in.prepareVolumes(ctx); err != nil {
		return img, p, err
	}
	if p.secrets, err = in.secretFiles(ctx); err != nil {
		return img, p, err
	}
	if p.services, err = in.agent.vcapServices(ctx, &a); err != nil {
		return img, p, err
	}
	p.hostMounts, err = hostMounts(a, in.agent.cfg.HostResources())
	return img, p, err
}

// pullFiles makes sure that the app's files are on the cell, and returns them.
func (in *instance) pullFiles(ctx context.Context, progress func(app.PullProgress)) ([]cells.File, error) {
	a := in.assignment().App
	files := make([]cells.File, len(a.ConfigFiles))
	for i, f := range a.ConfigFiles {
		img, err := in.agent.cfg.Runtime.Pull(ctx, app.FilesImage(f.Digest), progress)
		if err != nil {
			return nil, fmt.Errorf("get the config file %s: %w", f.Path, err)
		}
		files[i] = cells.File{Image: img.Name, Path: f.Path, Mode: f.FileMode(), User: f.User, Writable: f.Writable}
	}
	return files, nil
}

// containerPorts returns the container ports of the instance. A task only has
// the ports it asks for.
func (in *instance) containerPorts(img cells.Image) []int {
	a := in.assignment().App
	if in.isTask() {
		return a.Ports
	}
	return appPorts(a, img)
}

// persistAndStart saves the record and then starts the container, so that after
// a crash of this process every container is accounted for. If the record can't
// be saved, nothing is started. A task is started even if ctx ends in the
// meantime, because it would not be started again.
func (in *instance) persistAndStart(ctx context.Context, a app.App, img cells.Image, p runtimeInfo) error {
	s, err := in.containerSpec(a, img, p)
	if err != nil {
		return err
	}
	done, err := in.agent.acquireStartSlot(ctx, func() bool { return in.rec.likelyToFail() || in.agent.lastStartFailed(a) })
	if err != nil {
		return err
	}
	defer done()
	in.pauseMu.RLock()
	defer in.pauseMu.RUnlock()
	err = in.persist(func(r *record) {
		r.GUID, r.Attachment, r.Domain, r.StopSignal, r.HealthyAt, r.Unready, r.RetryAt = p.guid,
			p.lease, p.domain, s.StopSignal, time.Time{}, false, time.Time{}
		r.Began = len(r.Assignment.Volumes) > 0
		if in.isTask() {
			r.Run.StartedAt = time.Now().UTC()
		}
		if s.Kept != "" {
			r.Container.StartedAt, r.Container.Command = time.Now().UTC(), fmt.Sprintf("%.1000s", strings.Join(s.Args, " "))
		}
	})
	if err == nil {
		err = in.closeGate()
	}
	if err != nil {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.rec.GUID, in.rec.Attachment, in.rec.Run = "", cells.Attachment{}, app.AttemptStatus{}
		return err
	}
	if in.isTask() {
		ctx = context.WithoutCancel(ctx)
	}
	if a.Compose && p.lease.HasNetwork() { // so that other cells know its address by the time that it connects to them
		in.updateStatus(func(v *app.Instance) { v.IP = p.lease.IP.String() })
	}
	err = in.agent.cfg.Runtime.Start(ctx, s)
	if in.agent.recordStart(a, err); err != nil {
		return err
	}
	if slices.ContainsFunc(p.mounts, func(m cells.Mount) bool { return m.Files != "" }) {
		in.agent.listVolumes() // conflicts are reported before the instance is healthy
	}
	in.updateStatus(func(v *app.Instance) {
		v.GUID, v.StartedAt, v.Command = p.guid, in.rec.Container.StartedAt, in.rec.Container.Command
		in.setAddresses(p.lease)
		if run := in.rec.Run; in.isTask() {
			v.State, v.Since, v.Task = app.Running, run.StartedAt, &run
		}
	})
	return nil
}

// buildKind returns the kind of image build that the container runs, if any.
func (in *instance) buildKind() cells.BuildKind {
	switch t := in.rec.Assignment.Task; {
	case t == nil || t.Build == nil:
		return ""
	case t.Build.Builder != "":
		return cells.BuildBuildpacks
	}
	return cells.BuildDockerfile
}
