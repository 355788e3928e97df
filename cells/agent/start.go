package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// start is lifecycle.JobStart. An instance that wakes keeps its container's ID and its address.
func (in *instance) start(ctx context.Context, s *lifecycle.State) error {
	if err := in.makeRoomForBuild(ctx, s); err != nil {
		return &causedError{error: buildRoomError(in.agent.cfg.ID, err), kind: lifecycle.FailureFinal}
	}

	if err := in.awaitForkRoom(ctx); err != nil {
		return err
	}

	img, p, err := in.prepare(ctx, s)
	if err != nil {
		return err
	}
	if s.Asleep() {
		p.guid = s.GUID
		p.attachment = s.Attachment
		return in.launch(ctx, s, img, p)
	}

	p.guid = app.NewGUID()
	if s.IsKept() {
		p.guid = app.NewRunGUID(in.id)
	}
	if p.attachment, err = in.reserveNetwork(ctx, p.guid, containerPorts(s, img)); err != nil {
		return fmt.Errorf("allocate an address for the instance: %w", err)
	}

	p.attachment.Fork = s.Assignment.Fork
	in.agent.watchClients(in.assignment(), p.attachment)
	if err := in.launch(ctx, s, img, p); err != nil {
		in.agent.endClientWatch(p.guid, false)
		return errors.Join(err, in.agent.cfg.Network.Release(context.WithoutCancel(ctx), p.guid))
	}
	return nil
}

// prepare returns the image and the mounts, once the instance may start on the data of its volumes.
func (in *instance) prepare(ctx context.Context, s *lifecycle.State) (img cells.Image, p runtimeInfo, err error) {
	if err := in.awaitCurrentData(ctx); err != nil {
		return img, p, err
	}

	err = in.awaitLease(ctx, func(reason string) { in.reportWait("waiting: "+reason, app.CauseLease) })
	for mayStart := false; err == nil && !mayStart; {
		in.reportWait("", "")
		if img, p, err = in.prepareFiles(ctx, s.Assignment.App); err != nil || s.Asleep() {
			break
		}
		mayStart, err = in.protectData(ctx)
	}
	return img, p, err
}

// reportWait reports what the instance is waiting for. An empty reason withdraws the note.
func (in *instance) reportWait(reason string, cause app.Cause) {
	in.send(lifecycle.Noted{Reason: reason, Cause: cause})
}

// launch has the container recorded, and then starts it.
func (in *instance) launch(ctx context.Context, s *lifecycle.State, img cells.Image, p runtimeInfo) error {
	agent := in.agent
	a := s.Assignment.App
	p.domain = cmp.Or(agent.clusterDomain(), s.Domain)
	spec, err := agent.containerSpec(s, img, p)
	if err != nil {
		return err
	}

	// A capture can take hours. Waiting for it must neither occupy a start slot nor record a start.
	if _, err := in.await(ctx, mayLaunch); err != nil {
		return err
	}
	done, err := agent.acquireStartSlot(ctx, func() bool { return !s.Asleep() && (s.LikelyToFail() || agent.lastStartFailed(a)) })
	if err != nil {
		return err
	}
	defer done()

	in.send(lifecycle.Prepared{
		GUID:       p.guid,
		Attachment: p.attachment,
		Domain:     p.domain,
		StopSignal: spec.StopSignal,
		Command:    strings.Join(spec.Args, " "),
	})
	s, err = in.await(ctx, func(s *lifecycle.State) bool {
		if !mayLaunch(s) {
			done() // a capture has got in first
		}
		return s.Phase == lifecycle.Launching
	})
	if err != nil {
		return err
	}
	agent.recordWriter(s)
	if err := agent.closeGate(s); err != nil {
		return err
	}

	if s.IsTask() {
		ctx = context.WithoutCancel(ctx) // the task would not be started again
	}
	in.oomScore.Store(new(spec.OOMScoreAdj))
	in.memory.Store(&memoryTrend{began: time.Now(), usual: s.UsualMemory})
	err = agent.cfg.Runtime.Start(ctx, spec)
	agent.recordStart(a, err)

	if err == nil && slices.ContainsFunc(p.mounts, func(m cells.Mount) bool { return m.Files != "" }) {
		agent.listVolumes() // conflicts are reported before the instance is healthy
	}
	return err
}

func mayLaunch(s *lifecycle.State) bool {
	rule, _ := s.Rule(lifecycle.NeedStart)
	return rule == lifecycle.Proceed
}

// containerSpec is buildSpec with the facts about the cell and the kind of instance.
func (a *Agent) containerSpec(s *lifecycle.State, img cells.Image, p runtimeInfo) (cells.Spec, error) {
	as := s.Assignment
	p.host = a.host()
	p.index = as.Index
	p.nameserver = a.nameserver(as.App)
	p.private = a.cfg.PrivateNetwork.Contains(p.attachment.IP)
	p.task = s.IsTask()

	spec, err := buildSpec(as.App, img, p)
	if err != nil {
		return spec, err
	}

	if s.IsKept() {
		spec.Kept = as.ID
		spec.Hostname = cmp.Or(spec.Hostname, composeHostname(as.App, s.Status()))
	}
	spec.OOMScoreAdj = oomScore(as, img)
	spec.Build = buildKind(s)
	if spec.Build != "" {
		spec.BuildCache = as.Task.Build.CacheName(app.ProjectOf(as.App.Name))
	}
	return spec, nil
}

// prepareFiles pulls the image, and returns it with all that is mounted into the container.
func (in *instance) prepareFiles(ctx context.Context, a app.App) (img cells.Image, p runtimeInfo, err error) {
	progress := func(p app.PullProgress) { in.send(lifecycle.Pulling{Progress: &p}) }
	if img, err = in.agent.cfg.Runtime.Pull(ctx, a.PinnedImage(), progress); err != nil {
		return img, p, err
	}
	if p.files, err = in.pullFiles(ctx, progress); err != nil {
		return img, p, err
	}
	in.agent.recordImage(a.PinnedImage())
	in.send(lifecycle.Pulling{})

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
func containerPorts(s *lifecycle.State, img cells.Image) []int {
	a := s.Assignment.App
	if s.IsTask() {
		return a.Ports
	}
	return appPorts(a, img)
}

// buildKind returns the kind of image build that the container runs, if any.
func buildKind(s *lifecycle.State) cells.BuildKind {
	switch t := s.Assignment.Task; {
	case t == nil || t.Build == nil:
		return ""
	case t.Build.Builder != "":
		return cells.BuildBuildpacks
	}
	return cells.BuildDockerfile
}

// acquireStartSlot waits until a container may be started. The caller must call
// done after the start. Starts that are likely to fail (doubtful returns true)
// run one at a time, so that a thousand crash-looping instances don't starve
// the others.
func (a *Agent) acquireStartSlot(ctx context.Context, doubtful func() bool) (done func(), err error) {
	slots := []chan struct{}{a.startSlots}
	if doubtful() {
		slots = []chan struct{}{a.retrySlots, a.startSlots}
	}

	for i, slot := range slots {
		select {
		case slot <- struct{}{}:
		case <-ctx.Done():
			releaseSlots(slots[:i])
			return nil, ctx.Err()
		}
	}

	if len(slots) == 1 && doubtful() { // other starts failed while this start was waiting
		releaseSlots(slots)
		return a.acquireStartSlot(ctx, doubtful)
	}
	return sync.OnceFunc(func() { releaseSlots(slots) }), nil
}

func releaseSlots(slots []chan struct{}) {
	for _, slot := range slots {
		<-slot
	}
}

// recordStart remembers whether the last start of an app failed: the next start
// of the same revision is likely to end the same way.
func (a *Agent) recordStart(of app.App, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil {
		a.failedStarts[of.Name] = of.Revision
	} else {
		delete(a.failedStarts, of.Name)
	}
}

// lastStartFailed reports whether the last start of the app's current revision
// failed.
func (a *Agent) lastStartFailed(of app.App) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	revision, ok := a.failedStarts[of.Name]
	return ok && revision == of.Revision
}
