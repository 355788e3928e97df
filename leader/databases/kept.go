package databases

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/database"
)

// VolumeRole returns the role that the record of a managed database gives a volume, or "".
func (m *Manager) VolumeRole(key app.VolumeKey) app.VolumeRole {
	rec, exists := m.records.Get(key.App)
	if !exists || key.Index != 0 {
		return ""
	}
	return rec.inStore(m.cfg.StoreID).roleOf(key.Name)
}

// DescribeVolume implements volumes.Databases.
func (m *Manager) DescribeVolume(key app.VolumeKey) app.DatabaseBackup {
	rec, _ := m.records.Get(key.App)
	i := slices.IndexFunc(rec.Versions, func(v version) bool { return v.Key(key.App) == key })
	if i < 0 {
		return app.DatabaseBackup{}
	}

	v := rec.Versions[i]
	return app.DatabaseBackup{
		Template: rec.Template,
		Image:    v.Image,
		Digest:   v.Digest,
		Major:    v.Major,
		Variant:  v.Variant,
		Command:  rec.LastRun.Command,
		Args:     rec.LastRun.Args,
		MemoryMB: rec.LastRun.MemoryMB,
	}
}

// CheckVolumeRemoval returns an ErrConflict for the volumes between which a database is changing. Until that is settled, the one that
// isn't mounted may have the only copy of the data.
func (m *Manager) CheckVolumeRemoval(key app.VolumeKey) error {
	rec, _ := m.records.Get(key.App)
	if rec.Change == nil || (key.Name != rec.Change.From && key.Name != rec.Versions[0].Volume) {
		return nil
	}

	err := app.Conflict("volume %s has the data of the database %s, which is changing to another version", key, key.App)
	return app.WithRemedies(err,
		app.NewRemedy("says when that has ended", "database", "show", key.App),
		app.NewRemedy("deletes the database with all of its data", "database", "remove", key.App, "--delete-data"))
}

func (r record) roleOf(volume string) app.VolumeRole {
	switch i := slices.IndexFunc(r.Versions, func(v version) bool { return v.Volume == volume }); {
	case r.Change != nil && slices.Contains(r.Change.Scratch, volume):
		return app.VolumeRoleFilling
	case i == 0:
		return app.VolumeRoleCurrent
	case i > 0:
		return app.VolumeRoleKept
	}
	return ""
}

// KeptData implements server.Databases.
func (m *Manager) KeptData(ctx context.Context, project string) []app.KeptData {
	const timeout, atOnce = 10 * time.Second, 4

	volumes := slices.DeleteFunc(m.cfg.Scheduler.Volumes().WithDeleted(), func(v app.VolumeStatus) bool {
		isOfItsFork := v.IsDeleted() && v.Deleted.ForkOf == project
		isOfOtherProject := project != "" && app.ProjectOf(v.Owner()) != project && !isOfItsFork
		return isOfOtherProject || v.IsHiddenFrom(app.PrincipalFromContext(ctx))
	})
	all := app.KeptInVolumes(volumes, m.Server)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(atOnce)
	for _, s := range m.cfg.Scheduler.ProjectStatuses(project) {
		asking.Go(func() error {
			found := m.keptByImports(ctx, s)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
			return nil
		})
	}

	_ = asking.Wait() // nothing fails
	return all
}

// keptByImports asks an app's server, if it has one that is awake, and the principal of ctx may enter it.
func (m *Manager) keptByImports(ctx context.Context, s app.Status) []app.KeptData {
	t := database.ForImage(database.Image{Name: s.App.Image})
	if s.App.IsDatabase() {
		t, _ = database.Find(s.App.ServiceTemplate) // nil if this version doesn't have it
	}
	i := slices.IndexFunc(s.Instances, func(in app.Instance) bool { return in.Accepting() && !in.Asleep() && !in.Paused })
	if t == nil || i < 0 || s.App.IsUpgrading() {
		return nil
	}

	server := m.serverIn(s.App, t, s.Instances[i])
	sizes, _ := server.KeptSizes(ctx) // the list says that it only has the servers that answer
	if len(sizes) == 0 {
		return nil
	}
	undoable, _ := server.Undoable(ctx) // a dump is a way back, too
	return withUndo(app.KeptByImports(s.App.Name, sizes), undoable)
}

// withUndo makes 'import --undo' the way back to the data in undoable, which is the result of database.Server.Undoable.
func withUndo(all []app.KeptData, undoable map[string]string) []app.KeptData {
	for i, k := range all {
		name, isUndoable := undoable[k.Name]
		if !isUndoable {
			continue
		}

		all[i].WayBack = app.NewRemedy("brings it back", "database", "import", k.Owner, "--undo")
		if name != "" {
			all[i].WayBack.Command = append(all[i].WayBack.Command, "--database", name)
		}
	}
	return all
}

// serverIn returns the server in an instance, for the principal of each call's context.
func (m *Manager) serverIn(a app.App, t *database.Template, in app.Instance) *database.Server {
	open := func(ctx context.Context, r sessions.Request) (sessions.Conn, error) {
		return m.cfg.Sessions.Open(ctx, ctx, sessions.Spec{Actor: app.ActorFromContext(ctx), Target: in, Request: r, NoEvents: true})
	}
	return &database.Server{App: a, Template: t, Open: open}
}
