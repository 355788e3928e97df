package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/redact"
	"lattice/internal/changes"
)

const (
	liveInterval      = 200 * time.Millisecond // minimum time between updates, to limit the cost of many changes
	liveUsageInterval = 10 * time.Second       // between updates of resource usage
	liveBacklog       = 64                     // changes kept for slow readers
	trendPoints       = 30                     // per app, sent to new readers
	trendApps         = 500                    // with more apps, no trends are sent to new readers
	liveChunk         = 1000                   // instances per event, so that pages can render in between
)

// live streams the cluster's state as server-sent events: first completely,
// then only changes.
func (s *server) live(c *gin.Context) {
	feed, leave := s.liveFeeds.join(callerOf(c), askedProject(c), &s.cfg)
	defer leave()

	s.streamAs(c, "text/event-stream", writeLine, func(ctx context.Context, out *stream) error {
		var seq uint64
		for turn := readTurnOf(c); ; {
			if err := turn.take(ctx); err != nil {
				return err
			}

			events, next, changed := feed.eventsSince(seq, time.Now())
			seq = next
			for _, e := range events {
				if err := out.event(e); err != nil {
					return err
				}
			}

			turn.end()
			if err := waitForLiveChange(ctx, changed); err != nil {
				return err
			}
		}
	})
}

// waitForLiveChange returns when there may be changes.
func waitForLiveChange(ctx context.Context, changed <-chan struct{}) error {
	looked := time.Now()
	usage := time.NewTimer(liveUsageInterval)
	defer usage.Stop()

	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed:
	case <-usage.C:
	}

	rest := time.NewTimer(time.Until(looked.Add(liveInterval)))
	defer rest.Stop()

	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-rest.C:
		return nil
	}
}

// event sends data, which must be a single line, as a server-sent event.
func (s *stream) event(data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buf.WriteString("data: ")
	s.buf.Write(data)
	s.buf.WriteString("\n\n")
	return s.flush()
}

// liveFeeds has a feed for all readers who see and want the same projects.
type liveFeeds struct {
	mu    sync.Mutex // also guards liveFeed.readers
	byKey map[liveKey]*liveFeed
}

type liveKey struct {
	seen   string // the names of the projects that the readers are limited to; "": all
	wanted string // the project that they have asked for; "": all
}

// join returns the feed for a caller who wants one project, or with "" all. The last reader to leave releases the feed.
func (fs *liveFeeds) join(who app.Principal, project string, cfg *Config) (_ *liveFeed, leave func()) {
	fs.mu.Lock()
	defer fs.mu.Unlock()

	key := liveKey{strings.Join(who.Projects, " "), project}
	if fs.byKey == nil {
		fs.byKey = map[liveKey]*liveFeed{}
	}
	if fs.byKey[key] == nil {
		fs.byKey[key] = newLiveFeed(who, project, cfg)
	}

	f := fs.byKey[key]
	f.readers++
	return f, func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()

		f.readers--
		if f.readers == 0 {
			f.feed.Close()
			delete(fs.byKey, key)
		}
	}
}

// A liveFeed computes and encodes changes once for all its readers.
type liveFeed struct {
	cfg     *Config
	as      app.Principal // has the projects that the readers see
	project string        // that they want; "": all
	feed    *changes.Feed
	readers int

	mu          sync.Mutex      // guards all fields below
	changed     <-chan struct{} // closed when something changed since the last refresh
	refreshedAt time.Time
	usageReadAt time.Time // last refresh of resource usage

	apps  map[string]liveApp
	cells map[string]api.CellStatus
	usage map[string][3]float64

	seq     uint64   // of the newest change
	backlog [][]byte // encoded changes, oldest first
}

type liveApp struct {
	api.LiveApp
	instances map[string]api.LiveInstance // by ID
}

func newLiveFeed(who app.Principal, project string, cfg *Config) *liveFeed {
	return &liveFeed{
		cfg:     cfg,
		as:      app.Principal{Role: app.RoleViewer, Projects: who.Projects, Forks: who.Forks},
		project: project,
		feed:    cfg.Apps.Subscribe(changes.Key{Kind: changes.App}, changes.Key{Kind: changes.Cell}),
		apps:    map[string]liveApp{},
		cells:   map[string]api.CellStatus{},
	}
}

// showsAll reports whether the feed has the apps of all projects.
func (f *liveFeed) showsAll() bool { return f.project == "" && f.as.HasAllProjects() }

// shows reports whether the readers see and want an app.
func (f *liveFeed) shows(name string) bool {
	return (f.project == "" || app.ProjectOf(name) == f.project) && f.as.Sees(name)
}

// eventsSince returns the events after seq, the latest seq, and a channel that
// is closed at the next change. It returns the complete state if seq is 0 or
// too old.
func (f *liveFeed) eventsSince(seq uint64, now time.Time) ([][]byte, uint64, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refresh(now)
	behind := f.seq - seq
	if seq == 0 || behind > uint64(len(f.backlog)) {
		return f.snapshot(), f.seq, f.changed
	}
	return slices.Clone(f.backlog[len(f.backlog)-int(behind):]), f.seq, f.changed
}

// refresh records what changed since the last call.
func (f *liveFeed) refresh(now time.Time) {
	first := f.changed == nil
	if !first && now.Sub(f.refreshedAt) < liveInterval/2 {
		return
	}

	names, changed := f.feed.Next()
	f.changed = changed
	f.refreshedAt = now
	var change api.LiveState
	var gone api.LiveRemoved
	f.refreshApps(names[changes.App], &change, &gone)
	f.refreshCells(names[changes.Cell], &change, &gone)
	if gone.HasAny() {
		change.Removed = &gone
	}

	if now.Sub(f.usageReadAt) >= liveUsageInterval {
		f.usageReadAt = now
		usage := f.latestUsage()
		change.Usage = changedUsage(f.usage, usage)
		f.usage = usage
		change.Points = f.points()
	}

	if first {
		f.seq++ // all readers get a snapshot
		return
	}
	f.push(change)
}

// refreshApps updates the apps with these names, and adds the differences to
// change and gone.
func (f *liveFeed) refreshApps(names []string, change *api.LiveState, gone *api.LiveRemoved) {
	if !f.showsAll() {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !f.shows(name) })
	}
	statuses, missing := f.cfg.Apps.StatusesOf(names)
	for _, st := range statuses {
		old, a := f.apps[st.App.Name], newLiveApp(st)
		if !reflect.DeepEqual(old.LiveApp, a.LiveApp) {
			change.Apps = append(change.Apps, a.LiveApp)
		}

		for id, in := range a.instances {
			if old.instances[id] != in {
				change.Instances = append(change.Instances, in)
			}
		}

		for id := range old.instances {
			if _, ok := a.instances[id]; !ok {
				gone.Instances = append(gone.Instances, id)
			}
		}
		f.apps[a.Name] = a
	}

	for _, name := range missing {
		if old, ok := f.apps[name]; ok {
			gone.Apps = append(gone.Apps, name)
			gone.Instances = slices.AppendSeq(gone.Instances, maps.Keys(old.instances))
			delete(f.apps, name)
		}
	}
}

// refreshCells is refreshApps for cells.
func (f *liveFeed) refreshCells(ids []string, change *api.LiveState, gone *api.LiveRemoved) {
	if len(ids) == 0 {
		return
	}

	cells := map[string]api.CellStatus{}
	for _, c := range cellStatuses(f.cfg.Cells) {
		cells[c.ID] = c
	}

	for _, id := range ids {
		old, known := f.cells[id]
		c, ok := cells[id]
		switch {
		case ok && !reflect.DeepEqual(old, c):
			change.Cells = append(change.Cells, c)
			f.cells[id] = c
		case !ok && known:
			gone.Cells = append(gone.Cells, id)
			delete(f.cells, id)
		}
	}
}

func (f *liveFeed) points() *api.LatestMetrics {
	if f.cfg.MetricsHistory == nil {
		return nil
	}
	p := f.cfg.MetricsHistory.Latest()
	p.Apps = visibleMetrics(f, p.Apps)
	return &p
}

// visibleMetrics returns the metrics of the apps that the feed shows.
func visibleMetrics[T any](f *liveFeed, byApp map[string]T) map[string]T {
	if f.showsAll() {
		return byApp
	}
	byApp = maps.Clone(byApp)
	maps.DeleteFunc(byApp, func(name string, _ T) bool { return !f.shows(name) })
	return byApp
}

// push adds a change unless it is empty.
func (f *liveFeed) push(s api.LiveState) {
	if reflect.ValueOf(s).IsZero() {
		return
	}
	f.seq++
	f.backlog = append(f.backlog, encodeLine(s))
	if len(f.backlog) > liveBacklog {
		f.backlog = slices.Delete(f.backlog, 0, len(f.backlog)-liveBacklog)
	}
}

// snapshot returns the complete state in several events.
func (f *liveFeed) snapshot() [][]byte {
	first := api.LiveState{Reset: true, Points: f.points()}
	if f.cfg.MetricsHistory != nil && len(f.apps) <= trendApps {
		first.Trends = visibleMetrics(f, f.cfg.MetricsHistory.Trends(trendPoints))
	}

	var instances []api.LiveInstance
	for _, name := range slices.Sorted(maps.Keys(f.apps)) {
		first.Apps = append(first.Apps, f.apps[name].LiveApp)
		instances = slices.AppendSeq(instances, maps.Values(f.apps[name].instances))
	}

	for _, id := range slices.Sorted(maps.Keys(f.cells)) {
		first.Cells = append(first.Cells, f.cells[id])
	}

	slices.SortFunc(instances, func(a, b api.LiveInstance) int { return strings.Compare(a.ID, b.ID) })
	events := [][]byte{encodeLine(first)}
	for part := range slices.Chunk(instances, liveChunk) {
		s := api.LiveState{Instances: part, Usage: map[string][3]float64{}}
		for _, in := range part {
			if u, ok := f.usage[in.ID]; ok {
				s.Usage[in.ID] = u
			}
		}
		events = append(events, encodeLine(s))
	}
	return append(events, encodeLine(api.LiveState{Complete: true}))
}

// newLiveApp separates an app from its instances.
func newLiveApp(st app.Status) liveApp {
	names := slices.Sorted(maps.Keys(st.App.Env))
	st.App.Env = nil
	st.App.Declared = nil
	a := liveApp{
		api.LiveApp{App: redact.ForViewer(st.App), Env: names, URLs: nonNil(st.URLs), Maintenance: st.App.Maintenance()},
		make(map[string]api.LiveInstance, len(st.Instances)),
	}
	for _, in := range st.Instances {
		v := liveInstance(in)
		a.instances[v.ID] = v
	}
	return a
}

func liveInstance(in app.Instance) api.LiveInstance {
	v := api.LiveInstance{
		ID:       in.ID,
		App:      in.App,
		Index:    in.Index,
		Revision: in.Revision,
		GUID:     in.GUID,
		Cell:     in.Cell,
		State:    in.State,
		Since:    millis(in.Since),
		Unready:  in.Unready,
		Draining: in.Draining,
		Stopping: in.Stopping,
		Paused:   in.Frozen(),
		Health:   in.Health,
		Crashes:  in.Crashes,
		Reason:   in.Reason,
		Cause:    in.Cause,
		RetryAt:  millis(in.RetryAt),
		MemoryMB: in.MemoryMB,
		DiskMB:   in.DiskMB,
	}

	v.ID = cmp.Or(v.ID, in.Name())
	if in.PausedFor != "" {
		v.Resumes = in.PausedBriefly()
		v.Reason = in.ReasonText(time.Time{})
	}
	if in.Asleep() {
		v.Sleeping = in.Sleep.Depth()
		v.Since = millis(in.Sleep.Since)
	} else if in.Sleep != nil {
		v.WokenBy = in.Sleep.WokenBy
	}
	if in.Pull != nil {
		v.Pull = *in.Pull
	}
	return v
}

func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// latestUsage returns the resource usage by instance ID.
func (f *liveFeed) latestUsage() map[string][3]float64 {
	all := map[string][3]float64{}
	for _, st := range f.cfg.Apps.ProjectStatuses(f.project) {
		if !f.shows(st.App.Name) {
			continue
		}
		for _, in := range st.Instances {
			if in.MemoryBytes != 0 || in.CPUPercent != 0 || in.DiskBytes != 0 {
				all[cmp.Or(in.ID, in.Name())] = [3]float64{float64(in.MemoryBytes), roundCents(in.CPUPercent), float64(in.DiskBytes)}
			}
		}
	}

	return all
}

// changedUsage returns the values that changed visibly, by more than 2 %.
func changedUsage(was, now map[string][3]float64) map[string][3]float64 {
	far := map[string][3]float64{}
	for id, v := range now {
		old, ok := was[id]
		for i := range v {
			if d := v[i] - old[i]; !ok || max(d, -d) > 0.02*max(v[i], 1) {
				far[id] = v
				break
			}
		}
	}

	if len(far) == 0 {
		return nil
	}
	return far
}

// encodeLine returns v as JSON on a single line.
func encodeLine(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(err) // our own types can always be encoded
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
