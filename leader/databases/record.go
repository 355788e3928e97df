package databases

import (
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/apply/database"
)

// A record has what a managed database's data needs. It outlasts the service for as long as that data does.
type record struct {
	Template  string            `json:"template"`
	Variables map[string]string `json:"variables" secret:"value"`
	Versions  []version         `json:"versions"` // the current one, and then the others, the last used first

	// Bindings is keyed by the unique names of apps, which get the binding whenever they are created.
	Bindings map[string]binding `json:"bindings,omitempty"`

	LastRun app.DatabaseBackup `json:"last_run,omitzero"` // how its app ran before the last removal

	IsCopy bool `json:"is_copy,omitempty"` // its data was restored from another database

	Change *change `json:"change,omitempty"` // nil unless an upgrade or a rollback is unfinished
}

// A version is a volume with its pinned image, whose tag may have moved since.
type version struct {
	app.DatabaseVersion
	Digest    string   `json:"digest,omitempty"`
	Platforms []string `json:"platforms,omitempty"`
}

// A change has what Manager.settle needs. While there is one, Versions[0] decides what the app runs. Otherwise, the app does.
type change struct {
	From    string   `json:"from"`              // the volume that was in use before; empty while a new database is being filled
	Args    []string `json:"args,omitempty"`    // the app's usual arguments
	Scratch []string `json:"scratch,omitempty"` // volumes that only have copies of data, and are deleted in the end

	To      version `json:"to,omitzero"`        // the version that is being filled, if any
	StoreID string  `json:"store_id,omitempty"` // Config.StoreID when that began

	Usual *startup `json:"usual,omitempty"` // set for a restore to a point in time, during which the app runs no server

	Rollback string `json:"rollback,omitempty"` // the ID of a rollback that decides whether To is used; see record.decided
}

// A startup has the parts of an app that start, check and stop its server.
type startup struct {
	Command   []string   `json:"command,omitempty" secret:"command"`
	Check     app.Check  `json:"check"`
	Startup   *app.Check `json:"startup,omitempty"`
	Readiness *app.Check `json:"readiness,omitempty"`
	PostStart []app.Hook `json:"post_start,omitempty"`

	StopSignal string `json:"stop_signal,omitempty"`
}

func (s startup) applyTo(a *app.App) {
	a.Command = s.Command
	a.Check = s.Check
	a.Startup = s.Startup
	a.Readiness = s.Readiness
	a.PostStart = s.PostStart
	a.StopSignal = s.StopSignal
}

// newRewind returns the change in which the app a, which has used the volume from, gets the data of a point in time.
func newRewind(from string, a app.App) *change {
	usual := &startup{a.Command, a.Check, a.Startup, a.Readiness, a.PostStart, a.StopSignal}
	return &change{From: from, Args: a.Args, Usual: usual}
}

// filled returns c as it is once its new volume has the data.
func (c *change) filled() *change {
	scratch := slices.DeleteFunc(slices.Clone(c.Scratch), func(volume string) bool { return volume == c.To.Volume })
	return &change{From: c.From, Args: c.Args, Scratch: scratch, Usual: c.Usual}
}

// inStore returns r as it applies in a store. If the store was restored from a backup that was made during an upgrade,
// the upgrade may have succeeded later, and its volume may have the only copy of newer data.
func (r record) inStore(id string) record {
	if c := r.Change; c != nil && c.To.Volume != "" && c.StoreID != id {
		r = r.withCurrent(c.To).withCurrent(r.Versions[0])
		r.Change = c.filled()
	}
	return r
}

// withCurrent returns r with v as the current version.
func (r record) withCurrent(v version) record {
	others := slices.DeleteFunc(slices.Clone(r.Versions), func(o version) bool { return o.Volume == v.Volume })
	r.Versions = append([]version{v}, others...)
	return r
}

// following returns r with the version that the service's app runs, which minor updates change.
func (r record) following(t *database.Template, a app.App) record {
	i := slices.IndexFunc(r.Versions, func(v version) bool { return v.Volume == volumeAt(a, t.DataPath) })
	if i < 0 || r.Change != nil {
		return r
	}
	return r.withCurrent(pinned(r.Versions[i].DatabaseVersion, a))
}

// pinned returns v with the image of a.
func pinned(v app.DatabaseVersion, a app.App) version {
	v.Image = a.Image
	return version{v, a.Digest, a.ImagePlatforms}
}

// kept returns the earlier versions whose volumes still exist.
func (r record) kept(volumes map[string]app.VolumeStatus) []version {
	return slices.DeleteFunc(slices.Clone(r.Versions[1:]), func(v version) bool { return volumes[v.Volume].ID == "" })
}

// freeVolume returns a name that no volume has, and that no version had: its backups would be in another format.
func (r record) freeVolume(stem string, volumes map[string]app.VolumeStatus) string {
	name := stem
	for n := 2; volumes[name].ID != "" || slices.ContainsFunc(r.Versions, func(v version) bool { return v.Volume == name }); n++ {
		name = fmt.Sprint(stem, "-", n)
	}
	return name
}

// volumeAt returns the Source of the volume that a mounts at a path, or "".
func volumeAt(a app.App, path string) string {
	for _, v := range a.Volumes {
		if v.Path == path && v.BelongsToInstance() && v.Subpath == "" {
			return v.Source
		}
	}
	return ""
}

// serving returns a as it runs a version for its clients.
func serving(t *database.Template, a app.App, v version, c *change) app.App {
	a.Image = v.Image
	a.Digest = v.Digest
	a.ImagePlatforms = v.Platforms
	a.Args = c.Args
	if c.Usual != nil {
		c.Usual.applyTo(&a)
	}

	a.Volumes = slices.DeleteFunc(slices.Clone(a.Volumes), func(m app.Volume) bool { return m.Path == app.UpgradeDir })
	for i, m := range a.Volumes {
		if m.Path == t.DataPath {
			a.Volumes[i].Source = v.Volume
		}
	}

	a.VolumeSettings = maps.Clone(a.VolumeSettings)
	maps.DeleteFunc(a.VolumeSettings, func(name string, _ app.VolumeSettings) bool { return name != app.AllVolumes })
	return a
}

// transferring returns a as it runs a version during an upgrade: without clients, and with the volume for the dump.
func transferring(t *database.Template, a app.App, v version, c *change) app.App {
	a = serving(t, a, v, c)
	a.Args = slices.Concat(c.Args, t.LocalOnly)
	a.Volumes = append(a.Volumes, app.Volume{Source: c.Scratch[0], Path: app.UpgradeDir})
	return a
}

// recovering returns a as it runs while the volume of a version is filled for a point in time: without a server, and with the volume
// that it has used before.
func recovering(t *database.Template, a app.App, v version, c *change) app.App {
	a = serving(t, a, v, c)
	a.Args = nil
	idle := startup{
		Command:    []string{"sh", "-c", fmt.Sprintf("exec sleep %.0f", app.MaxTaskTimeout.Seconds())}, // it ignores a fork's arguments
		StopSignal: "SIGKILL",
		Check:      app.Check{Type: app.CheckNone},
		Readiness:  &app.Check{Type: app.CheckNone},
	}
	idle.applyTo(&a)
	if c.From != "" {
		a.Volumes = append(a.Volumes, app.Volume{Source: c.From, Path: app.UpgradeDir, ReadOnly: true})
	}
	return a.WithDefaults()
}
