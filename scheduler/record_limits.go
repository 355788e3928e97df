package scheduler

import (
	"encoding/json"
	"strconv"
	"strings"

	"lattice/app"
)

// What each app.LimitGroup can keep in the brain's memory and store, with or without a quota.
const (
	maxProjectBytes = 128 << 20 // in revisions, tasks, schedules, secrets and log drains
	minRecordBytes  = 4 << 10   // the minimum size charged for a record, to cover overhead

	maxTasks     = 10_000 // including completed tasks
	maxSchedules = 1000

	maxInstances = 10_000 // that apps ask for, unless the cells can run more; each app counts as at least one
)

// checkInstanceLimit returns an app.ErrInvalid if c gives a project far more instances than can run. Each instance
// would take memory, and time in every plan, while waiting for room. The caller holds s.mu.
func (s *Scheduler) checkInstanceLimit(c app.StoreChange) error {
	count := func(a app.App) int {
		if a.Stopped && !a.Compose {
			return 1
		}
		return max(a.Instances, 1)
	}

	for _, a := range c.PutApps {
		more := count(a)
		if before, exists := s.apps[a.Name]; exists {
			more -= count(before)
		}

		project := s.limitGroup(app.ProjectOf(a.Name))
		if more <= 0 {
			continue
		}

		total, capacity := more, 0
		for name, other := range s.apps {
			if s.limitGroup(app.ProjectOf(name)) == project {
				total += count(other)
			}
		}

		for _, cell := range s.knownCells {
			capacity += cell.Capacity.Containers
		}
		if limit := max(maxInstances, capacity); total > limit {
			return app.Invalid("the apps of project %s would have %d instances, and the limit for each project is %d: "+
				"scale down or remove some", project, total, limit)
		}
	}

	return nil
}

// limitGroup returns a project's app.LimitGroup. The caller holds s.mu.
func (s *Scheduler) limitGroup(project string) string {
	if f := s.projects[project].Fork; f != nil {
		return app.LimitGroup(project, f.Parent)
	}
	return project
}

// A recordKey identifies a record. name is the unique name of the record's owner.
type recordKey struct{ kind, name, version string }

// A recordGroup is the records of a kind in a project. An empty kind stands for the bytes of all kinds.
type recordGroup struct{ project, kind string }

// A recordCounter counts the records of each project.
type recordCounter struct {
	sizes  map[recordKey]int // in bytes
	totals map[recordGroup]int
}

func newRecordCounter() recordCounter {
	return recordCounter{map[recordKey]int{}, map[recordGroup]int{}}
}

// check returns an app.ErrInvalid if c takes a project beyond one of the limits. limitGroup returns a project's app.LimitGroup.
func (r recordCounter) check(c app.StoreChange, limitGroup func(project string) string) error {
	limits := map[string]int{"tasks": maxTasks, "schedules": maxSchedules, "log drains": app.MaxLogDrains}
	for g, more := range r.growth(recordSizes(c)) {
		group, before := limitGroup(g.project), r.totals[g]
		if group != g.project {
			before = r.total(g.kind, func(project string) bool { return limitGroup(project) == group })
		}

		switch after := before + more; {
		case more <= 0:
		case g.kind == "" && after > maxProjectBytes:
			return app.Invalid("the apps, tasks, schedules and secrets of project %s take %d MiB on the brain, "+
				"which is the limit for each project: remove some", group, maxProjectBytes>>20)
		case limits[g.kind] > 0 && after > limits[g.kind]:
			return app.Invalid("project %s has %d %s, which is the limit for each project: remove some", group, before, g.kind)
		}
	}

	return nil
}

// total returns the sum for a kind of record in the selected projects.
func (r recordCounter) total(kind string, selected func(project string) bool) (sum int) {
	for g, n := range r.totals {
		if g.kind == kind && selected(g.project) {
			sum += n
		}
	}
	return sum
}

// apply counts a change that has been written.
func (r recordCounter) apply(c app.StoreChange) {
	sizes := recordSizes(c)
	for g, more := range r.growth(sizes) {
		r.totals[g] += more
		if r.totals[g] == 0 {
			delete(r.totals, g)
		}
	}

	for key, size := range sizes {
		r.sizes[key] = size
		if size == 0 {
			delete(r.sizes, key)
		}
	}
}

// growth returns what new sizes of records would add to the totals.
func (r recordCounter) growth(sizes map[recordKey]int) map[recordGroup]int {
	more := map[recordGroup]int{}
	for key, size := range sizes {
		project := app.ProjectOf(key.name)
		more[recordGroup{project, ""}] += size - r.sizes[key]
		more[recordGroup{project, key.kind}] += min(size, 1) - min(r.sizes[key], 1)
	}
	return more
}

// recordSizes returns the sizes of the records that c changes, in bytes; 0 for deleted records. The revisions of a
// deleted app must be in c.DeleteRevisions.
func recordSizes(c app.StoreChange) map[recordKey]int {
	sizes := map[recordKey]int{}
	put := func(key recordKey, record any) {
		encoded, _ := json.Marshal(record) // the store encodes it, too, and reports errors
		sizes[key] = max(len(encoded), minRecordBytes)
	}

	revision := func(name string, number uint64) recordKey {
		return recordKey{"revisions", name, strconv.FormatUint(number, 10)}
	}
	hostPath := func(h app.HostPath) recordKey {
		return recordKey{"host paths", app.JoinName("", h.Project), h.Key()}
	}
	for kind, names := range map[string][]string{"tasks": c.DeleteTasks, "schedules": c.DeleteSchedules, "log drains": c.DeleteLogDrains} {
		for _, name := range names {
			sizes[recordKey{kind, name, ""}] = 0
		}
	}

	for _, k := range c.DeleteRevisions {
		sizes[revision(k.App, k.Number)] = 0
	}
	for _, key := range c.DeleteSecrets {
		name, version, _ := strings.Cut(key, "/")
		sizes[recordKey{"secrets", name, version}] = 0
	}

	for _, h := range c.DeleteHostPaths {
		sizes[hostPath(h)] = 0
	}
	for _, h := range c.PutHostPaths {
		put(hostPath(h), h)
	}

	for _, name := range c.DeleteApps {
		sizes[recordKey{"sources", name, ""}] = 0
	}
	for _, a := range c.PutApps {
		if a.Declared != nil {
			put(recordKey{"sources", a.Name, ""}, a.Declared)
		}
	}

	for _, r := range c.PutRevisions {
		put(revision(r.App.Name, r.App.Revision), r)
	}
	for _, t := range c.PutTasks {
		put(recordKey{"tasks", t.Name, ""}, t)
	}

	for _, sch := range c.PutSchedules {
		put(recordKey{"schedules", sch.Name, ""}, sch)
	}
	for _, v := range c.PutSecrets {
		put(recordKey{"secrets", v.Name, v.Version}, v)
	}

	for _, d := range c.PutLogDrains {
		put(recordKey{"log drains", d.Name, ""}, d)
	}
	return sizes
}
