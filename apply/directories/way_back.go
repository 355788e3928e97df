package directories

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/internal/safefs"
)

// A blockedMount is a directory or file that the user wants mounted, although its data is in a volume. Lattice moves no data in that
// direction. It says how to export the files instead.
type blockedMount struct {
	name   string // as in app.Conversion
	volume app.VolumeStatus
	path   string // of the directory or file on its machine
	cell   string // that has path; empty: this machine

	file    string // if the volume holds a single file: its path in the volume
	missing bool   // nothing is at path
	byHand  bool   // the export can't simply take the place of path, because one of them has more than the other stands for
}

// blockMount records that d can't be mounted, because its data is in the volume of holder.
func (b *binder) blockMount(d, holder *directory) {
	sharesVolume := slices.ContainsFunc(b.directories, func(o *directory) bool { return o != holder && o.stored.ID == holder.stored.ID })
	isNested := slices.ContainsFunc(b.directories, func(o *directory) bool { return o.stored.ID != "" && o.contains(holder) })
	m := blockedMount{
		name:    holder.name,
		volume:  holder.stored,
		path:    localpath.WithoutLinks(holder.Source),
		missing: localpath.IsMissing(holder.Source),
		byHand:  holder != d || holder.name == "." || sharesVolume || isNested,
	}
	if holder.file {
		m.file = holder.placeOf(holder)
	}
	b.block(m)
}

// blockHostMount records that a host path can't be mounted, because its data is in a volume.
func (b *binder) blockHostMount(c app.Conversion) {
	m := blockedMount{name: c.Name, volume: apply.FindVolume(b.state.Volumes, c.Volume), path: c.Name}
	if isHere := b.cell != nil && b.cell.ID == c.Cell; !isHere {
		m.cell = c.Cell
	}
	b.block(m)
}

// block adds m, unless its volume is known already.
func (b *binder) block(m blockedMount) {
	if !slices.ContainsFunc(b.blocked, func(o blockedMount) bool { return o.volume.ID == m.volume.ID }) {
		b.blocked = append(b.blocked, m)
	}
}

// checkBlocked returns a Failure with the way back to the mounts that are blocked, if there are any.
func (b *binder) checkBlocked() error {
	if len(b.blocked) == 0 {
		return nil
	}

	var places, users, volumes, copies []string
	for _, m := range b.blocked {
		places = append(places, fmt.Sprintf("the data of %s is in the volume %s", m.name, m.volume.VolumeKey))
		users = append(users, m.volume.Apps...)
		volumes = append(volumes, m.volume.VolumeKey.String())
		copies = append(copies, m.exportCommands()...)
	}

	var steps []string
	if users = slices.DeleteFunc(apply.SortedSet(users), func(name string) bool { return b.live[name].Name == "" }); len(users) > 0 {
		steps = append(steps, "ltc stop "+strings.Join(users, " "))
	}
	steps = append(append(steps, copies...), "ltc volume remove "+strings.Join(volumes, " "))

	return &apply.Failure{
		Kind:    apply.BadInput,
		Err:     fmt.Errorf("nothing was changed, because %s, and Lattice moves no data into directories", strings.Join(places, ", ")),
		Details: steps,
		Hint: "to export the files and mount them, follow the steps above one by one, and then run this command again; " +
			"only root can keep the files' owners, and the last command also deletes the snapshots",
	}
}

// exportCommands returns the shell commands that put the files of the volume at m.path, and keep what is there now.
func (m blockedMount) exportCommands() (commands []string) {
	place := apply.ShellWord(m.path)
	if m.cell != "" { // a mv on this machine would leave the services with the outdated files over there
		exported := apply.ShellWord(unusedPath(path.Base(m.path) + ".exported"))
		return []string{
			fmt.Sprintf("ltc volume export %s %s", m.volume.VolumeKey, exported),
			fmt.Sprintf("# copy what is in %s to the machine of cell %s, in place of %s", exported, m.cell, place),
		}
	}

	exported := unusedPath(m.path + ".exported")
	commands = []string{fmt.Sprintf("ltc volume export %s %s", m.volume.VolumeKey, apply.ShellWord(exported))}
	if m.byHand {
		return append(commands, fmt.Sprintf("# copy what the services have written from %s into %s", apply.ShellWord(exported), place))
	}

	if !m.missing {
		commands = append(commands, fmt.Sprintf("mv %s %s", place, apply.ShellWord(unusedPath(m.path+".old"))))
	}
	return append(commands, fmt.Sprintf("mv %s %s", apply.ShellWord(path.Join(exported, m.file)), place))
}

// unusedPath returns name, with a number at its end if that is taken on this machine.
func unusedPath(name string) string {
	unused := name
	for n := 2; ; n++ {
		if _, err := safefs.InspectLink(unused); err != nil {
			return unused
		}
		unused = fmt.Sprintf("%s%d", name, n)
	}
}
