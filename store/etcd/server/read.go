package server

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"lattice/store/etcd/server/control"
)

// Read returns the data in a member's directory, and changes nothing there. Read is called instead of Start.
//
// The data includes the end of the log, which this member doesn't know to be committed: a leader acknowledges a change
// as soon as a follower has stored the change. etcd's own way, ForceNewCluster, would drop those entries.
func (s *Server) Read(dir string, c *control.Copy) error {
	snapshots, err := wal.ValidSnapshotEntries(s.log, datadir.ToWALDir(dir))
	if err != nil || len(snapshots) == 0 {
		return fmt.Errorf("find the beginning of the log: %w", cmp.Or(err, wal.ErrSnapshotNotFound))
	}

	last := snapshots[len(snapshots)-1]
	db, err := readDatabase(datadir.ToBackendFileName(dir))
	if err == nil && db.index < last.GetIndex() { // the member stopped between receiving and applying a snapshot
		var path string
		if path, err = snap.New(s.log, datadir.ToSnapDir(dir)).DBFilePath(last.GetIndex()); err == nil {
			db, err = readDatabase(path)
		}
	}
	if err != nil {
		return fmt.Errorf("read the database: %w", err)
	}

	log, err := wal.OpenForRead(s.log, datadir.ToWALDir(dir), last)
	if err != nil {
		return fmt.Errorf("open the log: %w", err)
	}
	defer log.Close()

	_, _, entries, err := log.ReadAll()
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}

	for _, e := range entries {
		if err := db.apply(e); err != nil {
			return fmt.Errorf("read entry %d of the log: %w", e.GetIndex(), err)
		}
	}

	c.Changed, _ = time.Parse(time.RFC3339, string(db.values[keyChanged])) // zero without a commit
	maps.DeleteFunc(db.values, func(key string, _ []byte) bool { return !strings.Contains(key, "/") })
	c.Values = db.values
	c.Members = slices.Sorted(maps.Values(db.members))
	return nil
}

// A database is the content of etcd's bbolt file.
type database struct {
	index, term uint64 // of the last entry that it includes
	values      map[string][]byte
	members     map[uint64]string // names by ID
}

func readDatabase(path string) (*database, error) {
	file, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return nil, err
	}
	defer file.Close()

	db := &database{values: map[string][]byte{}, members: map[uint64]string{}}
	return db, file.View(func(tx *bbolt.Tx) error {
		each := func(bucket []byte, f func(k, v []byte) error) error {
			if b := tx.Bucket(bucket); b != nil {
				return b.ForEach(f)
			}
			return nil
		}
		return errors.Join(each(schema.Meta.Name(), db.addMeta), each(schema.Key.Name(), db.addRevision),
			each(schema.Members.Name(), db.addMember))
	})
}

func (db *database) addMeta(key, value []byte) error {
	switch string(key) {
	case string(schema.MetaConsistentIndexKeyName):
		db.index = binary.BigEndian.Uint64(value)
	case string(schema.MetaTermKeyName):
		db.term = binary.BigEndian.Uint64(value)
	}
	return nil
}

// addRevision must be called in the order of revisions, which is the order in the file.
func (db *database) addRevision(revision, value []byte) error {
	var kv mvccpb.KeyValue
	err := proto.Unmarshal(value, &kv)
	db.values[string(kv.Key)] = kv.Value
	if mvcc.IsTombstone(revision) {
		delete(db.values, string(kv.Key))
	}
	return err
}

func (db *database) addMember(_, value []byte) error {
	var m membership.Member
	err := json.Unmarshal(value, &m)
	if m.Name != "" { // a promotion has only the ID
		db.members[uint64(m.ID)] = m.Name
	}
	return err
}

// apply does what etcd would do with an entry that Begin, Commit or a change of the members has made.
func (db *database) apply(e *raftpb.Entry) error {
	// A follower can apply entries before logging them, so the log may end with a deposed leader's entries.
	if e.GetIndex() <= db.index || e.GetTerm() < db.term {
		return nil
	}

	if e.GetType() == raftpb.EntryConfChange {
		var change raftpb.ConfChange
		if err := proto.Unmarshal(e.Data, &change); err != nil || change.GetType() == raftpb.ConfChangeRemoveNode {
			delete(db.members, change.GetNodeId())
			return err
		}
		return db.addMember(nil, change.Context)
	}

	var r pb.InternalRaftRequest
	if err := proto.Unmarshal(e.Data, &r); err != nil {
		return err
	}

	for _, fence := range r.GetTxn().GetCompare() {
		if string(db.values[string(fence.Key)]) != string(fence.GetValue()) {
			return nil
		}
	}

	for _, op := range r.GetTxn().GetSuccess() {
		if p := op.GetRequestPut(); p != nil {
			db.values[string(p.Key)] = p.Value
		} else {
			delete(db.values, string(op.GetRequestDeleteRange().GetKey()))
		}
	}
	return nil
}
