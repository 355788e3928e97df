package schedulertest

import (
	"reflect"
	"testing"

	"lattice/app"
	"lattice/internal/changes"
	"lattice/scheduler"
)

// A mirror is a copy of the scheduler's state that reads only what a feed says has changed.
type mirror struct {
	s         *scheduler.Scheduler
	feed      *changes.Feed
	apps      map[string]app.Status
	cells     map[string]mirroredCell
	tasks     map[string]app.Task
	schedules map[string]app.Schedule
}

type mirroredCell struct {
	app.Cell
	app.InstanceCount
}

// checkFeed keeps a mirror of s during the test, and compares the two at the end. Call checkFeed before starting
// anything that changes s, so that the comparison runs last.
func checkFeed(t *testing.T, s *scheduler.Scheduler) {
	m := mirror{
		s:         s,
		apps:      map[string]app.Status{},
		cells:     map[string]mirroredCell{},
		tasks:     map[string]app.Task{},
		schedules: map[string]app.Schedule{},
		feed: s.Subscribe(changes.Key{Kind: changes.App}, changes.Key{Kind: changes.Usage},
			changes.Key{Kind: changes.Cell}, changes.Key{Kind: changes.Task}, changes.Key{Kind: changes.Schedule}),
	}
	for _, task := range s.Tasks() {
		m.tasks[task.Name] = task
	}

	for _, sch := range s.Schedules() {
		m.schedules[sch.Name] = sch
	}

	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			changed := m.update()
			select {
			case <-changed:
			case <-stop:
				return
			}
		}
	}()
	t.Cleanup(func() {
		close(stop)
		<-done
		m.update()
		m.feed.Close()
		m.compare(t)
	})
}

func (m *mirror) update() (changed <-chan struct{}) {
	names, changed := m.feed.Next()
	found, missing := m.s.StatusesOf(append(names[changes.App], names[changes.Usage]...))
	for _, st := range found {
		m.apps[st.App.Name] = st
	}

	for _, name := range missing {
		delete(m.apps, name)
	}

	copyNamed(m.cells, m.allCells(), names[changes.Cell])
	copyNamed(m.tasks, m.allTasks(), names[changes.Task])
	copyNamed(m.schedules, m.allSchedules(), names[changes.Schedule])
	return changed
}

func copyNamed[T any](to, from map[string]T, names []string) {
	for _, name := range names {
		if v, ok := from[name]; ok {
			to[name] = v
		} else {
			delete(to, name)
		}
	}
}

func (m *mirror) allCells() map[string]mirroredCell {
	all := map[string]mirroredCell{}
	counts := m.s.InstanceCounts()
	for _, c := range m.s.Cells() {
		all[c.ID] = mirroredCell{c, counts[c.ID]}
	}
	return all
}

func (m *mirror) allTasks() map[string]app.Task {
	all := map[string]app.Task{}
	for _, t := range m.s.Tasks() {
		all[t.Name] = t
	}
	return all
}

func (m *mirror) allSchedules() map[string]app.Schedule {
	all := map[string]app.Schedule{}
	for _, sch := range m.s.Schedules() {
		all[sch.Name] = sch
	}
	return all
}

func (m *mirror) compare(t *testing.T) {
	apps := map[string]app.Status{}
	for _, st := range m.s.Statuses() {
		apps[st.App.Name] = st
	}
	compareMaps(t, "app", m.apps, apps)
	compareMaps(t, "cell", m.cells, m.allCells())
	compareMaps(t, "task", m.tasks, m.allTasks())
	compareMaps(t, "schedule", m.schedules, m.allSchedules())
}

func compareMaps[T any](t *testing.T, kind string, got, want map[string]T) {
	t.Helper()
	for name, v := range want {
		if !reflect.DeepEqual(got[name], v) {
			t.Errorf("the feed missed a change of the %s %s: got %+v, want %+v", kind, name, got[name], v)
		}
	}

	for name := range got {
		if _, ok := want[name]; !ok {
			t.Errorf("the feed missed that the %s %s was removed", kind, name)
		}
	}
}
