package app

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"lattice/app/human"
)

// A HostPath records that a project has data at a path on a cell's machine. The record is stored with the first
// placement that can write there, and outlasts the app, so that the next version finds the data even after a rename.
type HostPath struct {
	Project string `json:"project"` // whose apps or tasks have written there
	Path    string `json:"path"`    // clean and absolute
	Cell    string `json:"cell"`

	// Shared means that the cell has declared the path shared, so every cell that does the same has the data, too.
	Shared bool `json:"shared,omitempty"`

	Writers []HostPathWriter `json:"writers,omitempty"` // without tasks and one-off containers
}

// A HostPathWriter is an instance that has written to a HostPath.
type HostPathWriter struct {
	App   string `json:"app"`
	Index int    `json:"index"`
}

// Key identifies h in the store. The key consists of the project, a slash, and a hash of the cell and path.
func (h HostPath) Key() string {
	sum := sha256.Sum256([]byte(h.Cell + "\x00" + h.Path))
	return fmt.Sprintf("%s/%x", h.Project, sum[:16])
}

// IsOn reports whether a cell has the data.
func (h HostPath) IsOn(c Cell) bool {
	return c.ID == h.Cell || (h.Shared && c.HostResources.IsShared(h.Path))
}

// ForgetCommand returns the command that deletes the record, without the program's name, for a POSIX shell.
func (h HostPath) ForgetCommand() string {
	return human.Command([]string{"volume", "forget", h.Path, "--cell", h.Cell, "--project", h.Project})
}

// BoundPaths returns the host paths that tie each instance of a to the cell where the instance first ran. The
// directories of a Compose project are excluded, because PlacementRules.Cell names their cell. A global app has data on
// every cell, and so has no bound paths.
func (a *App) BoundPaths() []string {
	if a.Global || !a.UsesHost() {
		return nil
	}

	var paths []string
	for _, d := range a.WrittenData(0) {
		if d.Kind == DataHostPath && !d.Mount.IsGranted() {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// HostPaths are the records of a single project. Values are shared between goroutines, and must be replaced rather than
// modified.
type HostPaths []HostPath

// With returns the records with h added or replaced, sorted by path and cell.
func (all HostPaths) With(h HostPath) HostPaths {
	i, found := slices.BinarySearchFunc(all, h, func(a, b HostPath) int {
		if a.Path != b.Path {
			return strings.Compare(a.Path, b.Path)
		}
		return strings.Compare(a.Cell, b.Cell)
	})

	all = slices.Clone(all)
	if found {
		all[i] = h
		return all
	}
	return slices.Insert(all, i, h)
}

// Record returns the new or changed records that have to be stored when an instance of a is placed on a cell.
func (all HostPaths) Record(a *App, index int, cell Cell, isTask bool) []HostPath {
	var changed []HostPath
	writer := HostPathWriter{a.Name, index}
	for _, path := range a.BoundPaths() {
		h := HostPath{Project: ProjectOf(a.Name), Path: path, Cell: cell.ID, Shared: cell.HostResources.IsShared(path)}
		i := slices.IndexFunc(all, func(o HostPath) bool { return o.Path == path && o.Cell == cell.ID })
		if i >= 0 {
			h = all[i]
		}

		isNewWriter := !isTask && !a.Origin.OneOff && !slices.Contains(h.Writers, writer)
		if isNewWriter {
			h.Writers = append(slices.Clip(h.Writers), writer)
		}
		if i < 0 || isNewWriter {
			changed = append(changed, h)
		}
	}

	return changed
}

// A DataAffinity lists the locations of an instance's data, with an entry for each host path that has been written to.
// A cell must match a record in every entry. An empty affinity allows any cell.
type DataAffinity []HostPaths

// Missing returns data that a cell lacks. lacks is false if the instance can run there.
func (affinity DataAffinity) Missing(c Cell) (missing HostPath, lacks bool) {
	for _, places := range affinity {
		if !slices.ContainsFunc(places, func(h HostPath) bool { return h.IsOn(c) }) {
			return places[0], true
		}
	}
	return HostPath{}, false
}

// Affinity returns the locations of the data for an instance of a. Data that the instance itself has written always
// counts. Otherwise the instance follows the project's other instances, as a renamed service or an additional replica
// must, unless the placement rules ask for another machine and the other instances keep running.
//
// cell looks a cell up by ID, and returns the zero value for an unknown cell. runs reports whether an app exists and
// isn't stopped.
func (all HostPaths) Affinity(a *App, index int, cell func(id string) Cell, runs func(name string) bool) DataAffinity {
	if len(all) == 0 {
		return nil
	}

	var affinity DataAffinity
	for _, path := range a.BoundPaths() {
		var best HostPaths
		bestScore := 1
		for _, h := range all {
			if !PathsOverlap(h.Path, path) {
				continue
			}

			switch score := h.score(a, index, path, cell(h.Cell), runs); {
			case score > bestScore:
				best = HostPaths{h}
				bestScore = score
			case score == bestScore:
				best = append(best, h)
			}
		}

		if len(best) > 0 {
			affinity = append(affinity, best)
		}
	}

	return affinity
}

// score rates how likely h is to be the data that an instance expects at a path. 0 rules h out, and closer matches
// score higher.
func (h HostPath) score(a *App, index int, path string, c Cell, runs func(name string) bool) int {
	const (
		overlaps     = 1
		sameIndex    = 2
		samePath     = 4
		sameInstance = 8
	)

	isOwn := slices.Contains(h.Writers, HostPathWriter{a.Name, index})
	hasIndex := slices.ContainsFunc(h.Writers, func(w HostPathWriter) bool { return w.Index == index })
	avoided := slices.ContainsFunc(h.Writers, func(w HostPathWriter) bool { return slices.Contains(a.PlacementRules.Avoid, w.App) })
	taken := a.OnlyOnePerCell() && !hasIndex && index > 0
	ruledOut := c.State == CellAlive && !a.PlacementRules.Matches(c) // the labels of a cell that is gone are unknown
	inherited := hasIndex && h.Path == path && !slices.ContainsFunc(h.Writers, func(w HostPathWriter) bool {
		return runs(w.App) || slices.Contains(a.DataPeers, w.App)
	})
	if !isOwn && !h.Shared && (avoided || taken || (ruledOut && !inherited)) {
		return 0
	}

	score := overlaps
	if hasIndex {
		score += sameIndex
	}
	if h.Path == path {
		score += samePath
	}
	if isOwn {
		score += sameInstance
	}
	return score
}

// MountedBy returns the records of the paths that a mounts, including read-only mounts.
func (all HostPaths) MountedBy(a *App) HostPaths {
	if len(all) == 0 || !a.UsesHost() {
		return nil
	}

	var found HostPaths
	mounted := a.Data(0)
	for _, h := range all {
		if slices.ContainsFunc(mounted, Data{Kind: DataHostPath, Path: h.Path}.Overlaps) {
			found = append(found, h)
		}
	}
	return found
}
