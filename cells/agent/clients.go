package agent

import (
	"context"
	"maps"
	"slices"
	"sync"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// A clientLog has the evidence for app.Instance.NoClients. It's only in memory, because nothing watches the containers
// while Lattice is down. Without evidence, the user decides about the data. The zero value is ready to use.
type clientLog struct {
	mu      sync.Mutex
	volumes map[string]*unservedVolume // by ID
	watches map[string]clientWatch     // by the container's GUID
}

// An unservedVolume is a volume whose app has had no client since the snapshot before an unattended update.
type unservedVolume struct {
	app, snapshot string
	containers    int // that are still being watched
	hadClients    bool
}

type clientWatch struct {
	volumes []*unservedVolume
	end     func() (hadClients bool)
}

// beginClientLog is called when the snapshot of as.Update has just been taken of the volumes with these IDs.
func (a *Agent) beginClientLog(as wire.Assignment, ids []string) {
	if !as.Update.Unattended || a.cfg.Traffic == nil {
		return
	}

	log := &a.clients
	log.mu.Lock()
	defer log.mu.Unlock()

	if log.volumes == nil {
		log.volumes = map[string]*unservedVolume{}
		log.watches = map[string]clientWatch{}
	}
	maps.DeleteFunc(log.volumes, func(id string, v *unservedVolume) bool { return v.hadClients || !a.hasSnapshot(id, v.snapshot) })
	for _, id := range ids {
		log.volumes[id] = &unservedVolume{app: as.App.Name, snapshot: as.Update.Name}
	}
}

// watchClients watches a container that is about to start, if it has a volume in the log. The caller must call endClientWatch.
func (a *Agent) watchClients(as wire.Assignment, l cells.Attachment) {
	a.endClientWatch(l.NetworkOf, true) // a container that joins another's network can reach it unseen

	log := &a.clients
	log.mu.Lock()
	defer log.mu.Unlock()

	var w clientWatch
	for _, assigned := range as.Volumes {
		switch v := log.volumes[assigned.ID]; {
		case v == nil, v.app != as.App.Name, v.hadClients: // the brain knows whether other apps write to it
		case !l.HasNetwork():
			v.hadClients = true
		default:
			v.containers++
			w.volumes = append(w.volumes, v)
		}
	}

	if len(w.volumes) > 0 {
		w.end = a.cfg.Traffic.WatchClients(l)
		log.watches[l.GUID] = w
	}
}

// endClientWatch records what the watch of a container has seen, if there is one. A container that still runs may get clients later.
func (a *Agent) endClientWatch(guid string, stillRuns bool) {
	log := &a.clients
	log.mu.Lock()
	defer log.mu.Unlock()

	w, exists := log.watches[guid]
	if !exists {
		return
	}

	delete(log.watches, guid)
	hadClients := w.end() || stillRuns
	for _, v := range w.volumes {
		v.containers--
		v.hadClients = v.hadClients || hadClients
	}
}

// hadNoClients reports whether the log vouches for all volumes of an instance that have the snapshot of as.Update.
func (a *Agent) hadNoClients(as wire.Assignment) bool {
	log := &a.clients
	log.mu.Lock()
	defer log.mu.Unlock()

	return !slices.ContainsFunc(as.Volumes, func(assigned app.AssignedVolume) bool {
		v := log.volumes[assigned.ID]
		isUnserved := v != nil && v.snapshot == as.Update.Name && v.containers == 0 && !v.hadClients
		return !isUnserved && a.hasSnapshot(assigned.ID, as.Update.Name)
	})
}

// watchUntilServing ends the container's client watch once its start is over, so that its traffic costs nothing extra.
func (in *instance) watchUntilServing(ctx context.Context, s *lifecycle.State) error {
	if _, err := in.await(ctx, func(s *lifecycle.State) bool { return s.Status().MayServe() }); err == nil {
		in.agent.endClientWatch(s.GUID, true)
	}
	return ctx.Err()
}
