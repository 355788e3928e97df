package server

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"lattice/internal/diskspace"
	"lattice/store/etcd/server/control"
)

// These keys are this package's own. The store's keys contain a slash.
const (
	keyLeader  = "leader"  // the current control.Term
	keyChanged = "changed" // the time of the last commit, in RFC 3339
)

// Old values are dropped after so many commits or bytes. Only a commit sets this off, so an idle cluster writes nothing.
const (
	compactCommits = 1000
	compactBytes   = 4 << 20
)

var (
	errNotLeader = errors.New("this member doesn't lead")
	errFenced    = errors.New("another term has begun")
)

// Begin begins a term, and thereby ends all others. Begin fails unless this member is Raft's leader.
func (s *Server) Begin(_ struct{}, begun *control.Begun) error {
	s.noteWilling() // the next Watch would be too late to keep yieldIfUnfit from ending the new term
	ctx, cancel := s.request()
	defer cancel()

	// etcd forwards a follower's writes, so a member that wrongly considers itself the leader would end the real
	// leader's term.
	if err := s.etcd.LinearizableReadNotify(ctx); err != nil {
		return err
	}
	if !s.leads() {
		return errNotLeader
	}

	begun.Term = control.Term(rand.Text())
	if _, err := s.etcd.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{put(keyLeader, []byte(begun.Term))}}); err != nil {
		return err
	}

	// etcd answers before recording the entry as applied, and a sole voter's read doesn't wait for the voter's own Raft
	// term.
	select {
	case <-s.etcd.ApplyWaitCommit():
	case <-ctx.Done():
	}

	begun.RaftTerm = s.etcd.Term()
	return ctx.Err()
}

func (s *Server) leads() bool { return s.etcd.Leader() == s.etcd.MemberID() }

// Confirm fails unless the term was still current at the time of the call. Concurrent calls share a round trip.
func (s *Server) Confirm(term control.Term, _ *struct{}) error {
	ctx, cancel := s.request()
	defer cancel()
	r, err := s.etcd.Range(ctx, &pb.RangeRequest{Key: []byte(keyLeader)})
	if err == nil && (len(r.Kvs) == 0 || string(r.Kvs[0].Value) != string(term)) {
		return errFenced
	}
	return err
}

// Load returns this member's values whose keys begin with prefix, without asking the others.
func (s *Server) Load(prefix string, values *map[string][]byte) error {
	// The keys of a kind end before the key that has the next character, 0, in place of the slash.
	from, to := "\x00", "\x00" // to etcd, this means all keys
	if kind, _, ok := strings.Cut(prefix, "/"); ok {
		from, to = prefix, kind+"0"
	}

	r, err := s.etcd.Range(context.Background(), &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(to), Serializable: true})
	if err != nil {
		return err
	}

	for _, kv := range r.Kvs {
		if key := string(kv.Key); strings.HasPrefix(key, prefix) && strings.Contains(key, "/") {
			(*values)[key] = kv.Value
		}
	}
	return nil
}

// Commit applies a change if the change's term is still current. After an error, the change may yet be applied.
func (s *Server) Commit(c control.Commit, result *control.Committed) error {
	if len(c.Puts) > 0 { // deleting must remain possible, since that is how users make room
		result.Full = tooFull(s.status().Peers)
		if result.Full != nil {
			return nil
		}
	}

	ops := []*pb.RequestOp{put(keyChanged, time.Now().UTC().AppendFormat(nil, time.RFC3339))}
	size := 0
	for key, value := range c.Puts {
		ops = append(ops, put(key, value))
		size = size + len(key) + len(value)
	}

	for _, key := range c.Deletes {
		ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}}})
	}

	fence := &pb.Compare{
		Key:         []byte(keyLeader),
		Target:      pb.Compare_VALUE,
		Result:      pb.Compare_EQUAL,
		TargetUnion: &pb.Compare_Value{Value: []byte(c.Term)},
	}
	ctx, cancel := s.request()
	defer cancel()

	r, err := s.etcd.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{fence}, Success: ops})
	if err != nil {
		return err
	}
	if !r.Succeeded {
		return errFenced
	}

	s.changed.Notify()
	due := s.garbage.Add(int64(size)) > compactBytes || r.Header.Revision-s.etcd.KV().FirstRev() > compactCommits
	if due && s.compacting.CompareAndSwap(false, true) {
		go s.compact(r.Header.Revision)
	}
	return nil
}

func put(key string, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}
}

// compact drops, on all members, the values that were replaced before a revision.
func (s *Server) compact(revision int64) {
	defer s.compacting.Store(false)
	s.garbage.Store(0)
	ctx, cancel := s.request()
	defer cancel()
	if _, err := s.etcd.Compact(ctx, &pb.CompactionRequest{Revision: revision}); err != nil {
		s.warn("can't drop etcd's old values", err)
	}
}

// defragment rewrites this member's file if mostly unused, since the whole file is mapped into memory.
func (s *Server) defragment() {
	size := s.etcd.Backend().Size()
	used := s.etcd.Backend().SizeInUse()
	if size-used < max(used, 4*compactBytes) || diskspace.Measure(s.cfg.Dir).Free < used+minFreeBytes {
		return
	}
	if err := s.etcd.Defragment(); err != nil {
		s.warn("can't defragment etcd's database", err)
	}
}
