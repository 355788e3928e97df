package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/etcd"
)

// CheckNoLeader returns an error if the brain in dir belongs to a group of brains that has a leader. For the message,
// what names the action that would split the group, and advice gives the alternative.
func CheckNoLeader(ctx context.Context, dir, what, advice string) error {
	saved, err := readMemberFile(dir)
	if err != nil || saved.ID == "" {
		return err
	}

	key, err := keyfile.Read(filepath.Join(dir, store.KeyFile))
	if err != nil {
		return err
	}

	working, err := workingBrains(ctx, key, saved.Brains)
	if len(working) > 0 {
		return app.Invalid("the cluster has a leader, %s, and %s would split it in two: %s", working[0].Name, what, advice)
	}
	return err
}

// PrepareRestore prepares the store of a backup to replace the brain in dir, if any, and all other brains of that
// cluster. PrepareRestore fails if running brains still count on this machine, because these brains would yield to the
// restored brain on first contact.
func PrepareRestore(ctx context.Context, dir string, backup *store.Store) error {
	records, err := table.Open[record](backup, kindBrains)
	if err != nil {
		return err
	}

	saved, _ := readMemberFile(dir) // the member file itself may be damaged
	working, err := workingBrains(ctx, backup.Key(), append(current(records.All()), saved.Brains...))
	if err != nil {
		return err
	}

	for _, e := range working {
		if CheckPort(e.API) == nil {
			return app.Invalid("the cluster has a leader, %s, and a restore would split it in two: if only this brain has lost its data, "+
				"run `ltc brain remove %s` and let it join again; otherwise stop Lattice on all brains first", working[0].Name, e.Name)
		}
	}

	return records.Change(func(changes map[string]*record) error {
		for _, e := range saved.Brains { // brains that joined after the backup must be told, too
			changes[e.ID] = &record{e, true}
		}
		return nil
	})
}

// workingBrains asks the given brains for their group, and returns the members with the leader first, or nil if no
// brain has a leader.
func workingBrains(ctx context.Context, key *keyfile.Key, some []api.BrainEntry) ([]api.BrainEntry, error) {
	peer, err := auth.NewPeer(key, "recovery")
	if err != nil {
		return nil, err
	}

	config, err := peer.TLSConfig()
	if err != nil {
		return nil, err
	}

	config.NextProtos = []string{"http/1.1"}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	s, _ := askAll(ctx, client, some, api.BrainEntry{})
	return s.Brains, nil
}

// MakeSingle turns a member of a group of brains into a single brain, using the local copy of the state, and returns
// the time of the last change in that copy. The brain must not be running. prepare can change the new store; if prepare
// fails, nothing has changed.
func MakeSingle(ctx context.Context, dir string, unpack etcd.Unpack, prepare func(*store.Store) error) (changed time.Time, err error) {
	saved, err := readMemberFile(dir)
	if err != nil {
		return changed, err
	}
	if saved.ID == "" || saved.Removed {
		return changed, app.Invalid("%s is not the directory of one of several brains", dir)
	}

	newest, err := newestCopy(ctx, dir, saved.ID, unpack)
	if err != nil {
		return changed, err
	}
	if err := removeUnusedStore(dir); err != nil {
		return changed, err
	}
	if err := writeStore(filepath.Join(dir, StoreFile), newest.Values, prepare); err != nil {
		return changed, errors.Join(err, removeUnusedStore(dir))
	}
	if err := removeMemberFile(dir); err != nil {
		return changed, err
	}
	return newest.Changed, removeUnusedStore(dir)
}

// Snapshot is like store.Copy for a member of a group of brains, and uses the local copy of the state. The brain must
// not be running.
func Snapshot(ctx context.Context, dir string, unpack etcd.Unpack, w io.Writer) error {
	saved, err := readMemberFile(dir)
	if err != nil {
		return err
	}
	if saved.Removed {
		return app.Invalid("this machine was removed from the brains of its cluster: use one of those")
	}

	key, err := keyfile.Read(filepath.Join(dir, store.KeyFile))
	if err != nil {
		return err
	}

	newest, err := newestCopy(ctx, dir, saved.ID, unpack)
	if err != nil {
		return err
	}
	return store.WriteSnapshot(w, key, newest.Values)
}

// newestCopy returns the state in the directory of the brain with this ID. A copy is complete once it has that brain's
// record, which is written after all that the cluster had before.
func newestCopy(ctx context.Context, dir, id string, unpack etcd.Unpack) (newest etcd.Copy, err error) {
	for _, name := range []string{formerEtcdDir, EtcdDir} {
		if !exists(filepath.Join(dir, name)) {
			continue
		}
		c, unreadable := etcd.Read(ctx, filepath.Join(dir, name), unpack)
		err = errors.Join(err, unreadable)
		if unreadable == nil && c.Values[kindBrains+"/"+id] != nil && !c.Changed.Before(newest.Changed) {
			newest = c
		}
	}
	if newest.Values != nil {
		return newest, nil
	}

	return newest, errors.Join(err, app.Invalid("this brain has no complete copy of the state: "+
		"recover another brain, or restore a backup with `lattice brain restore --force FILE`"))
}

func writeStore(path string, values map[string][]byte, prepare func(*store.Store) error) error {
	file, err := store.OpenFile(path)
	if err != nil {
		return err
	}
	if err := store.Fill(file, values); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), file.Close())
	}

	s, err := store.New(file, file.Key(), filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(prepare(s), s.Close())
}
