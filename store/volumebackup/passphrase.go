package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/restic"
	"lattice/internal/table"
)

// SetPassphrase sets the passphrase. If the location has repositories already, or else WAL, the passphrase must open
// them; otherwise the error is app.ErrInvalid.
func (s *Store) SetPassphrase(ctx context.Context, passphrase string) error {
	if err := app.CheckBackupPassphrase(passphrase); err != nil {
		return err
	}

	return s.change(ctx, func() error {
		release, err := s.setup.Acquire(ctx, passphraseRow)
		if err != nil {
			return err
		}
		defer release()

		if found, err := s.locateAll(ctx); found == 0 && err != nil { // any passphrase would pass the test
			return err
		}
		all, err := s.repositories(ctx)
		if err != nil {
			return err
		}

		row, _ := s.records.Get(passphraseRow)
		if row.Retired == passphrase {
			if err := s.testAtLocation(ctx, all, row.Password, ""); !errors.Is(err, app.ErrInvalid) {
				if err != nil {
					return err
				}
				return app.Invalid("that passphrase isn't the one in use, because a change was interrupted: add --change to use it")
			}
			row.Retired = "" // the store was restored from the middle of a change
		}
		if err := s.testAtLocation(ctx, all, passphrase, "give that one, or add --change to replace it"); err != nil {
			return err
		}
		row.Password = passphrase
		if err := s.records.Put(passphraseRow, row); err != nil {
			return err
		}
		return s.finishChange(ctx, func(int64, int64) {})
	})
}

// InterruptedChange returns when a change of passphrase began that has failed or was interrupted, or the zero time. Until
// SetPassphrase or ChangePassphrase succeeds, the user can't know which of the two passphrases to keep.
func (s *Store) InterruptedChange() time.Time {
	isRunning := s.changingPassphrase.Load()
	row, _ := s.records.Get(passphraseRow)
	if isRunning || s.changingPassphrase.Load() {
		return time.Time{}
	}
	return row.ChangeBegan
}

// RecordPassphrase puts a passphrase that is known to open the backups into a brain's store that isn't in use. A store
// that was restored needs this, because the passphrase may have changed since it was saved.
func RecordPassphrase(records table.Store, passphrase string) error {
	b := table.Batch{}
	if err := b.Put(recordKind, passphraseRow, record{Password: passphrase}); err != nil {
		return err
	}
	return records.Write(b)
}

// testAtLocation is testPassphrase for all the repositories of the location. If there are none, it asks the WAL instead, which
// otherwise must not stand in the way of a restore.
func (s *Store) testAtLocation(ctx context.Context, all []*repository, passphrase, advice string) error {
	if len(all) > 0 {
		return s.testPassphrase(ctx, all, passphrase, advice)
	}

	keys, err := s.walKeyFiles(ctx)
	if err != nil {
		return err
	}
	return s.testWALPassphrase(ctx, keys, passphrase, advice)
}

// testPassphrase returns an app.ErrInvalid with advice unless a passphrase opens the first few repositories.
func (s *Store) testPassphrase(ctx context.Context, all []*repository, passphrase, advice string) error {
	for _, r := range all[:min(len(all), 5)] { // each takes half a second
		if ok, err := s.opens(ctx, r, "", passphrase); !ok {
			if err != nil {
				return err
			}
			return app.Invalid("the backups in %s have another passphrase: %s", s.place(r), advice)
		}
	}
	return nil
}

// opens reports whether a passphrase opens a repository through the key with that ID, or through any if the ID is empty.
func (s *Store) opens(ctx context.Context, r *repository, key, passphrase string) (bool, error) {
	a := s.newAccess(ctx, r, reading)
	defer a.Close()

	a.Password = passphrase
	a.onlyKey = key
	_, err := a.output("cat", "config", "--no-lock")
	if errors.Is(err, restic.ErrWrongPassword) {
		return false, nil
	}
	return err == nil, err
}

// ChangePassphrase gives all repositories and the WAL at the location a new passphrase. It adds the new keys, stores the passphrase,
// and only then deletes the old keys, so the stored passphrase opens all backups at any moment. If it fails, Watch deletes the
// keys of the other one. progress counts steps, of which each repository has two.
func (s *Store) ChangePassphrase(ctx context.Context, passphrase string, progress func(done, total int64)) error {
	if err := app.CheckBackupPassphrase(passphrase); err != nil {
		return err
	}
	if err := s.Ready(); err != nil {
		return err
	}

	return s.change(ctx, func() error {
		s.changingPassphrase.Store(true)
		defer s.changingPassphrase.Store(false)

		if passphrase != s.passphrase() {
			if err := s.deleteRetiredKeys(ctx, func(int64, int64) {}); err != nil {
				return err
			}
			if err := s.addKeys(ctx, passphrase, func(done, total int64) { progress(done, 2*total) }); err != nil {
				return fmt.Errorf("the old passphrase stays in use: %w", err)
			}
		}
		return s.finishChange(ctx, func(done, total int64) { progress(total+done, 2*total) })
	})
}

// finishChange ends any change of passphrase, after a user has given the passphrase that is in use.
func (s *Store) finishChange(ctx context.Context, progress func(done, total int64)) error {
	if err := s.deleteRetiredKeys(ctx, progress); err != nil {
		return fmt.Errorf("that passphrase is in use, but the other one still opens some backups: %w", err)
	}
	return s.records.Put(passphraseRow, record{Password: s.passphrase()})
}

// addKeys lets a passphrase open all repositories, and then makes it the current one.
func (s *Store) addKeys(ctx context.Context, passphrase string, progress func(done, total int64)) error {
	release, err := s.setup.Acquire(ctx, passphraseRow) // so that no repository is created meanwhile
	if err != nil {
		return err
	}
	defer release()

	all, err := s.completeRepositories(ctx)
	if err != nil {
		return err
	}

	old := s.passphrase()
	if err := s.testAtLocation(ctx, all, old, "give that one first, without --change"); err != nil {
		return err
	}
	began := time.Now().UTC()
	if err := s.records.Put(passphraseRow, record{Password: old, Retired: passphrase, ChangeBegan: began}); err != nil {
		return err
	}

	// The WAL gets its key first and loses it last, so a passphrase that opens any repository also opens the WAL.
	if err := s.addWALKeys(ctx, passphrase); err != nil {
		return err
	}
	for i, r := range all {
		progress(int64(i), int64(len(all)))
		if err := s.addKey(ctx, r, passphrase); err != nil {
			return fmt.Errorf("add a key to %s: %w", s.place(r), err)
		}
	}
	return s.records.Put(passphraseRow, record{Password: passphrase, Retired: old, ChangeBegan: began})
}

// completeRepositories is like repositories, but fails if one is missing.
func (s *Store) completeRepositories(ctx context.Context) ([]*repository, error) {
	if _, err := s.locateAll(ctx); err != nil {
		return nil, err
	}
	return s.repositories(ctx)
}

func (s *Store) addKey(ctx context.Context, r *repository, passphrase string) error {
	s.interruptUpkeep(r)
	leave, err := s.enter(ctx, r, 1)
	if err != nil {
		return err
	}
	defer leave()

	a := s.newAccess(ctx, r, owning)
	defer a.Close()
	return a.run(restic.Command{Args: []string{"key", "add", "--host", "lattice"}, Stdin: strings.NewReader(passphrase + "\n")})
}

// deleteRetiredKeys deletes the keys of the retired passphrase, if there is one.
func (s *Store) deleteRetiredKeys(ctx context.Context, progress func(done, total int64)) error {
	row, _ := s.records.Get(passphraseRow)
	if row.Retired == "" {
		return nil
	}

	all, err := s.completeRepositories(ctx)
	if err != nil {
		return err
	}

	for i, r := range all {
		progress(int64(i), int64(len(all)))
		if err := s.deleteKeys(ctx, r, row.Retired); err != nil {
			return fmt.Errorf("delete the key of an unused passphrase from %s: %w", s.place(r), err)
		}
	}
	if err := s.deleteWALKeys(ctx, row.Retired); err != nil {
		return fmt.Errorf("delete the key of an unused passphrase from %s: %w", s.walPlace(), err)
	}

	row.Retired = ""
	return s.records.Put(passphraseRow, row)
}

// deleteKeys deletes the keys that a passphrase opens, but only after it has seen the current passphrase open another key.
func (s *Store) deleteKeys(ctx context.Context, r *repository, retired string) error {
	keys, err := s.files().list(ctx, path.Join(r.dir, keyFiles), false)
	if err != nil {
		return err
	}

	var stale []string
	staysOpen := false
	for _, key := range keys {
		if !isID(key.name) || key.name == s.keyID(r) {
			continue
		}

		isStale, err := s.opens(ctx, r, key.name, retired)
		if isStale {
			stale = append(stale, key.name)
		} else if err == nil && !staysOpen {
			staysOpen, err = s.opens(ctx, r, key.name, s.passphrase())
		}
		if err != nil {
			return err
		}
	}

	if len(stale) > 0 && !staysOpen {
		return errors.New("the current passphrase doesn't open that repository: add it with 'restic key add', or move the repository away")
	}
	for _, key := range stale {
		if err := s.files().remove(ctx, path.Join(r.dir, keyFiles, key)); err != nil {
			return err
		}
	}
	return nil
}
