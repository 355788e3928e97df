package servertest

import (
	"slices"
	"sync"

	"lattice/internal/changes"
)

// Feeds implements the Subscribe method of server.Apps. Every change is reported to all feeds as a change to the app
// web and the cell c1. The zero value is ready to use.
type Feeds struct {
	publisher changes.Publisher
	mu        sync.Mutex
	feeds     []*changes.Feed
}

// Subscribe implements server.Apps.
func (f *Feeds) Subscribe(keys ...changes.Key) *changes.Feed {
	f.mu.Lock()
	defer f.mu.Unlock()
	feed := f.publisher.Subscribe(keys...)
	f.feeds = append(f.feeds, feed)
	addChanges(feed)
	return feed
}

// NotifyFeeds adds changes to all feeds.
func (f *Feeds) NotifyFeeds() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, feed := range f.feeds {
		addChanges(feed)
	}
}

func addChanges(f *changes.Feed) {
	f.Add(changes.App, slices.Values([]string{"web"}))
	f.Add(changes.Cell, slices.Values([]string{"c1"}))
}
