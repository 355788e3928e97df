package cluster

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"lattice/internal/ratelimit"
)

// A delegate receives the callbacks of memberlist, mostly while memberlist holds its lock. A delegate only updates the
// member table.
type delegate struct {
	meta  *atomic.Pointer[[]byte]
	table *memberTable
	log   *slog.Logger
	muted atomic.Bool // see list.replaced
}

var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.PingDelegate     = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
)

// NodeMeta returns the encoded Meta of this node.
func (d *delegate) NodeMeta(int) []byte { return *d.meta.Load() }

// NotifyJoin records a node that is new or has returned.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	if d.muted.Load() {
		return
	}
	meta, err := decodeMeta(n.Meta)
	if err != nil { // maybe of a newer version; it still counts as a member
		d.log.Warn("invalid meta of a node", "host", n.Name, "err", err)
	}
	d.table.setJoined(Member{Name: n.Name, Address: n.Address(), Host: n.Addr.String(), Meta: meta})
}

// NotifyUpdate records the new meta of a node.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave records that a node left or died.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	if !d.muted.Load() {
		d.table.setGone(n.Name)
	}
}

// NotifyPingComplete records that a node answered a probe.
func (d *delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.table.setAlive(n.Name)
}

// NotifyConflict records that two addresses use the same name: either a node restarted elsewhere before the failure was
// detected, or there are two nodes with this name.
func (d *delegate) NotifyConflict(known, other *memberlist.Node) {
	d.table.addConflict(known.Name, other.Address())
}

// AckPayload is not used.
func (d *delegate) AckPayload() []byte { return nil }

// NotifyMsg is not used.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts is not used.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState is not used.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState is not used.
func (d *delegate) MergeRemoteState([]byte, bool) {}

// A logWriter passes memberlist's log to slog, one line a call. The log also reveals that a probe of a node failed,
// which memberlist reports in no other way.
type logWriter struct {
	log     *slog.Logger
	suspect func(name string)

	// Most warnings are about messages, of which a removed node, or anybody else, can send many. Warnings beyond the
	// limit are logged at the debug level. The key is whether a warning is about an unknown gossip key.
	warnings ratelimit.Limiter[bool]
}

func newLogWriter(log *slog.Logger, suspect func(name string)) *logWriter {
	return &logWriter{log, suspect, ratelimit.Limiter[bool]{Burst: 5, Every: time.Minute}}
}

func (w *logWriter) Write(p []byte) (int, error) {
	level := slog.LevelDebug
	text := strings.TrimSpace(string(p))
	if head, rest, ok := strings.Cut(text, "] "); ok && strings.HasPrefix(head, "[") {
		text = strings.TrimPrefix(rest, "memberlist: ")
		if (head == "[WARN" || head == "[ERR") && !strings.Contains(text, `unacceptable label ""`) { // that is a Presence knocking
			level = slog.LevelWarn
		}
	}
	if level == slog.LevelWarn && w.warnings.Take(strings.Contains(text, "could decrypt"), time.Now()) > 0 {
		level = slog.LevelDebug
	}
	if rest, ok := strings.CutPrefix(text, "Suspect "); ok {
		if name, ok := strings.CutSuffix(rest, " has failed, no acks received"); ok {
			w.suspect(name)
		}
	}

	w.log.Log(context.Background(), level, "gossip", "reason", text)
	return len(p), nil
}
