package volumebackup

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"filippo.io/age"

	"lattice/app"
)

// WAL is encrypted to an X25519 identity of age. That is kept in wal/key-ID-RANDOM.age, encrypted with the passphrase; during a change
// of passphrase there are two such files with the same ID. The recipient is stored nowhere, because anyone with it can forge files.

const (
	// walWorkFactor makes scrypt take 64 MiB, where the default of age takes 256. A key file that asks for more is refused.
	walWorkFactor = 16

	scryptSlot = "scrypt" // in Store.setup: held while scrypt runs, and guards Store.openedKeys
)

var walKeyName = regexp.MustCompile(`^key-([0-9a-f]{16})-[A-Z2-7]+\.age$`)

// walKeyID returns the ID of the identity in a key file, or "" for any other path.
func walKeyID(file string) string {
	if match := walKeyName.FindStringSubmatch(strings.TrimPrefix(file, walDir+"/")); match != nil {
		return match[1]
	}
	return ""
}

// walKeyFiles returns the sorted paths of the key files.
func (s *Store) walKeyFiles(ctx context.Context) (files []string, err error) {
	entries, err := s.files().list(ctx, walDir, false)
	if err != nil {
		return nil, fmt.Errorf("list the WAL in %s: %w", s.where(), err)
	}

	for _, e := range entries {
		if walKeyID(e.name) != "" {
			files = append(files, path.Join(walDir, e.name))
		}
	}
	slices.Sort(files)
	return files, nil
}

// A walKey is a key file that was opened.
type walKey struct {
	file     string
	identity *age.X25519Identity
}

func hasIdentity(keys []walKey, of walKey) bool {
	return slices.ContainsFunc(keys, func(k walKey) bool { return k.identity.String() == of.identity.String() })
}

// openWALKeys returns the key files that a passphrase opens. They are read each time, so that nothing is encrypted with a key that
// the location has lost. exist reports whether there are any key files.
func (s *Store) openWALKeys(ctx context.Context, passphrase string) (keys []walKey, exist bool, err error) {
	files, err := s.walKeyFiles(ctx)
	if err != nil {
		return nil, false, err
	}
	keys, err = s.openKeyFiles(ctx, files, passphrase)
	return keys, len(files) > 0, err
}

func (s *Store) openKeyFiles(ctx context.Context, files []string, passphrase string) (keys []walKey, err error) {
	for _, file := range files {
		wrapped, err := s.readSmall(ctx, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the passphrase has just been changed
		}
		if err != nil {
			return nil, fmt.Errorf("read %s from %s: %w", file, s.where(), err)
		}

		identity, err := s.unwrapKey(ctx, wrapped, passphrase)
		if err != nil {
			return nil, err
		}
		if identity != nil {
			keys = append(keys, walKey{file, identity})
		}
	}
	return keys, nil
}

// An openedKey identifies a key file's content together with a passphrase.
type openedKey [2][sha256.Size]byte

func attemptOf(wrapped []byte, passphrase string) openedKey {
	return openedKey{sha256.Sum256(wrapped), sha256.Sum256([]byte(passphrase))}
}

// unwrapKey returns nil if a key file is damaged, or has another passphrase. It remembers the result.
func (s *Store) unwrapKey(ctx context.Context, wrapped []byte, passphrase string) (*age.X25519Identity, error) {
	release, err := s.setup.Acquire(ctx, scryptSlot)
	if err != nil {
		return nil, err
	}
	defer release()

	attempt := attemptOf(wrapped, passphrase)
	if identity, ok := s.openedKeys[attempt]; ok {
		return identity, nil
	}

	opener, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return nil, app.ErrNoBackupPassphrase
	}
	opener.SetMaxWorkFactor(walWorkFactor)
	defer debug.FreeOSMemory()

	var identity *age.X25519Identity
	if plain, err := age.Decrypt(bytes.NewReader(wrapped), opener); err == nil {
		text, _ := io.ReadAll(plain) // a part of an identity isn't valid
		identity, _ = age.ParseX25519Identity(strings.TrimSpace(string(text)))
	}
	s.openedKeys[attempt] = identity
	return identity, nil
}

func (s *Store) wrapKey(ctx context.Context, identity *age.X25519Identity, passphrase string) ([]byte, error) {
	release, err := s.setup.Acquire(ctx, scryptSlot)
	if err != nil {
		return nil, err
	}
	defer release()

	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return nil, app.ErrNoBackupPassphrase
	}
	recipient.SetWorkFactor(walWorkFactor)
	defer debug.FreeOSMemory()

	encrypted, err := age.EncryptReader(strings.NewReader(identity.String()+"\n"), recipient)
	if err != nil {
		return nil, err
	}
	wrapped, err := io.ReadAll(encrypted)
	if err != nil {
		return nil, err
	}

	s.openedKeys[attemptOf(wrapped, passphrase)] = identity
	return wrapped, nil
}

func (s *Store) putWALKey(ctx context.Context, identity *age.X25519Identity, passphrase string) error {
	wrapped, err := s.wrapKey(ctx, identity, passphrase)
	if err != nil {
		return err
	}

	id := sha256.Sum256([]byte(identity.Recipient().String()))
	file := fmt.Sprintf("%s/key-%x-%s%s", walDir, id[:8], rand.Text()[:8], walSuffix)
	if err := s.files().put(ctx, file, bytes.NewReader(wrapped), int64(len(wrapped))); err != nil {
		return fmt.Errorf("write the key for WAL to %s: %w", s.where(), err)
	}
	return nil
}

// walKeysForReading returns one or more identities.
func (s *Store) walKeysForReading(ctx context.Context) (all []*age.X25519Identity, err error) {
	keys, err := s.currentWALKeys(ctx, false)
	for _, k := range keys {
		all = append(all, k.identity)
	}
	return all, err
}

// walKeyForWriting makes an identity if the location has no WAL yet.
func (s *Store) walKeyForWriting(ctx context.Context) (*age.X25519Identity, error) {
	keys, err := s.currentWALKeys(ctx, true)
	if err != nil {
		return nil, err
	}
	return keys[0].identity, nil
}

// currentWALKeys returns one or more keys that the current passphrase opens.
func (s *Store) currentWALKeys(ctx context.Context, mayCreate bool) ([]walKey, error) {
	if !s.HasPassphrase() {
		return nil, app.ErrNoBackupPassphrase
	}
	if keys, _, err := s.openWALKeys(ctx, s.passphrase()); err != nil || len(keys) > 0 {
		return keys, err
	}

	release, err := s.setup.Acquire(ctx, passphraseRow) // the passphrase may have been changing
	if err != nil {
		return nil, err
	}
	defer release()

	keys, exist, err := s.openWALKeys(ctx, s.passphrase())
	switch {
	case err != nil || len(keys) > 0:
		return keys, err
	case exist:
		return nil, s.errWALKeyClosed()
	case !mayCreate:
		return nil, s.errWALKeyMissing()
	}
	return s.createWALKey(ctx)
}

// createWALKey refuses to hide that there are files which nobody can read: ListWAL would pass them off as stored.
func (s *Store) createWALKey(ctx context.Context) ([]walKey, error) {
	if found, err := s.locateAll(ctx); found == 0 && err != nil { // probably an empty mount point
		return nil, err
	}
	databases, err := s.WALDatabases(ctx)
	if err != nil {
		return nil, err
	}
	if len(databases) > 0 {
		return nil, s.errWALKeyMissing()
	}

	//lint:ignore SA1019 A quantum computer would need the recipient, which is stored nowhere, and Debian's age can't read hybrid keys.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, err
	}
	return []walKey{{identity: identity}}, s.putWALKey(ctx, identity, s.passphrase())
}

func (s *Store) walPlace() string { return strings.TrimSuffix(s.where(), "/") + "/" + walDir }

func (s *Store) errWALKeyMissing() error {
	return app.Conflict("the WAL in %s can't be read, because its file key-*.age is missing: put it back, or move the directory away",
		s.walPlace())
}

func (s *Store) errWALKeyClosed() error {
	return app.Conflict("the WAL in %s has another passphrase, or its file key-*.age is damaged: put it back, or move the directory away",
		s.walPlace())
}

// testWALPassphrase returns an app.ErrInvalid with advice if there are key files, and a passphrase opens none of them.
func (s *Store) testWALPassphrase(ctx context.Context, files []string, passphrase, advice string) error {
	keys, err := s.openKeyFiles(ctx, files, passphrase)
	if err != nil || len(keys) > 0 || len(files) == 0 {
		return err
	}
	return app.Invalid("the WAL in %s has another passphrase: %s", s.walPlace(), advice)
}

// addWALKeys lets a passphrase open all that the current one opens. The caller holds passphraseRow.
func (s *Store) addWALKeys(ctx context.Context, passphrase string) error {
	keys, exist, err := s.openWALKeys(ctx, s.passphrase())
	if err != nil {
		return err
	}
	if exist && len(keys) == 0 {
		return s.errWALKeyClosed()
	}

	for _, k := range keys {
		if err := s.putWALKey(ctx, k.identity, passphrase); err != nil {
			return err
		}
	}
	return nil
}

// deleteWALKeys deletes the key files that a passphrase opens, but only after it has seen the current passphrase open their identities.
func (s *Store) deleteWALKeys(ctx context.Context, retired string) error {
	stale, _, err := s.openWALKeys(ctx, retired)
	if err != nil || len(stale) == 0 {
		return err
	}
	current, _, err := s.openWALKeys(ctx, s.passphrase())
	if err != nil {
		return err
	}

	others := slices.DeleteFunc(current, func(k walKey) bool { return slices.Contains(stale, k) })
	for _, k := range stale {
		if !hasIdentity(others, k) {
			return fmt.Errorf("the current passphrase doesn't open the WAL that needs %s: move that file away", path.Base(k.file))
		}
		if err := s.removeIfPresent(ctx, k.file); err != nil {
			return err
		}
	}
	return nil
}

// pathStanza is the type of an entry in the header of age that has the file's path. The header is authenticated, and other programs
// ignore the entry.
const pathStanza = "lattice-path"

// A boundKey encrypts and decrypts the file at one path, so that a file of another name or database can't be passed off as that.
type boundKey struct {
	identities []*age.X25519Identity // the first one encrypts
	file       string
}

// Wrap implements age.Recipient.
func (k boundKey) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, err := k.identities[0].Recipient().Wrap(fileKey)
	return append(stanzas, &age.Stanza{Type: pathStanza, Body: []byte(k.file)}), err
}

// Unwrap implements age.Identity.
func (k boundKey) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	if !slices.ContainsFunc(stanzas, func(s *age.Stanza) bool { return s.Type == pathStanza && string(s.Body) == k.file }) {
		return nil, errors.New("it wasn't written under this name")
	}

	for _, identity := range k.identities {
		if fileKey, err := identity.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
			return fileKey, err
		}
	}
	return nil, errors.New("none of the keys opens it")
}
