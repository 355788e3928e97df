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
// or deleting that single file moves the store atomically, even if the power fails.
const (
	StoreFile  = store.FileName
	MemberFile = "member.json"
	EtcdDir    = "etcd"

	formerEtcdDir = EtcdDir + ".old" // the data of a brain that has lost the vote, kept until there is a new copy

	// JoinedFile has the ID of the token with which the brain has joined. So the same command restarts the brain, even
	// after the brain was removed or has become the only brain.
	JoinedFile = "joined-with"

	// BindingFile has the machine's config.Binding, which still counts after the brain was removed.
	BindingFile = "bind.json"
)

// A memberFile holds a brain's knowledge of the group before etcd runs.
type memberFile struct {
	ID      string           `json:"id"`
	Name    string           `json:"name"`
	Brains  []api.BrainEntry `json:"brains"`            // as last seen, including this brain
	Removed bool             `json:"removed,omitempty"` // this machine is no longer a brain; the first of Brains reported the removal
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
	return fmt.Sprintf("if the other brains work, remove this one with `ltc brain remove NAME`, run `mv %s %s.old` and join again", dir, dir)
}

func (f memberFile) write(dir string) error {
	return atomicfile.WriteJSON(filepath.Join(dir, MemberFile), f)
}

// Several reports whether the brain in dir is or was part of a group of brains, and so has no StoreFile.
func Several(dir string) bool { return exists(filepath.Join(dir, MemberFile)) }

// A Local describes the brain in a directory.
type Local struct {
	Single  bool             // the brain is the only brain of its cluster
	ID      string           // the ID under which the brain joined other brains; empty if not joined
	Name    string           // the name under which the brain joined
	Removed bool             // the brain was removed from the group
	Brains  []api.BrainEntry // as last seen
	Token   string           // the ID of the join token that the brain used; empty for the cluster's first brain
}

// Inspect describes the brain in dir. The result is zero if dir holds no brain.
func Inspect(dir string) (Local, error) {
	f, err := readMemberFile(dir)
	l := Local{ID: f.ID, Name: f.Name, Removed: f.Removed, Brains: f.Brains}
	l.Single = f.ID == "" && (exists(filepath.Join(dir, StoreFile)) || exists(filepath.Join(dir, EtcdDir)))
	if token, missing := os.ReadFile(filepath.Join(dir, JoinedFile)); missing == nil && (l.Single || l.ID != "") {
		l.Token = string(token)
	}
	return l, err
}

// SaveJoin makes dir the directory of a brain that has been admitted to a cluster. dir must not contain a store.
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

// Retire records that the brain in dir has left the group of brains, and moves the brain's files to a new directory,
// movedTo. movedTo is empty if there were no files. The files are kept because of changes that a forced recovery may
// have lost.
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
	staying := []string{MemberFile, JoinedFile, BindingFile}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return slices.Contains(staying, e.Name()) })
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
	file := filepath.Join(dir, StoreFile)
	member := filepath.Join(dir, EtcdDir)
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
