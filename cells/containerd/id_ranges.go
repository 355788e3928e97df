package containerd

import (
	"errors"
	"hash/fnv"
	"lattice/cells"
	"strings"
	"sync"
)

// Host user IDs for containers: a part of the ID space that neither useradd,
// /etc/subuid nor systemd uses, divided into ranges of the usual size.
const (
	firstID   = cells.FirstContainerID
	rangeSize = cells.IDRangeSize
	maxRanges = (0x7ffe0000 - firstID) / rangeSize
)

var (
	errNoRange    = errors.New("no user IDs are left: there are too many apps on this cell")
	errGUIDExists = errors.New("a container with this GUID already exists")
)

// idRanges assigns each app a separate range of host user IDs for as long as the app has containers. All containers of
// an app share the range.
type idRanges struct {
	mu         sync.Mutex // guards the fields below
	next       uint32     // where to start looking for a free range
	apps       map[string]*idRange
	used       map[uint32]bool   // by first ID
	containers map[string]string // GUID to app
}

type idRange struct {
	base       uint32
	containers int
}

// newIDRanges derives the first range from id, so that two installations on the
// same host rarely use the same ranges.
func newIDRanges(id string) *idRanges {
	h := fnv.New32a()
	h.Write([]byte(id))
	return &idRanges{
		next:       h.Sum32() % maxRanges,
		apps:       map[string]*idRange{},
		used:       map[uint32]bool{},
		containers: map[string]string{},
	}
}

// allocate adds a container and returns the first host ID of its app's range.
func (r *idRanges) allocate(app, guid string) (uint32, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if _, ok := r.containers[guid]; ok {
		return 0, errGUIDExists
	}
	if a := r.apps[app]; a != nil {
		r.addContainer(app, guid, a.base)
		return a.base, nil
	}
	if len(r.used) == maxRanges {
		return 0, errNoRange
	}

	for r.used[firstID+r.next*rangeSize] {
		r.next = (r.next + 1) % maxRanges
	}

	base := firstID + r.next*rangeSize
	r.next = (r.next + 1) % maxRanges // don't reuse a range right after it became free
	r.addContainer(app, guid, base)
	return base, nil
}

// allocateAt is allocate with a fixed base outside of the managed ranges.
func (r *idRanges) allocateAt(app, guid string, base uint32) (uint32, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.containers[guid]; ok {
		return 0, errGUIDExists
	}
	r.addContainer(app, guid, base)
	return base, nil
}

// restore adds a container that an earlier process started, with its base.
func (r *idRanges) restore(app, guid string, base uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addContainer(app, guid, base)
}

func (r *idRanges) addContainer(app, guid string, base uint32) {
	a := r.apps[app]
	if a == nil {
		a = &idRange{base: base}
		r.apps[app] = a
		r.used[base] = true
	}
	a.containers++
	r.containers[guid] = app
}

// release removes a container, and frees the app's range after the last container. If no containers are left but kept
// files, release calls empty while no other container can be added.
func (r *idRanges) release(guid string, empty func()) {
	r.mu.Lock()
	defer r.mu.Unlock()

	app, ok := r.containers[guid]
	if ok {
		delete(r.containers, guid)
		a := r.apps[app]
		a.containers--
		if a.containers == 0 {
			delete(r.apps, app)
			delete(r.used, a.base)
		}
	}

	for other := range r.containers {
		if !strings.HasPrefix(other, keptPrefix) {
			return
		}
	}
	empty()
}
