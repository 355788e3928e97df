package quorum

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"lattice/api"
	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/store"
)

// moveToEtcd makes a single brain the first of several. The term goes on, and writes wait only while the state is copied.
func (r *Roster) moveToEtcd(ctx context.Context) (err error) {
	q := r.q
	q.switchMu.Lock()
	defer q.switchMu.Unlock()

	self := q.self(app.NewGUID())
	if err := CheckPort(q.cfg.Peer); err != nil {
		return fmt.Errorf("on the brain %s: %w", self.Name, err)
	}

	err = r.records.Change(func(changes map[string]*record) error {
		for id, rec := range r.records.All() {
			changes[id] = &record{rec.BrainEntry, true}
		}
		changes[self.ID] = &record{BrainEntry: self}
		return nil
	})

	if err = errors.Join(err, removeUnusedStore(q.cfg.Dir)); err != nil {
		return err
	}

	m, err := q.startMember(nil)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	saved := memberFile{ID: self.ID, Name: self.Name, Brains: []api.BrainEntry{self}}
	if err := r.moveToMember(ctx, m, saved); err != nil {
		m.stop()
		return fmt.Errorf("move the store of the brain %s to etcd: %w", self.Name, errors.Join(err, r.cleanUpAfterFailure(false)))
	}

	q.set(m, saved)
	r.finishMove("the store is now in etcd, for several brains")
	return nil
}

// moveToMember moves the store to m, once that leads.
func (r *Roster) moveToMember(ctx context.Context, m *member, saved memberFile) error {
	backend, err := m.campaign(ctx)
	if err != nil {
		if status, _ := m.Status(); status.Problem != "" { // such as a full disk
			return errors.New(status.Problem)
		}
		return err
	}
	return r.store.Move(backend, func() error { return r.q.commitMove(true, saved.write(r.q.cfg.Dir)) })
}

// moveToFile makes the last of several brains a single one. The term goes on.
func (r *Roster) moveToFile() error {
	q := r.q
	q.switchMu.Lock()
	defer q.switchMu.Unlock()

	if err := removeUnusedStore(q.cfg.Dir); err != nil {
		return err
	}

	file, err := store.OpenFile(filepath.Join(q.cfg.Dir, StoreFile))
	if err != nil {
		return errors.Join(err, r.cleanUpAfterFailure(true))
	}
	if err := r.store.Move(file, func() error { return q.commitMove(false, removeMemberFile(q.cfg.Dir)) }); err != nil {
		return errors.Join(err, r.cleanUpAfterFailure(true))
	}

	m, _ := q.current()
	q.set(nil, memberFile{})
	m.stop()
	r.finishMove("this is now the only brain, and its store is a file again")
	return nil
}

func removeMemberFile(dir string) error {
	return errors.Join(os.Remove(filepath.Join(dir, MemberFile)), atomicfile.SyncDir(dir))
}

// commitMove returns err, which is from writing or deleting MemberFile. If that has failed halfway, nobody knows which
// copy of the state counts after a power cut, so neither may be changed.
func (q *Quorum) commitMove(toSeveral bool, err error) error {
	if err != nil && Several(q.cfg.Dir) == toSeveral {
		err = fmt.Errorf("%w: %w", store.ErrMoveUncertain, err)
		q.fail(err)
	}
	return err
}

// cleanUpAfterFailure deletes the incomplete copy, if the move has certainly not happened.
func (r *Roster) cleanUpAfterFailure(wasSeveral bool) error {
	if Several(r.q.cfg.Dir) != wasSeveral {
		return nil
	}
	return removeUnusedStore(r.q.cfg.Dir)
}

func (r *Roster) finishMove(message string) {
	r.q.cfg.Log.Info(message)
	if err := removeUnusedStore(r.q.cfg.Dir); err != nil {
		r.q.cfg.Log.Warn("can't delete the former copy of the store, will retry at the next start", "err", err)
	}
}

// CheckPort returns an error if etcd couldn't listen on the address.
func CheckPort(peer string) error {
	ln, err := net.Listen("tcp", peer)
	if err != nil {
		return app.Invalid("can't listen for other brains: %v; choose another port with --peer", err)
	}
	return ln.Close()
}
