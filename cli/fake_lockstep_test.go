package cli

import (
	"github.com/rogpeppe/go-internal/testscript"

	"lattice/internal/changes"
)

// A lockstep makes the fake brain wait after each step until a watching command has been sent the result. Without it, a command
// on a busy machine can miss a brief state. It is guarded by fakeBrain.mu.
type lockstep struct {
	watched bool          // a command has begun to watch
	read    chan struct{} // closed at the watcher's next read; nil: no step waits
}

// setLockstep is the script command "lockstep", which "! lockstep" undoes.
func setLockstep(ts *testscript.TestScript, off bool, _ []string) {
	b := ts.Value("brain").(*fakeBrain)
	b.mu.Lock()
	defer b.mu.Unlock()

	b.lockstep = nil
	if !off {
		b.lockstep = &lockstep{}
	}
}

func (b *fakeBrain) Subscribe(keys ...changes.Key) *changes.Feed {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.lockstep != nil {
		b.lockstep.watched = true
	}
	return b.Feeds.Subscribe(keys...)
}

// noteRead records that an app's status was read. l may be nil.
func (l *lockstep) noteRead() {
	if l != nil && l.watched && l.read != nil {
		close(l.read)
		l.read = nil
	}
}

// awaitWatcher returns when a watcher has read the current state, or the brain stops.
func (b *fakeBrain) awaitWatcher(l *lockstep) {
	read := make(chan struct{})
	b.mu.Lock()
	l.read = read
	b.notifyChanged()
	b.mu.Unlock()

	select {
	case <-read:
	case <-b.stop:
	}
}
