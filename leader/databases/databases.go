// Package databases creates, upgrades and removes managed databases, from the templates in apply/database.
// Each is an ordinary app with a volume, and an app.Service with the same name.
//
// record.go has what is stored and the pure decisions, upgrade.go and trial.go the change to another major version, password.go
// the change of a password, and restore.go what a backup needs. For point-in-time recovery, archiver.go keeps the archive, offsite.go
// copies that to the backup location, rewind.go restores from either, and archive_settings.go turns it on and off.
package databases

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/apply/database"
	"lattice/internal/ratelimit"
	"lattice/internal/table"
	"lattice/leader/images"
	"lattice/operations"
	"lattice/scheduler"
	"lattice/store/volumebackup"
)

const recordKind = "managed-services"

// maxRecords limits the databases of a project, including those that were removed without their data.
const maxRecords = 500

// Config has the parts of the leader that a Manager uses. All are required.
type Config struct {
	Store     table.Store
	StoreID   string // changes when the store is restored from a backup
	Scheduler *scheduler.Scheduler
	Images    *images.Images
	Secrets   server.Secrets
	Sessions  server.ExecSessions

	Operations *operations.Runner

	// CreateApp is Scheduler.Create, and hides the logs of an earlier app with the same name.
	CreateApp func(ctx context.Context, a app.App) (app.App, error)

	// CheckEntry returns an error unless the principal of ctx may run code in an app.
	CheckEntry func(ctx context.Context, name string, a app.App) error

	// BackUp makes a backup of a volume if a plan covers it, and calls begin before that.
	BackUp func(ctx context.Context, volume app.VolumeKey, begin func()) (hasPlan bool, err error)

	// ReadArchive reads the archive in a volume that no container uses.
	ReadArchive func(ctx context.Context, volumeID string, each func(name string, size int64, content io.Reader) error) error

	Offsite *volumebackup.Store

	Log *slog.Logger
}

// A Manager implements server.Databases, and is safe for concurrent use.
type Manager struct {
	cfg     Config
	records *table.Table[record] // by the service's unique name

	archives  *table.Table[archiveRecord] // of the databases that have point-in-time recovery, in the same way
	archivers sync.Map                    // *archiver, in the same way
	turns     ratelimit.Slots[string]     // one for each archive, which is held while that changes
	baseSlots ratelimit.Slots[struct{}]
}

// Open loads the records, and starts nothing.
func Open(cfg Config) (*Manager, error) {
	records, err := table.Open[record](cfg.Store, recordKind)
	if err != nil {
		return nil, err
	}

	archives, err := table.Open[archiveRecord](cfg.Store, archiveKind)
	if err != nil {
		return nil, err
	}

	m := &Manager{cfg: cfg, records: records, archives: archives}
	m.turns.PerKey = 1
	m.baseSlots.PerKey = maxBasesAtOnce
	recovery.Register(cfg.Operations, m.finishChange)
	rotationRecovery.Register(cfg.Operations, m.finishRotation)
	for name := range records.All() {
		m.adoptChange(name)
	}
	return m, nil
}

// Templates implements server.Databases.
func (m *Manager) Templates() (all []app.DatabaseTemplate) {
	for _, t := range database.Templates() {
		all = append(all, t.DatabaseTemplate)
	}
	return all
}

// Create implements server.Databases. It stores the record, the app and the credentials in that order, and completes an
// earlier call that was interrupted.
func (m *Manager) Create(ctx context.Context, name string, r api.DatabaseRequest, check server.AppCheck) error {
	unlock, err := m.lock(ctx, name)
	if err != nil {
		return err
	}
	defer m.adoptChange(name) // it may have been removed during an upgrade
	defer unlock()

	return m.create(ctx, name, request{DatabaseRequest: r}, check)
}

// A request describes a new database.
type request struct {
	api.DatabaseRequest
	command, args []string // both nil: the template's

	restored *version // if set, the database begins without a server, so that its volume can be filled for this version
}

// create is Create for a locked name.
func (m *Manager) create(ctx context.Context, name string, r request, check server.AppCheck) error {
	t, err := database.Find(r.Template)
	if err != nil {
		return err
	}

	now, _ := m.cfg.Scheduler.Status(name) // usually there is none
	switch _, missing := m.cfg.Scheduler.NewestSecret(app.ServiceSecret(name)); {
	case missing == nil:
		return fmt.Errorf("a database or service called %s %w", name, app.ErrExists)
	case now.App.Image != "" && now.App.ServiceTemplate != t.Name:
		return fmt.Errorf("an app called %s %w: choose another name for the database", name, app.ErrExists)
	}

	rec, err := m.recordFor(name, t)
	if err != nil {
		return err
	}
	service, err := t.Service(name, rec.Variables)
	service.DisplayName = r.DisplayName
	service.Tags = append(service.Tags, r.Tags...)
	if err != nil {
		return err
	}
	if err := service.Validate(); err != nil {
		return err
	}

	isNew := !now.App.IsDatabase()
	if isNew {
		if err := m.createApp(ctx, name, t, rec, r, check); err != nil {
			return err
		}
	}

	content, _ := json.Marshal(service.ServiceSpec) // Validate has tried it
	_, err = m.cfg.Secrets.SetSecret(ctx, app.ServiceSecret(name), content, false)
	if err != nil && isNew {
		err = errors.Join(err, m.cfg.Scheduler.Remove(ctx, name, false))
	}
	return err
}

// recordFor returns the record for a new service. A service that was removed gets its data and its password back.
func (m *Manager) recordFor(name string, t *database.Template) (rec record, err error) {
	rec, _ = m.records.Get(name)
	volumes := m.volumesOf(name)
	hasData := slices.ContainsFunc(rec.Versions, func(v version) bool { return volumes[v.Volume].ID != "" })
	switch {
	case hasData && rec.Template != t.Name:
		return rec, app.Conflict("%s still has the data of a %s database: choose another name, or delete the data with "+
			"'ltc database remove %[1]s --delete-data'", name, rec.Template)
	case rec.Template == "" && m.countRecords(app.ProjectOf(name)) >= maxRecords:
		return rec, app.Conflict("the project has %d databases, including removed ones, which is the limit: "+
			"run 'ltc database remove NAME --delete-data' for those that you no longer need", maxRecords)
	case rec.Template != t.Name:
		rec = record{Template: t.Name}
		rec.Versions = []version{{DatabaseVersion: app.DatabaseVersion{Volume: rec.freeVolume("data", volumes)}}}
	}

	if kept := rec.kept(volumes); len(kept) > 0 && volumes[rec.Versions[0].Volume].ID == "" { // as after the restore of an older backup
		rec = rec.withCurrent(kept[0])
	}
	if current := rec.Versions[0].Volume; volumes[current].ID == "" { // any version will do
		rec = rec.withCurrent(version{DatabaseVersion: app.DatabaseVersion{Volume: current, Image: t.Image}})
		rec.IsCopy = false
	}
	rec.Variables, err = t.Generate(rec.Variables)
	return rec, err
}

func (m *Manager) countRecords(project string) (n int) {
	for name := range m.records.Each {
		if app.ProjectOf(name) == project {
			n++
		}
	}
	return n
}

func (m *Manager) createApp(
	ctx context.Context, name string, t *database.Template, rec record, r request, check server.AppCheck,
) error {
	wanted := rec.Versions[0].DatabaseVersion
	wanted.Image = database.ChooseImage(wanted.Image, r.Image)
	if r.restored != nil {
		wanted.Major = r.restored.Major
		wanted.Variant = r.restored.Variant
	}
	a, err := t.App(ctx, name, wanted, rec.Variables)
	if err != nil {
		return err
	}

	if r.command != nil {
		a.Command = r.command
	}
	if r.command != nil || r.args != nil {
		a.Args = r.args
	}
	a.MemoryMB = r.MemoryMB
	if m.cfg.Scheduler.Project(app.ProjectOf(name)).Quota.MemoryMB != nil {
		a.MemoryMB = cmp.Or(r.MemoryMB, t.QuotaMemoryMB)
	}
	if err := check(app.App{}, a); err != nil {
		return err
	}

	if a, err = m.pin(ctx, a); err != nil {
		return err
	}
	if r.restored != nil { // the tag may have moved
		a.Digest = r.restored.Digest
		a.ImagePlatforms = r.restored.Platforms
	}
	found, err := m.identify(ctx, t, a)
	if err != nil {
		return err
	}
	isOtherMajor := wanted.Major != "" && !database.MayBeMajor(found.Major, wanted.Major)
	if isOtherMajor || database.SortsDifferently(wanted.Variant, found.Variant) {
		return app.Conflict("%s still has the data of %s %s, which %s can't use: create it with an image of that version and then upgrade it, "+
			"or delete the data with 'ltc database remove %[1]s --delete-data'", name, t.Name, describe(wanted), a.Image)
	}

	wanted.Major = found.Major
	wanted.Variant = found.Variant
	rec = rec.withCurrent(pinned(wanted, a))
	if rec.Change != nil && rec.Change.From == "" { // the restore that was to create it has ended
		rec.Change = nil
	}
	if r.restored != nil {
		rec.IsCopy = true
		rec.Change = newRewind("", a)
		rec.Change.StoreID = m.cfg.StoreID
		a = recovering(t, a, rec.Versions[0], rec.Change)
	}

	_, existed := m.records.Get(name)
	if err := m.records.Put(name, rec); err != nil {
		return err
	}
	if _, hasArchive := m.archives.Get(name); !hasArchive && m.canRecover(name, t, wanted.Major) {
		if err := m.archives.Put(name, archiveRecord{}); err != nil {
			return err
		}
	}
	if _, err = m.cfg.CreateApp(ctx, a); err != nil && !existed {
		_ = m.archives.Delete(name)
		_ = m.records.Delete(name) // records without data do no harm
	}
	return err
}

// Remove implements server.Databases.
func (m *Manager) Remove(ctx context.Context, name string, deleteData bool) error {
	unlock, err := m.lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()

	return m.remove(ctx, name, deleteData)
}

// remove is Remove for a locked name.
func (m *Manager) remove(ctx context.Context, name string, deleteData bool) error {
	rec, hasRecord := m.records.Get(name)
	now, _ := m.cfg.Scheduler.Status(name) // there may be none
	isLeftOver := hasRecord && deleteData && now.App.Image == ""
	if len(rec.Versions) > 0 {
		rec.LastRun = cmp.Or(m.Describe(rec.Versions[0].Key(name)), rec.LastRun)
	}

	err := m.cfg.Secrets.RemoveSecret(ctx, app.ServiceSecret(name))
	if isManaged := now.App.IsDatabase() || isLeftOver; !isManaged || (err != nil && !errors.Is(err, app.ErrNotFound)) {
		return err
	}

	if t, err := database.Find(rec.Template); err == nil {
		rec = rec.following(t, now.App)
		if deleteData {
			rec.Bindings = nil
		}
		if err := m.records.Put(name, rec); err != nil {
			return err
		}
	}
	if now.App.IsDatabase() {
		if err := m.cfg.Scheduler.Remove(ctx, name, false); err != nil {
			return err
		}
	}
	if !deleteData {
		return nil
	}
	return m.deleteData(ctx, name, rec)
}

// deleteData deletes the volumes of a removed service, and none that an earlier app with its name has left. Their data
// is kept for a while, unless an upgrade or a restore was still filling them.
func (m *Manager) deleteData(ctx context.Context, name string, rec record) error {
	var ids, unfinished []string
	hasBackups := false
	for _, v := range m.volumesOf(name) {
		key := v.VolumeKey
		if v.Replaced != nil {
			key = v.Replaced.Volume
		}

		isScratch := rec.Change != nil && slices.Contains(rec.Change.Scratch, v.Name)
		if isScratch || slices.ContainsFunc(rec.Versions, func(o version) bool { return o.Key(name) == key }) {
			ids = append(ids, v.ID)
			hasBackups = hasBackups || !v.LastBackup.IsZero()
		}
		wasNeverFilled := rec.Change != nil && rec.Change.From == "" && v.VolumeKey == rec.Versions[0].Key(name)
		if isScratch || wasNeverFilled {
			unfinished = append(unfinished, v.ID)
		}
	}

	ids = slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(unfinished, id) })
	if err := m.cfg.Scheduler.Volumes().SoftDeleteUnmounted(ctx, ids); err != nil {
		return err
	}
	if err := m.cfg.Scheduler.Volumes().RemoveUnmounted(ctx, unfinished); err != nil {
		return err
	}
	if err := m.deleteHistory(ctx, name); err != nil || hasBackups { // backups still need the password
		return err
	}
	return m.records.Delete(name)
}

// Server implements server.Databases.
func (m *Manager) Server(name string) *app.Database {
	s, err := m.load(name)
	if err != nil {
		return nil
	}

	server := &app.Database{DatabaseVersion: s.Versions[0].DatabaseVersion, State: s.status.ServerState()}
	switch {
	case s.Change != nil && s.Change.Usual != nil:
		server.State = "restoring"
	case s.Change != nil:
		server.State = "upgrading"
	}
	server.CanRecover = m.canRecover(name, s.template, server.Major)
	server.Recovery = m.recoveryOf(s)
	for _, client := range slices.Sorted(maps.Keys(s.Bindings)) {
		if now, _ := m.cfg.Scheduler.Status(client); now.App.Image == "" {
			server.Awaited = append(server.Awaited, client)
		}
	}
	if len(s.Versions) > 1 {
		for _, v := range s.kept(m.volumesOf(name)) {
			server.Kept = append(server.Kept, v.DatabaseVersion)
		}
	}
	return server
}

// A service is a managed database at one moment.
type service struct {
	record
	template *database.Template
	status   app.Status
}

// checkReady returns an ErrConflict unless s is settled and running, as it has to be for a purpose.
func (s service) checkReady(purpose string) error {
	name := s.status.App.Name
	state := s.status.ServerState()
	switch {
	case s.Change != nil:
		return errBusy(name)
	case state == "ready":
		return nil
	}

	remedy := app.NewRemedy("says why", "explain", name)
	if s.status.App.Stopped {
		remedy = app.NewRemedy("starts it", "start", name)
	}
	return app.WithRemedies(app.Conflict("%s is %s, and has to be running for %s", name, state, purpose), remedy)
}

func (m *Manager) load(name string) (s service, err error) {
	if s.status, err = m.cfg.Scheduler.Status(name); err != nil || s.status.App.Image == "" {
		return s, fmt.Errorf("database %.200q %w", name, app.ErrNotFound)
	}

	rec, exists := m.records.Get(name)
	if !exists || !s.status.App.IsDatabase() {
		return s, app.Invalid("%s isn't a database that Lattice manages: to change its major version, run 'ltc database dump %[1]s FILE', "+
			"deploy the new image with a new volume, and run 'ltc database import %[1]s FILE'", name)
	}
	if s.template, err = database.Find(rec.Template); err == nil {
		s.record = rec.inStore(m.cfg.StoreID).decided(s.status.App).following(s.template, s.status.App)
	}
	return s, err
}

// volumesOf returns the volumes of a service's app by name, also after the app was removed.
func (m *Manager) volumesOf(name string) map[string]app.VolumeStatus {
	all := map[string]app.VolumeStatus{}
	for _, v := range m.cfg.Scheduler.Volumes().List() {
		if v.App == name && v.Index == 0 && !v.Removing && v.State != app.VolumeSpare {
			all[v.Name] = v
		}
	}
	return all
}

func resourceOf(name string) operations.Resource { return operations.Resource("the database " + name) }

func (m *Manager) lock(ctx context.Context, name string) (unlock func(), err error) {
	return m.cfg.Operations.TryLock(ctx, resourceOf(name))
}

func errBusy(name string) error {
	return app.WithRemedies(app.Conflict("the database %s is being changed, and has to be ready first", name),
		app.NewRemedy("says when it is", "database", "show", name))
}
