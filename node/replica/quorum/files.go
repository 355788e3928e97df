package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/api"
	"lattice/internal/atomicfile"
	"lattice/store"
)

// Names in the brain's directory. If MemberFile exists, the state is in EtcdDir, and otherwise in StoreFile. So writing
// or deleting that one file moves the store, at whatever moment the power fails.
const (
	StoreFile  = "brain.db"
	MemberFile = "member.json"
	EtcdDir    = "etcd"

	formerEtcdDir = EtcdDir + ".old" // of a brain that has lost its vote, until it has a new copy

	// JoinedFile has the ID of the token with which the brain has joined. So the same command starts it again, also when
	// it has become the only brain, or was removed.
	JoinedFile = "joined-with"
)

// A memberFile is what one of several brains knows of the group before etcd runs.
type memberFile struct {
	ID      string           `json:"id"`
	Name    string           `json:"name"`
	Brains  []api.BrainEntry `json:"brains"`            // as last seen, including this one
	Removed bool             `json:"removed,omitempty"` // this machine is no longer a brain; Brains begins with the one that said so
}

func readMemberFile(dir string) (f memberFile, err error) {
	path := filepath.Join(dir, MemberFile)
	if err = atomicfile.ReadJSON(path, &f); err == nil && f.ID == "" && exists(path) {
		err = atomicfile.ErrDamaged
	}
	if err != nil {
		return f, fmt.Errorf("read %s: %w; %s", path, err, rejoinAdvice(dir))
	}
	return f, nil
}

func rejoinAdvice(dir string) string {
	return fmt.Sprintf("if the other brains work, remove this one with `ltc brains remove NAME`, run `mv %s %s.old` and join again", dir, dir)
}

func (f memberFile) write(dir string) error {
	return atomicfile.WriteJSON(filepath.Join(dir, MemberFile), f)
}

// Several reports whether the brain in dir is or was one of several, so that it has no StoreFile.
func Several(dir string) bool { return exists(filepath.Join(dir, MemberFile)) }

// A Local describes the brain in a directory.
type Local struct {
	Single  bool             // it has a cluster of its own
	ID      string           // under which it has joined others; empty if it hasn't
	Name    string           // the same
	Removed bool             // it is no longer one of them
	Brains  []api.BrainEntry // as last seen
	Token   string           // ID of the token with which it has joined; empty if it began the cluster
}

// Inspect describes the brain in dir. The result is zero if there is none.
func Inspect(dir string) (Local, error) {
	f, err := readMemberFile(dir)
	l := Local{ID: f.ID, Name: f.Name, Removed: f.Removed, Brains: f.Brains}
	l.Single = f.ID == "" && (exists(filepath.Join(dir, StoreFile)) || exists(filepath.Join(dir, EtcdDir)))
	if token, missing := os.ReadFile(filepath.Join(dir, JoinedFile)); missing == nil && (l.Single || l.ID != "") {
		l.Token = string(token)
	}
	return l, err
}

// SaveJoin makes dir the directory of a brain that has been admitted to a cluster. It must not have a store.
func SaveJoin(dir, name, tokenID string, r api.BrainJoinResponse) error {
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.WriteFile(filepath.Join(dir, store.KeyFile), r.Key); err != nil {
		return err
	}
	if err := atomicfile.WriteFile(filepath.Join(dir, JoinedFile), []byte(tokenID)); err != nil {
		return err
	}
	return memberFile{ID: r.ID, Name: name, Brains: r.Brains}.write(dir)
}

// Retire records that the brain in dir is no longer one of several, and moves its files to a new directory, which it
// returns. That is empty if there were none. They are kept, because they may have changes that a forced recovery lost.
func Retire(dir string) (movedTo string, err error) {
	f, err := readMemberFile(dir)
	if err != nil {
		return "", err
	}
	f.Removed = true
	if err := f.write(dir); err != nil {
		return "", err
	}
	entries, err := os.ReadDir(dir)
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == MemberFile || e.Name() == JoinedFile })
	if err != nil || len(entries) == 0 {
		return "", err
	}
	movedTo = dir + ".removed-" + time.Now().UTC().Format("20060102T150405.000")
	if err := atomicfile.MkdirAll(movedTo, 0o700); err != nil {
		return "", err
	}
	f.Removed = false // so that the state there can be backed up
	err = f.write(movedTo)
	for _, e := range entries {
		err = errors.Join(err, os.Rename(filepath.Join(dir, e.Name()), filepath.Join(movedTo, e.Name())))
	}
	return movedTo, errors.Join(err, atomicfile.SyncDir(movedTo), atomicfile.SyncDir(dir))
}

// removeUnusedStore deletes the copy of the state that isn't in use, which a move of the store leaves behind.
func removeUnusedStore(dir string) error {
	file, member := filepath.Join(dir, StoreFile), filepath.Join(dir, EtcdDir)
	switch {
	case !exists(file) && !Several(dir) && exists(member):
		return fmt.Errorf("this is one of several brains, but %s is missing: %s", filepath.Join(dir, MemberFile), rejoinAdvice(dir))
	case !exists(file):
		return nil
	case Several(dir):
		return os.Remove(file)
	}
	return errors.Join(os.RemoveAll(member), os.RemoveAll(filepath.Join(dir, formerEtcdDir)))
}

// exists reports whether there may be a file at path.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
