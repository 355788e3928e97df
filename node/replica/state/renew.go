package state

import (
	"errors"
	"os"
	"path/filepath"

	"lattice/api/server"
	"lattice/app"
	"lattice/auth"
	"lattice/exec/sshd"
	"lattice/internal/atomicfile"
	"lattice/internal/table"
	"lattice/node/replica/quorum"
	"lattice/router/certs"
	"lattice/store"
)

// RenewCredentials locks out somebody who has the disk of a brain. It replaces the store's key, both CAs, the admin
// token, the gossip key and the SSH host key, ends all logins, join tokens and enrollments, deletes the ACME account
// and certificates, and excludes all machines from the private network until they have joined again. The changes to the
// store are atomic. dir is the directory of a single brain, which must not be running.
func RenewCredentials(dir string) error {
	path := filepath.Join(dir, quorum.StoreFile)
	if _, err := os.Stat(path); err != nil {
		return err
	}

	s, err := store.Open(path)
	if err != nil {
		return err
	}

	err = Prepare(s, dir)
	if err := errors.Join(err, s.Close()); err != nil {
		return err
	}

	// First, or after a crash the router would put its copies into the new store.
	if err := errors.Join(os.RemoveAll(filepath.Join(dir, certs.ACMEDir)), atomicfile.SyncDir(dir)); err != nil {
		return err
	}

	var saved Copy
	err = store.ReplaceKey(path, func(s *store.Store) (err error) {
		if err = renew(s); err == nil {
			saved, err = NewCopy(s)
		}
		return err
	})
	if err != nil {
		return err
	}
	return saved.Save(dir)
}

// renew replaces the credentials in s. The next term creates the apps' CA and the SSH host key.
func renew(s *store.Store) error {
	stored, err := s.Load()
	old := table.Batch{}
	err = errors.Join(err, auth.RemoveCredentials(s, old),
		old.DeleteAll(s, sshd.KindHostKey), old.DeleteAll(s, server.KindLogins), old.DeleteAll(s, certs.KindItems))
	if err != nil {
		return err
	}
	if err := table.WriteInParts(s, old); err != nil {
		return err
	}

	for id, c := range stored.Network.Cells {
		c.Tunnel = app.Tunnel{}
		stored.Network.Cells[id] = c
	}

	_, err1 := auth.OpenCA(s)
	_, err2 := auth.OpenSecrets(s)
	return errors.Join(err1, err2, s.Commit(app.StoreChange{PutNetwork: &stored.Network}))
}
