package quorum

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/auth"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/keyfile"
	"lattice/store"
	"lattice/store/etcd"
)

// followInterval is the least time between two looks at the records of brains.
const followInterval = 200 * time.Millisecond

// A member is a member of etcd that has been started.
type member struct {
	*etcd.Member
	key    *keyfile.Key
	cancel context.CancelFunc
	ended  context.Context // done when its Run has returned, with that error as the cause
}

// startMember starts etcd. A member without data joins others, or begins a new group if others is empty.
func (q *Quorum) startMember(others []api.BrainEntry) (*member, error) {
	key, err := keyfile.Read(filepath.Join(q.cfg.Dir, store.KeyFile))
	if err != nil {
		return nil, fmt.Errorf("read the store's key, which is the same on all brains: %w", err)
	}

	peer, err := auth.NewPeer(key, q.cfg.Name)
	if err != nil {
		return nil, err
	}

	cfg := etcd.Config{
		Dir:     filepath.Join(q.cfg.Dir, EtcdDir),
		Name:    q.cfg.Name,
		Unpack:  q.cfg.Unpack,
		Log:     q.cfg.Log,
		Listen:  q.cfg.Peer,
		Address: func() string { return q.self("").Peer },
		New:     others == nil,
		TLS:     etcd.TLS{CA: peer.CA, Certificate: peer.Certificate, Key: []byte(peer.Key), ServerName: auth.PeerName},
	}

	for _, e := range others {
		if e.Name != q.cfg.Name {
			cfg.Join = append(cfg.Join, e.Peer)
		}
	}

	opened, err := etcd.Open(cfg)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended, end := context.WithCancelCause(context.Background())
	go func() { end(opened.Run(ctx)) }()
	return &member{opened, key, cancel, ended}, nil
}

// stop returns when the member has stopped. A leader hands over to another member first.
func (m *member) stop() {
	if m != nil {
		m.cancel()
		<-m.ended.Done()
	}
}

// campaign is Campaign, but also returns when the member has ended.
func (m *member) campaign(ctx context.Context) (store.Backend, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ended, cancel)()
	return m.Campaign(ctx)
}

// Run keeps this brain in the group until ctx is done, or the brain is removed: the error is then ErrRemoved. Run must
// outlive the last term.
func (q *Quorum) Run(ctx context.Context) error {
	defer func() {
		m, _ := q.current()
		m.stop()
	}()

	var watching sync.WaitGroup
	defer watching.Wait()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	watching.Go(func() { q.followRecords(ctx) })
	watching.Go(func() { q.askWhenInDoubt(ctx) })
	for {
		replaced := q.replaced.Changed()
		m, err := q.keepMember()
		if err != nil {
			return err
		}

		var changed <-chan struct{}
		if m != nil {
			_, changed = m.Status()
		}

		q.brainsChanged.Notify()
		select {
		case <-ctx.Done():
			return nil
		case err := <-q.failed:
			return err
		case <-replaced:
		case <-changed:
		}
	}
}

// fail ends Run.
func (q *Quorum) fail(err error) {
	select {
	case q.failed <- err:
	default: // it already has a reason
	}
}

// keepMember returns this brain's member in a group of brains, starting the member if necessary. The member may have
// been removed from etcd.
func (q *Quorum) keepMember() (*member, error) {
	q.switchMu.Lock()
	defer q.switchMu.Unlock()

	m, saved := q.current()
	if m == nil && saved.ID != "" {
		var err error
		if m, err = q.startMember(append([]api.BrainEntry{}, saved.Brains...)); err != nil {
			return nil, err
		}
		q.set(m, saved)
	}
	return m, nil
}

// removed reports whether the member has ended because the others have removed it from etcd.
func (m *member) removed() bool { return errors.Is(context.Cause(m.ended), etcd.ErrRemoved) }

// followRecords keeps MemberFile in step with this brain's own copy of the records, until ctx is done.
func (q *Quorum) followRecords(ctx context.Context) {
	for more := true; more; more = backoff.Sleep(ctx, followInterval) {
		replaced := q.replaced.Changed()
		var written, changed <-chan struct{}
		if m, saved := q.current(); m != nil {
			written = m.Written()
			_, changed = m.Status()
			records, err := q.readRecords(ctx, m)
			if err != nil {
				continue // Brains says why etcd doesn't run
			}
			if _, complete := records[saved.ID]; complete { // a new brain first goes through the past
				q.remember(m, records)
			}
		}

		select {
		case <-ctx.Done():
		case <-replaced:
		case <-written:
		case <-changed:
		}
	}
}

func (q *Quorum) readRecords(ctx context.Context, m *member) (map[string]record, error) {
	values, err := m.Load(ctx, kindBrains+"/")
	records := map[string]record{}
	for name, value := range values {
		var rec record
		if plain, err := m.key.Decrypt(value, name); err == nil && json.Unmarshal(plain, &rec) == nil {
			records[rec.ID] = rec
		}
	}
	return records, err
}

// remember saves where the brains are, for the next start. A brain that is being removed stays while still in etcd.
func (q *Quorum) remember(m *member, records map[string]record) {
	q.switchMu.Lock()
	defer q.switchMu.Unlock()

	now, saved := q.current()
	if now != m || saved.Removed {
		return
	}

	status, _ := m.Status()
	all := current(records)
	for _, e := range saved.Brains {
		if entryOf(all, e.Name).Name == "" && peerOf(status.Peers, e.Name).Name != "" {
			all = append(all, e)
		}
	}

	if self := peerOf(status.Peers, q.cfg.Name); usable(self) {
		_ = os.RemoveAll(filepath.Join(q.cfg.Dir, formerEtcdDir)) // tried again at the next change
	}
	if slices.Equal(all, saved.Brains) {
		return
	}

	saved.Brains = all
	q.set(m, saved)
	if err := saved.write(q.cfg.Dir); err != nil {
		q.cfg.Log.Warn("can't save the addresses of the brains", "err", err)
	}
}

// joinAgain replaces a member that etcd has removed with a member without data. This is how a brain loses its vote.
func (q *Quorum) joinAgain(m *member, others []api.BrainEntry) error {
	q.switchMu.Lock()
	defer q.switchMu.Unlock()

	now, saved := q.current()
	if now != m || saved.Removed {
		return nil
	}

	q.cfg.Log.Info("this brain has no vote while the number of brains is even, and copies the state again")
	saved.Brains = others
	dir := filepath.Join(q.cfg.Dir, EtcdDir)

	former := filepath.Join(q.cfg.Dir, formerEtcdDir)
	if err := errors.Join(saved.write(q.cfg.Dir), os.RemoveAll(former)); err != nil {
		return err
	}
	if err := errors.Join(os.Rename(dir, former), atomicfile.SyncDir(q.cfg.Dir)); err != nil {
		return err
	}

	q.set(nil, saved)
	return nil
}
