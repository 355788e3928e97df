// Package directories decides whether services mount the directories beside their Compose file or get copies, and converts mounted
// directories to volumes. Start at [Place], which looks at the user's machine. [Convert] carries out the conversions.
package directories

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// A Layout says where the services get the data of their directories from, and which data has to move first. The zero value is for
// services without directories.
type Layout struct {
	Notes     []string // on what is mounted or copied
	Reminders []string // notes that say why edits here have no effect, so they are always reported

	Conversions []Conversion // that the deploy has to make first

	local localData
}

// A binder decides for each bind of a project's services whether it is mounted or copied.
type binder struct {
	*source.Files
	layout Layout // the result

	state apply.State
	cell  *localCell // nil: this machine has none, or the user may not mount anything

	clusterSettings app.VolumeSettings             // only set with cell
	choose          func(Conversion) (bool, error) // for source.VolumeDirectories; see conversionChooser

	// Set by place:
	blocked     []blockedMount
	declined    []string // the names of the directories that choose has left out
	live        map[string]app.App
	directories []*directory
	records     map[string][]app.DirectoryUse // by project
	digests     map[*directory]string         // of the files for their volumes
}

// A mounting is how a source of binds is mounted. The zero value means that it is copied.
type mounting struct {
	cell      string
	volumes   map[bool]app.Volume // by ReadOnly, and without Path
	converted bool                // the directory has been turned into a volume, and is neither mounted nor copied
}

// Place confines the files of f, adapts them to forks, and completes the apps that have binds. Nothing outside f is changed.
func Place(ctx context.Context, e *apply.Env, f *source.Files, state apply.State, preview bool) (_ Layout, err error) {
	if err := source.Confine(f.Reader(), source.DirectoriesWrittenIn(state)); err != nil {
		return Layout{}, err
	}
	f.Uploads.Choice = source.GitChoiceOf(e, f.Reader())
	if err := f.EnterForks(ctx, state); err != nil {
		return Layout{}, err
	}

	chooser := conversionChooser{e, preview, map[string]int64{}}
	b := binder{Files: f, state: state, choose: func(c Conversion) (bool, error) { return chooser.choose(ctx, c) }}
	if mode := f.Source.Directories; mode == source.MountDirectories || (mode != "" && len(f.Deferred) > 0) {
		if b.cell, err = findLocalCell(ctx, e); err != nil {
			return Layout{}, err
		}
	}
	if b.cell != nil {
		defer b.cell.conn.Close()
		if b.clusterSettings, err = e.Brain.ClusterVolumeSettings(ctx); err != nil {
			return Layout{}, fmt.Errorf("read the cluster's settings for volumes: %w", err)
		}
	}

	err = b.place()
	return b.layout, err
}

func (b *binder) place() (err error) {
	b.live = apply.LiveApps(b.state.Apps)
	b.digests = map[*directory]string{}
	b.findDirectories()
	b.recallConversions()
	b.findCopies()
	b.inspect()
	b.inspectForks()
	if err := b.checkKeepMounted(); err != nil {
		return err
	}
	if err := b.placeHostPaths(); err != nil {
		return err
	}
	if len(b.Deferred) == 0 {
		return b.checkBlocked()
	}

	b.Uploads.Warn = b.note
	if err := b.askGit(); err != nil {
		return err
	}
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
	if err := b.checkBlocked(); err != nil {
		return err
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

	for i := range b.Specs { // in the order of the file, because another order of mounts would be a change
		s := &b.Specs[i]
		for _, bind := range s.Binds {
			for _, d := range b.directories {
				if d.cell != "" && slices.Contains(d.uses, bindUse{bind, &s.App}) {
					mountBind(&s.App, bind, d.mounting)
				}
			}
		}

		if err := source.Confine(b.Reader(), source.DirectoriesWrittenBy(s.App)); err != nil { // it may have run before the brain kept records
			return err
		}
	}

	b.Deferred = nil
	b.finishForks()
	b.pin()
	b.remindOfGuests()
	return b.Validate()
}

// inspect gathers the facts about this machine that Plan needs.
func (b *binder) inspect() {
	b.layout.local = localData{directories: b.directories, empty: map[string]bool{}}
	if b.cell == nil {
		return
	}

	b.layout.local.cell = b.cell.ID
	for _, d := range b.directories {
		b.layout.local.empty[localpath.WithoutLinks(d.Source)] = isEmpty(d.Source)
		for _, r := range b.records[d.project] {
			if r.Cell == b.cell.ID {
				b.layout.local.empty[r.HostPath()] = isEmpty(r.HostPath())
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
	if text := fmt.Sprintf(format, args...); !slices.Contains(b.layout.Notes, text) {
		b.layout.Notes = append(b.layout.Notes, text)
	}
}

// remind is like note, for messages that are reported even if nothing changes.
func (b *binder) remind(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(b.layout.Reminders, text) {
		b.layout.Reminders = append(b.layout.Reminders, text)
	}
}

// decide returns how a directory is mounted. The parent directories have already been decided. A project never goes
// from copies to mounts or back unless the user says so. Whether the result keeps the data is left to
// plan.Deployment.checkData.
func (b *binder) decide(d *directory) (mounting, error) {
	mode := b.Source.Directories
	if len(d.uses) == 0 || !localpath.IsBelow(d.Source, d.Dir) {
		return mounting{converted: IsConverted(d.stored)}, nil
	}

	mounted := b.mountOf(d.project, d.Bind)
	last, wasMounted := b.lastMount(d)
	holder := b.holder(d)
	switch {
	case IsConverted(d.stored) && mode != source.MountDirectories:
		return mounting{converted: true}, b.checkConverted(d, last, wasMounted)
	case IsConverted(d.stored): // the volume is in the way even if some service still mounts the directory
		mounted = mounting{}
		wasMounted = false
	case holder != nil && holder.converted && mode != source.MountDirectories:
		return mounting{}, nil
	case wasMounted && b.shouldConvert(d, last):
		if err := b.planConversion(d, last); err != nil || d.converted {
			return d.mounting, err
		}
	case mode == source.CopyDirectories || mode == "":
		return mounting{}, nil
	}

	isMounted := mounted.cell != "" || wasMounted
	wantsMount := mode == source.MountDirectories || (b.keepsMounted(d.name) && !d.hasData && holder == nil)
	if !isMounted && !wantsMount && b.staysCopy(d) {
		return mounting{}, nil
	}

	m, err := b.tryMount(d, mounted)
	if err == nil && m.cell != "" && !isMounted && holder != nil && holder.stored.ID != "" {
		b.blockMount(d, holder)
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
	inContainer := slices.ContainsFunc(d.uses, func(u bindUse) bool { return apply.ConfigFileAt(b.live[u.app.Name], u.Path) >= 0 })

	const mount = "'ltc compose up -d --directories mount'"
	switch {
	case !inVolume && !inContainer:
		return false
	case b.cell == nil:
	case inVolume:
		b.remind("%s stays a copy, with its data: %s says how to export that and mount it", d.Name(), mount)
	case d.isWritten():
		b.remind("%s stays a copy: %s says how to save a service's changes and mount it", d.Name(), mount)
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
	case b.Source.Directories == source.MountDirectories && b.cell != nil && b.cell.admin && mounted.cell == "":
		return mounting{}, apply.Fail(apply.BadInput, fmt.Errorf("can't mount %s on cell %s: %s", d.Name(), b.cell.ID, refusal))
	case mounted.cell != "" || b.Source.Directories == source.MountDirectories:
		return mounting{}, &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("can't mount %s: %s", d.Name(), refusal),
			Hint: "run this as an admin on the cell's machine, or let the services have copies with 'ltc compose up -d --directories copy'",
		}
	case b.cell != nil:
		b.note("%s is copied instead of mounted: %s", d.Name(), refusal)
	}

	return mounting{}, nil
}

// mountOf returns how the project's apps mount the same path of their project directory now.
func (b *binder) mountOf(project string, bind manifest.Bind) (m mounting) {
	m.volumes = map[bool]app.Volume{}
	rel, err := filepath.Rel(localpath.WithoutLinks(bind.Dir), localpath.WithoutLinks(bind.Source))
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
	target := localpath.WithoutLinks(bind.Source)
	suspect := mounted.cell != "" && !localpath.IsBelow(target, localpath.WithoutLinks(bind.Dir))
	for _, d := range b.directories {
		for _, outer := range d.uses {
			if d.project == project && !outer.ReadOnly && localpath.IsBelow(bind.Source, outer.Source) {
				suspect = suspect || !localpath.IsBelow(target, localpath.WithoutLinks(outer.Source))
			}
		}
	}
	if !suspect {
		return nil
	}

	return &apply.Failure{
		Kind: apply.BadInput,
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
		if m.volumes[u.ReadOnly], refusal, err = b.cell.grant(b.Reader(), project, u.Bind); refusal != "" || err != nil {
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
		for i := range b.Specs {
			a := &b.Specs[i].App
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
	for _, s := range b.Specs {
		if !s.App.HasGrants() {
			continue
		}
		cell := s.App.PlacementRules.Cell
		names[cell] = append(names[cell], s.App.Origin.Service)
		for _, a := range b.neighbours(s.App.Name) {
			a.PlacementRules.Cell = cmp.Or(a.PlacementRules.Cell, cell)
		}
	}

	if b.cell != nil && b.cell.isOnly { // there is nowhere else to go
		return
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

// remindOfGuests names the apps that aren't in the files, but will reach a directory that the files mount. An editor
// may have put such an app into a service's network while nothing was mounted.
func (b *binder) remindOfGuests() {
	var mounts app.Mounts
	for i := range b.Specs {
		mounts.Specs = append(mounts.Specs, &b.Specs[i].App)
	}

	for _, st := range b.state.Apps {
		guest := st.App
		inFiles := slices.ContainsFunc(mounts.Specs, func(a *app.App) bool { return a.Name == guest.Name })
		if inFiles || guest.NetworkOf == "" || guest.HasGrants() {
			continue
		}
		if reached := mounts.Reach(&guest); reached != "" {
			b.remind("%s isn't in the files, but reaches %s: remove it unless you trust it", guest.Name, reached)
		}
	}
}
