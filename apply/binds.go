package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
	"lattice/registry/archive"
)

// A DirectoryMode says whether services mount the files and directories beside their Compose file, or get copies.
type DirectoryMode string

// Directory modes.
const (
	AutoDirectories  DirectoryMode = "auto"  // keep the project's current choice; otherwise mount if a cell on this machine agrees
	MountDirectories DirectoryMode = "mount" // move the data from the copies to the directories, and mount the directories
	CopyDirectories  DirectoryMode = "copy"  // mount nothing; the mounted directories that services write to are turned into volumes

	VolumeDirectories DirectoryMode = "volume" // like auto, but turn the directories and host paths that services write to into volumes
)

// deferBinds replaces the copies of a spec's binds with empty copies, and returns the original app. Reading the files
// may be slow or impossible, and is unnecessary for binds that end up mounted.
func deferBinds(s *manifest.Spec) (app.App, error) {
	before := s.App
	nothing, err := archive.PackNothing()
	s.App.Volumes = slices.Clone(before.Volumes)
	s.App.ConfigFiles = slices.Clone(before.ConfigFiles)

	for _, b := range s.Binds {
		if i := volumeAt(s.App, b.Path); i >= 0 {
			s.App.Volumes[i].Folder = ""
			s.App.Volumes[i].Files = nothing.Digest
		} else if i := configFileAt(s.App, b.Path); i >= 0 {
			s.App.ConfigFiles[i].Source = ""
			s.App.ConfigFiles[i].Digest = nothing.Digest
		}
	}
	return before, err
}

func volumeAt(a app.App, at string) int {
	return slices.IndexFunc(a.Volumes, func(v app.Volume) bool { return v.Path == at })
}

func configFileAt(a app.App, at string) int {
	return slices.IndexFunc(a.ConfigFiles, func(f app.ConfigFile) bool { return f.Path == at })
}

// A binder decides for each bind of a project's services whether it is mounted or copied.
type binder struct {
	*Files
	state State
	cell  *localCell // nil: this machine has none, or the user may not mount anything

	clusterSettings app.VolumeSettings                // only set with cell
	choose          func(directoryTurn) (bool, error) // for VolumeDirectories; see turnChooser
	confirm         func(question string) bool        // nil: nobody can be asked

	// Set by place:
	declined    []string // the names of the directories that choose has left out
	live        map[string]app.App
	directories []*directory
	records     map[string][]app.DirectoryUse // by project
	digests     map[*directory]string         // of the files for their volumes
}

// A mounting is how a source of binds is mounted. The zero value means that it is copied.
type mounting struct {
	cell    string
	volumes map[bool]app.Volume // by ReadOnly, and without Path
	turned  bool                // the directory has been turned into a volume, and is neither mounted nor copied
}

// placeBinds confines the files of f, adapts them to forks, and completes the apps that have binds. Nothing outside f is changed.
func (e *Engine) placeBinds(ctx context.Context, f *Files, state State, preview bool) (err error) {
	if err := confine(f.source.reader, writtenDirectories(state)); err != nil {
		return err
	}

	if err := f.enterForks(ctx, state); err != nil {
		return err
	}

	chooser := turnChooser{e, preview, map[string]int64{}}
	b := binder{Files: f, state: state, choose: func(t directoryTurn) (bool, error) { return chooser.choose(ctx, t) }}
	if !preview && !e.Force {
		b.confirm = e.Ask
	}
	if f.source.Directories != "" && len(f.deferred) > 0 {
		if b.cell, err = e.findLocalCell(ctx); err != nil {
			return err
		}
	}
	if b.cell != nil {
		defer b.cell.conn.Close()
		if b.clusterSettings, err = e.Brain.ClusterVolumeSettings(ctx); err != nil {
			return fmt.Errorf("read the cluster's settings for volumes: %w", err)
		}
	}
	return b.place()
}

func (b *binder) place() (err error) {
	b.live = liveApps(b.state.Apps)
	b.digests = map[*directory]string{}
	b.findDirectories()
	b.recallConversions()
	b.findCopies()
	b.inspect()
	b.inspectForks()
	if err := b.checkKeepMounted(); err != nil {
		return err
	}
	if err := b.placeHostPaths(); err != nil || len(b.deferred) == 0 {
		return err
	}

	b.uploads.Warn = b.note
	for _, d := range b.directories {
		if d.mounting, err = b.decide(d); err != nil {
			return err
		}
		for _, v := range d.volumes {
			d.checkout = v.Grant.Dir
		}

		needsVolume := d.cell == "" && slices.ContainsFunc(d.uses, func(u bindUse) bool { return b.needsVolume(d, u) })
		if needsVolume && b.holder(d) == nil {
			if err := b.nameVolume(d); err != nil {
				return err
			}
		}
	}

	b.copyForFailover()
	b.remindOfUnconverted()
	for _, d := range b.directories {
		if d.cell == "" {
			if err := b.checkCopy(d); err != nil {
				return err
			}
			if err := b.copyDirectory(d); err != nil {
				return err
			}
		}
	}

	for i := range b.specs { // in the order of the file, because another order of mounts would be a change
		s := &b.specs[i]
		for _, bind := range s.Binds {
			for _, d := range b.directories {
				if d.cell != "" && slices.Contains(d.uses, bindUse{bind, &s.App}) {
					mountBind(&s.App, bind, d.mounting)
				}
			}
		}

		if err := confine(b.source.reader, directoriesWrittenBy(s.App)); err != nil { // it may have run before the brain kept records
			return err
		}
	}

	b.deferred = nil
	b.finishForks()
	b.pin()
	b.remindOfGuests()
	if err := b.checkMoves(); err != nil {
		return err
	}
	return b.validate()
}

// inspect gathers the facts about this machine that Plan needs.
func (b *binder) inspect() {
	b.local = localData{directories: b.directories, empty: map[string]bool{}}
	if b.cell == nil {
		return
	}

	b.local.cell = b.cell.ID
	for _, d := range b.directories {
		b.local.empty[withoutLinks(d.Source)] = isEmpty(d.Source)
		for _, r := range b.records[d.project] {
			if r.Cell == b.cell.ID {
				b.local.empty[r.HostPath()] = isEmpty(r.HostPath())
			}
		}
	}
}

// mountBind replaces the empty copy of a bind.
func mountBind(a *app.App, bind manifest.Bind, m mounting) {
	v := m.volumes[bind.ReadOnly]
	v.Path = bind.Path
	a.PlacementRules.Cell = m.cell
	a.ConfigFiles = slices.DeleteFunc(a.ConfigFiles, func(f app.ConfigFile) bool { return f.Path == bind.Path })
	a.Volumes = append(slices.DeleteFunc(a.Volumes, func(o app.Volume) bool { return o.Path == bind.Path }), v)
}

func (b *binder) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(b.bindNotes, text) {
		b.bindNotes = append(b.bindNotes, text)
	}
}

// remind is like note, for messages that are reported even if nothing changes.
func (b *binder) remind(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(b.reminders, text) {
		b.reminders = append(b.reminders, text)
	}
}

// decide returns how a directory is mounted. The parent directories have already been decided. A project never goes
// from copies to mounts or back unless the user says so. Whether the result keeps the data is left to
// Deployment.checkData.
func (b *binder) decide(d *directory) (mounting, error) {
	mode := b.source.Directories
	if len(d.uses) == 0 || !isBelow(d.Source, d.Dir) {
		return mounting{turned: isTurned(d.stored)}, nil
	}

	mounted := b.mountOf(d.project, d.Bind)
	last, wasMounted := b.lastMount(d)
	holder := b.holder(d)
	switch {
	case isTurned(d.stored) && mode != MountDirectories:
		return mounting{turned: true}, b.checkTurned(d, last, wasMounted)
	case isTurned(d.stored): // the volume is moved into the directory even if some service still mounts that
		mounted = mounting{}
		wasMounted = false
	case holder != nil && holder.turned && mode != MountDirectories:
		return mounting{}, nil
	case wasMounted && b.shouldTurn(d, last):
		if err := b.planTurn(d, last); err != nil || d.turned {
			return d.mounting, err
		}
	case mode == CopyDirectories || mode == "":
		return mounting{}, nil
	}

	isMounted := mounted.cell != "" || wasMounted
	wantsMount := mode == MountDirectories || (b.keepsMounted(d.name) && !d.hasData && holder == nil)
	if !isMounted && !wantsMount && b.staysCopy(d) {
		return mounting{}, nil
	}

	m, err := b.tryMount(d, mounted)
	if err == nil && m.cell != "" && !isMounted && holder != nil && holder.stored.ID != "" {
		err = b.planSwitch(d, holder, m)
	}
	return m, err
}

// lastMount returns where services have last written to d, if that was through a mount of d or of a directory around it.
func (b *binder) lastMount(d *directory) (app.DirectoryUse, bool) {
	for _, r := range slices.Backward(b.records[d.project]) {
		around := d.stored.ID == "" && app.IsWithin(d.name, r.Name)
		if r.IsMounted() && (r.Name == d.name || around) {
			return r, true
		}
	}
	return app.DirectoryUse{}, false
}

// staysCopy reports whether the cluster has a copy of all or part of d. If so, the user is told how to mount d instead.
func (b *binder) staysCopy(d *directory) bool {
	holder := b.holder(d)
	inVolume := (holder != nil && holder.stored.ID != "" && holder.cell == "") || slices.ContainsFunc(b.separateCopies(d), b.isStillCopied)
	inContainer := slices.ContainsFunc(d.uses, func(u bindUse) bool { return configFileAt(b.live[u.app.Name], u.Path) >= 0 })

	const mount = "'ltc compose up -d --directories mount'"
	switch {
	case !inVolume && !inContainer:
		return false
	case b.cell == nil:
	case inVolume:
		b.remind("%s stays a copy, with its data: %s moves that into it, and mounts it", d.Name(), mount)
	case d.isWritten():
		b.remind("%s stays a copy: save a service's changes with 'ltc compose cp SERVICE:PATH FILE', and then %s mounts it", d.Name(), mount)
	case slices.ContainsFunc(d.uses, b.mayFailOver):
		b.remindOfFollowing(d)
	default:
		b.remind("%s stays a copy: %s mounts it", d.Name(), mount)
	}
	return true
}

// isStillCopied reports whether the volume of d has its newest data.
func (b *binder) isStillCopied(d *directory) bool {
	_, mountedSince := b.lastMount(d)
	return !mountedSince
}

// tryMount returns how to mount d, or the zero value if d has to be copied. mounted is how apps mount d now.
func (b *binder) tryMount(d *directory, mounted mounting) (mounting, error) {
	if b.cell != nil {
		if err := b.checkLinks(d, mounted); err != nil {
			return mounting{}, err
		}
	}

	m, refusal, err := b.ask(d.project, d.uses, mounted)
	switch {
	case err != nil || refusal == "":
		return m, err
	case mounted.cell != "" && !slices.ContainsFunc(d.uses, func(u bindUse) bool { return !mounted.volumes[u.ReadOnly].IsGranted() }):
		b.remind("%s stays the one that is mounted on cell %s: %s", d.Name(), mounted.cell, refusal)
		return mounted, nil
	case b.source.Directories == MountDirectories && b.cell != nil && b.cell.admin && mounted.cell == "":
		return mounting{}, fail(BadInput, fmt.Errorf("can't mount %s on cell %s: %s", d.Name(), b.cell.ID, refusal))
	case mounted.cell != "" || b.source.Directories == MountDirectories:
		return mounting{}, &Failure{
			Kind: BadInput,
			Err:  fmt.Errorf("can't mount %s: %s", d.Name(), refusal),
			Hint: "run this as an admin on the cell's machine, or let the services have copies with 'ltc compose up -d --directories copy'",
		}
	case b.cell != nil:
		b.note("%s is copied instead of mounted: %s", d.Name(), refusal)
	}

	return mounting{}, nil
}

// isBelow reports whether a local path is dir or in it.
func isBelow(name, dir string) bool {
	rel, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(rel)
}

// withoutLinks resolves the links in as much of a path as exists.
func withoutLinks(name string) string {
	resolved, err := safefs.RealPath(name)
	if parent := filepath.Dir(name); err != nil && parent != name {
		return filepath.Join(withoutLinks(parent), filepath.Base(name))
	}
	return cmp.Or(resolved, name)
}

// mountOf returns how the project's apps mount the same path of their project directory now.
func (b *binder) mountOf(project string, bind manifest.Bind) (m mounting) {
	m.volumes = map[bool]app.Volume{}
	rel, err := filepath.Rel(withoutLinks(bind.Dir), withoutLinks(bind.Source))
	if err != nil || !filepath.IsLocal(rel) {
		rel = bind.Name()
	}

	for _, name := range slices.Sorted(maps.Keys(b.live)) {
		for _, v := range b.live[name].Volumes {
			if v.IsGranted() && app.ProjectOf(name) == project && v.Source == path.Join(v.Grant.Dir, filepath.ToSlash(rel)) {
				m.cell = b.live[name].PlacementRules.Cell
				m.volumes[v.ReadOnly] = v
			}
		}
	}
	return m
}

// checkLinks returns an error if a service may have put a link in the place of a bind, to get at something else.
func (b *binder) checkLinks(d *directory, mounted mounting) error {
	for _, u := range d.uses {
		if err := b.checkLink(d.project, u.Bind, mounted); err != nil {
			return err
		}
	}
	return nil
}

func (b *binder) checkLink(project string, bind manifest.Bind, mounted mounting) error {
	target := withoutLinks(bind.Source)
	suspect := mounted.cell != "" && !isBelow(target, withoutLinks(bind.Dir))
	for _, d := range b.directories {
		for _, outer := range d.uses {
			if d.project == project && !outer.ReadOnly && isBelow(bind.Source, outer.Source) {
				suspect = suspect || !isBelow(target, withoutLinks(outer.Source))
			}
		}
	}
	if !suspect {
		return nil
	}

	return &Failure{
		Kind: BadInput,
		Err:  fmt.Errorf("%s resolves to %q through a link that a service may have made", bind.Name(), target),
		Hint: "remove the link, or write its target into the Compose file if you made it",
	}
}

// ask returns the local cell's grants for binds with the same source, or the reason for a refusal.
func (b *binder) ask(project string, uses []bindUse, mounted mounting) (m mounting, refusal string, err error) {
	if b.cell == nil || (mounted.cell != "" && mounted.cell != b.cell.ID) {
		return m, "this command doesn't run on that cell's machine", nil
	}
	if !b.cell.admin {
		return m, "only admins can mount it", nil
	}

	m = mounting{cell: b.cell.ID, volumes: map[bool]app.Volume{}}
	for _, u := range uses {
		if refusal = b.obstacle(u.app.Name); refusal != "" && mounted.cell == "" {
			return m, refusal, nil
		}
		if m.volumes[u.ReadOnly], refusal, err = b.cell.grant(b.source.reader, project, u.Bind); refusal != "" || err != nil {
			return m, refusal, err
		}
	}
	return m, "", nil
}

// obstacle returns why an app can't stay on the local cell, or "".
func (b *binder) obstacle(name string) string {
	if b.cell.Draining {
		return "cell " + b.cell.ID + " is drained"
	}

	for _, a := range b.neighbours(name) {
		switch lack := a.PlacementRules.UnmetConstraint(b.cell.Cell); {
		case a.Global:
			return a.Name + " runs on all cells"
		case lack != "":
			return fmt.Sprintf("%s needs a cell with %s", a.Name, lack)
		}

		for _, v := range b.state.Volumes {
			used := v.App == a.Name || slices.ContainsFunc(a.Volumes, func(o app.Volume) bool { return o.Shared && v.Is(o.Key(a.Name, 0)) })
			if used && v.Cell != b.cell.ID && !v.Removing && v.State != app.VolumeSpare {
				return fmt.Sprintf("volume %s is on cell %s ('ltc volume move %[1]s --to %[3]s' moves it here)", v.VolumeKey, v.Cell, b.cell.ID)
			}
		}
	}

	return ""
}

// neighbours returns an app and all apps that must be on the same cell because of shared volumes or a shared network.
func (b *binder) neighbours(name string) (found []*app.App) {
	together := func(x, y *app.App) bool {
		return (x.NetworkOf != "" && app.JoinName(x.NetworkOf, app.ProjectOf(x.Name)) == y.Name) ||
			slices.ContainsFunc(x.Volumes, func(v app.Volume) bool {
				return v.Shared && slices.ContainsFunc(y.Volumes, func(o app.Volume) bool { return o.Key(y.Name, 0) == v.Key(x.Name, 0) })
			})
	}

	for n := -1; n < len(found); {
		n = len(found)
		for i := range b.specs {
			a := &b.specs[i].App
			near := func(o *app.App) bool { return together(a, o) || together(o, a) }
			if !slices.Contains(found, a) && (a.Name == name || slices.ContainsFunc(found, near)) {
				found = append(found, a)
			}
		}
	}

	return found
}

// pin keeps the neighbors of apps with mounts on the same cell. Otherwise a neighbor that started first would take the
// shared volumes elsewhere.
func (b *binder) pin() {
	names := map[string][]string{} // by cell
	for _, s := range b.specs {
		if !s.App.HasGrants() {
			continue
		}
		cell := s.App.PlacementRules.Cell
		names[cell] = append(names[cell], s.App.Origin.Service)
		for _, a := range b.neighbours(s.App.Name) {
			a.PlacementRules.Cell = cmp.Or(a.PlacementRules.Cell, cell)
		}
	}

	for _, cell := range slices.Sorted(maps.Keys(names)) {
		list := strings.Join(names[cell], ", ")
		if len(names[cell]) == 1 {
			b.note("%s mounts a part of the project's directory, so it stays on cell %s", list, cell)
		} else {
			b.note("%s mount parts of the project's directory, so they stay on cell %s", list, cell)
		}
	}
}

// checkDirectoryMode returns an error unless mode is one of the constants or empty.
func checkDirectoryMode(mode DirectoryMode) error {
	if !slices.Contains([]DirectoryMode{"", AutoDirectories, MountDirectories, CopyDirectories, VolumeDirectories}, mode) {
		return fail(BadInput, errors.New("invalid --directories or LATTICE_DIRECTORIES: use auto, mount, copy or volume"))
	}
	return nil
}
