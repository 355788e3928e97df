package volumetransfer

import (
	"context"
	"slices"
	"sync"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/operations"
	"lattice/store/volumebackup"
)

// Steps at which the cells of a backup wait for each other.
const (
	stepCopied  = iota // the cells have copied as much as possible while the instances run
	stepStopped        // with Stop: no instance uses their volumes
	stepPaused         // the instances are paused
	steps
)

// A meeting lets cells wait for each other.
type meeting [steps]sync.WaitGroup

// join adds a cell. All must join before any meets. A cell that leaves is no longer waited for.
func (m *meeting) join() (meet func(step int), leave func()) {
	var arrive [steps]func()
	for i := range m {
		m[i].Add(1)
		arrive[i] = sync.OnceFunc(m[i].Done)
	}

	return func(step int) { arrive[step](); m[step].Wait() }, func() {
		for _, done := range arrive {
			done()
		}
	}
}

// A share is one cell's part of a backup.
type share struct {
	run
	sources []*source
	order   sessions.BackupOrder
	meet    func(step int)
	leave   func()
}

// backUpProject backs up sources of a project. Each read-only mount has a session of its own, so that it doesn't lengthen the pause,
// and a file that was deleted doesn't fail the backup of the rest.
func (r run) backUpProject(ctx context.Context, sources []*source) error {
	isReadOnly := func(s *source) bool { return s.directory.ReadOnly }
	if written := slices.DeleteFunc(slices.Clone(sources), isReadOnly); len(written) > 0 {
		r.backUpTogether(ctx, written)
	}
	for _, s := range sources {
		if isReadOnly(s) {
			r.backUpTogether(ctx, []*source{s})
		}
	}
	return nil
}

// backUpTogether backs up sources of a project at the same moment. If a cell fails, the others go on.
func (r run) backUpTogether(ctx context.Context, sources []*source) {
	project := sources[0].Project
	earlier, _ := r.repos.ListProject(ctx, project) // without them, restic reads all files
	var m meeting
	shares := map[string]*share{}

	for _, s := range sources {
		if shares[s.Cell] == nil {
			sh := &share{run: r, order: sessions.BackupOrder{Project: project, Stop: r.Stop, MaxPause: r.MaxPause}}
			sh.meet, sh.leave = m.join()
			shares[s.Cell] = sh
		}

		s.Database = r.cfg.DescribeDatabase(s.Volume)
		o := sessions.BackupSource{ID: s.volumeID, Key: s.Volume, Directory: s.directory, Tags: volumebackup.Tags(s.VolumeBackup)}
		if i := slices.IndexFunc(earlier, func(b app.VolumeBackup) bool { return b.Source() == s.Source() }); i >= 0 {
			o.Parent = earlier[i].Snapshot
		}

		sh := shares[s.Cell]
		sh.sources = append(sh.sources, s)
		sh.order.Sources = append(sh.order.Sources, o)
	}

	var cells sync.WaitGroup
	for _, sh := range shares {
		sh.order.Together = len(shares) > 1
		cells.Go(func() { fail(sh.sources, sh.backUp(ctx)) })
	}
	cells.Wait()
}

func (sh *share) backUp(ctx context.Context) error {
	defer sh.leave()
	access, err := sh.repos.Append(ctx, sh.order.Project, len(sh.sources), sh.plan == "")
	if err != nil {
		return err
	}
	defer access.Close()

	if access.Warning != "" {
		sh.warn(sh.order.Project, access.Warning)
	}
	if err := sh.serve(access); err != nil {
		return access.Explain(err)
	}

	var expected []app.VolumeBackup
	for _, s := range sh.sources {
		expected = append(expected, s.VolumeBackup)
	}

	saved, err := access.Commit(expected)
	for _, b := range saved {
		sh.progress(app.VolumeProgress{Done: b.Bytes, Total: b.Bytes, Backup: &b})
	}
	return err
}

// serve runs the session of a cell until it ends.
func (sh *share) serve(access *volumebackup.Access) error {
	var conducting sync.WaitGroup
	defer conducting.Wait()
	defer sh.leave()

	ctx, cancel := context.WithCancelCause(access.Context())
	defer cancel(nil)

	sh.order.Password = access.Password
	link, err := sh.openSession(ctx, sh.sources[0].Cell, sessions.Request{Kind: sessions.KindBackUp, Backup: &sh.order})
	if err != nil {
		return err
	}
	defer link.Close()

	waiting := make(chan struct{}, 2)
	capturing, captured := context.WithCancel(ctx)
	defer captured()

	conducting.Go(func() {
		if err := sh.conduct(capturing, link, waiting); err != nil && capturing.Err() == nil {
			cancel(err)
		}
	})

	heard := false
	err = sessions.ServeBackupLink(ctx, link, access, func(r sessions.BackupReport) {
		heard = true
		switch {
		case r.Waiting && len(waiting) < cap(waiting):
			waiting <- struct{}{}
		case r.Captured:
			captured()
		case r.Warning != "":
			sh.warn(sh.order.Project, r.Warning)
		case r.Done > 0:
			sh.progress(app.VolumeProgress{Done: r.Done, Total: r.Total})
		}
	})
	if err != nil && ctx.Err() == nil && !heard {
		return err
	}
	return err
}

// conduct lets a cell proceed when the others are ready, and with Stop holds the cell's volumes. ctx ends when the cell
// has captured the volumes.
func (sh *share) conduct(ctx context.Context, link sessions.Conn, waiting <-chan struct{}) error {
	defer sh.leave()
	await := func(step int) bool {
		select {
		case <-waiting:
			sh.meet(step)
		case <-ctx.Done():
		}
		return ctx.Err() == nil
	}
	if !await(stepCopied) {
		return nil
	}

	endMoment, err := operations.ClaimMoment(ctx, sh.order.Project)
	if err != nil {
		return err
	}
	defer endMoment()
	if err := sh.checkNotReplaced(); err != nil {
		return err
	}

	if sh.Stop {
		var ids []string
		for _, s := range sh.sources {
			if s.volumeID != "" {
				ids = append(ids, s.volumeID)
			}
		}

		release, err := sh.holdAll(ctx, ids, "is being backed up")
		if err != nil {
			return err
		}
		defer release()
	}

	sh.meet(stepStopped)
	err = sessions.SendBackupReport(link, sessions.BackupReport{Proceed: true})
	if err == nil && await(stepPaused) {
		_ = sessions.SendBackupReport(link, sessions.BackupReport{Proceed: true})
	}
	<-ctx.Done() // if sending has failed, receiving does too, and knows why
	return nil
}

// checkNotReplaced returns an error if a restore or an upgrade has replaced one of the volumes since the backup began. Its old data must
// not become the newest backup.
func (sh *share) checkNotReplaced() error {
	var chosen []app.VolumeStatus
	for _, s := range sh.sources {
		if s.volumeID != "" {
			chosen = append(chosen, s.chosen)
		}
	}
	return app.CheckNotReplaced(chosen, sh.vc.volumes.List())
}

// holdAll stops the instances that use volumes, until release is called.
func (b *Backups) holdAll(ctx context.Context, ids []string, why string) (release func(), err error) {
	var releases []func()
	release = func() {
		for _, r := range releases {
			r()
		}
	}

	for _, id := range ids {
		r, err := b.vc.volumes.Hold(id, why)
		if err != nil {
			release()
			return nil, err
		}
		releases = append(releases, r)
	}

	for _, id := range ids {
		if err := b.vc.volumes.WaitFree(ctx, id); err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

func (b *Backups) openSession(ctx context.Context, cell string, r sessions.Request) (*exec.Session, error) {
	return b.vc.broker.Open(ctx, ctx, sessions.Spec{
		Actor:    app.ActorFromContext(ctx),
		NoEvents: true,
		Request:  r,
		Target:   app.Instance{App: "volumes of " + r.Backup.Project, Cell: cell, Index: app.NoIndex},
	})
}
