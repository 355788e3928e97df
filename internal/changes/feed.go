// Package changes tells subscribers which apps, cells and tasks have changed.
package changes

import (
	"iter"
	"sync"
)

// A Kind of change.
type Kind int

// The kinds of change. Key.Name identifies the app, cell, task or schedule that changed.
const (
	Routes       Kind = iota // the routing data of an app and its instances; also counts as App
	App                      // an app or its instances, except for their resource usage
	Usage                    // the resource usage of an app's instances
	Cell                     // a cell, or the cell's reservations or instances
	DesiredState             // a cell's desired state
	Task
	Schedule
	Peer // how a cell is reached in the private network
)

// A Key identifies the subject of a change. In a subscription, an empty Name stands for all names.
type Key struct {
	Kind Kind
	Name string
}

// A Publisher distributes changes to feeds, and never waits for subscribers. The zero value is ready to use.
type Publisher struct {
	mu    sync.Mutex
	feeds map[Key]map[*Feed]bool // by subscription
}

// Subscribe returns a feed of the changes that match keys. The caller must close the feed.
func (p *Publisher) Subscribe(keys ...Key) *Feed {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.feeds == nil {
		p.feeds = map[Key]map[*Feed]bool{}
	}
	f := &Feed{p: p, keys: keys, pending: map[Key]bool{}, changed: make(chan struct{})}
	for _, k := range keys {
		if p.feeds[k] == nil {
			p.feeds[k] = map[*Feed]bool{}
		}
		p.feeds[k][f] = true
	}
	return f
}

// Publish adds a change to all subscribed feeds. An empty name is ignored.
func (p *Publisher) Publish(kind Kind, name string) {
	if name == "" {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	k := Key{kind, name}
	for f := range p.feeds[k] {
		f.add(k)
	}

	for f := range p.feeds[Key{Kind: kind}] {
		f.add(k)
	}
}

// A Feed collects changes for a subscriber. Several changes of the same thing are merged, so that a slow subscriber
// misses only intermediate states.
type Feed struct {
	p    *Publisher
	keys []Key

	// Guarded by p.mu:

	pending map[Key]bool
	changed chan struct{} // closed if there are pending changes
}

// add adds a change. The caller holds p.mu.
func (f *Feed) add(k Key) {
	if len(f.pending) == 0 {
		close(f.changed)
	}
	f.pending[k] = true
}

// Add adds changes to this feed only.
func (f *Feed) Add(kind Kind, names iter.Seq[string]) {
	f.p.mu.Lock()
	defer f.p.mu.Unlock()
	for name := range names {
		f.add(Key{kind, name})
	}
}

// Next returns the names of everything that has changed since the last call, and a channel that is closed at the next
// change. Read the new state after calling Next.
func (f *Feed) Next() (names map[Kind][]string, changed <-chan struct{}) {
	f.p.mu.Lock()
	defer f.p.mu.Unlock()

	if len(f.pending) == 0 {
		return nil, f.changed
	}

	names = map[Kind][]string{}
	for k := range f.pending {
		names[k.Kind] = append(names[k.Kind], k.Name)
	}

	f.pending = map[Key]bool{}
	f.changed = make(chan struct{})
	return names, f.changed
}

// Changed is like Next, for callers that don't need the names.
func (f *Feed) Changed() <-chan struct{} {
	_, changed := f.Next()
	return changed
}

// Close ends the subscription.
func (f *Feed) Close() {
	f.p.mu.Lock()
	defer f.p.mu.Unlock()
	for _, k := range f.keys {
		delete(f.p.feeds[k], f)
		if len(f.p.feeds[k]) == 0 {
			delete(f.p.feeds, k)
		}
	}
}
