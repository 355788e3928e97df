// Package volumebackup keeps backups in a directory, in S3 or on an SFTP server. Each project has a restic repository
// in projects/NAME, and the cluster's state has a repository in cluster. The user's passphrase opens all repositories.
// restic reaches a repository through an Access on every machine, so only this package has the storage's credentials.
//
// The repositories are the source of truth about which backups exist: a snapshot's tags describe the backup. There may
// also be archives, which need neither restic nor a passphrase. The databases' files for point-in-time recovery are in
// wal; see Store.PutWAL.
//
// Begin with Store.Append.
package volumebackup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"filippo.io/age"
	"golang.org/x/sync/semaphore"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/ratelimit"
	"lattice/internal/restic"
	"lattice/internal/table"
)

// Config says where backups are.
type Config struct {
	Location string // a directory, s3://BUCKET/PREFIX or sftp://USER@HOST[:PORT]/PATH

	// S3Endpoint is the URL of the S3 service. S3Credentials is a file in the format of
	// ~/.aws/credentials; empty: AWS's environment variables, that file, or the role of the machine.
	S3Endpoint, S3Credentials string

	S3Key S3Key // takes the place of S3Credentials; zero: the key that Relocate has stored for this location, if any

	SFTPKey, SFTPKnownHosts string // files; empty: ~/.ssh/id_ed25519 and ~/.ssh/known_hosts

	Brain string // the name of this brain, which tells its local directories from those of other brains

	StateDir, VolumesDir string // where this machine has the brain's state and its cell's volumes; see Store.Disk

	StallTimeout time.Duration // how long a server may make no progress; 0: a minute

	Disk     *diskspace.Keeper // makes room for backups in a directory; may be nil
	CacheDir string            // restic's cache for checks and prunes; empty for no cache
	Log      *slog.Logger      // may be nil
}

// A Store keeps backups, and is safe for concurrent use. In all methods, the empty project stands for the cluster's
// state.
type Store struct {
	cfg   Config // its location is only the first one
	at    atomic.Pointer[location]
	inUse *semaphore.Weighted // whatever may write to the location has 1, and a change of location has exclusive

	// records has a row for each repository, by its directory, and passphraseRow.
	records *table.Table[record]
	setup   ratelimit.Slots[string] // by row: held while its key is made; see also changeSlot

	s3Keys *table.Table[S3Key] // by s3KeyRow

	changingPassphrase atomic.Bool

	walProjects sync.Map                          // see walWriters
	openedKeys  map[openedKey]*age.X25519Identity // nil for a failure; see scryptSlot

	mu       sync.Mutex // guards the fields below, and the fields of repositories
	repos    map[string]*repository
	archived []app.VolumeBackup // as they were last listed
}

// A record is a repository's row in the brain's store.
type record struct {
	Password string `json:"password"`         // of the key for cells
	KeyID    string `json:"key_id,omitempty"` // the name of that key's file
	upkeep
	sighting

	// Retired is, in passphraseRow, a passphrase whose keys have yet to be deleted.
	Retired string `json:"retired,omitempty"`
	// ChangeBegan is, in passphraseRow, the start of a change of passphrase whose outcome no user has been told yet.
	ChangeBegan time.Time `json:"change_began,omitzero"`
}

const (
	recordKind    = "backup-repositories"
	passphraseRow = "passphrase" // only has Password, Retired and ChangeBegan
	changeSlot    = "change"     // in Store.setup: held while the passphrase or the location changes
	stateDir      = "cluster"
	projectsDir   = "projects"
)

// A repository is the state of one in memory.
type repository struct {
	project, dir string
	use          *semaphore.Weighted // each Access has 1, and one for upkeep has exclusive
	listing      *semaphore.Weighted // held while known is brought up to date

	users     int                         // open accesses
	interrupt context.CancelFunc          // ends the background upkeep; nil: there is none
	known     map[string]app.VolumeBackup // by snapshot; without a name if Lattice didn't make it
}

const exclusive = 1 << 20

// Open returns the backups at a location, without connecting yet. records keeps the passphrase and the keys, and must
// be encrypted.
func Open(cfg Config, records table.Store) (*Store, error) {
	s3Keys, err := table.Open[S3Key](records, s3KeyKind)
	if err != nil {
		return nil, err
	}
	if cfg.S3Key == (S3Key{}) && cfg.S3Credentials == "" {
		cfg.S3Key, _ = s3Keys.Get(s3KeyRow(cfg))
	}

	at, err := openLocation(cfg)
	if err != nil {
		return nil, err
	}

	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	s := &Store{cfg: cfg, inUse: semaphore.NewWeighted(exclusive), repos: map[string]*repository{}}
	s.openedKeys = map[openedKey]*age.X25519Identity{}
	s.s3Keys = s3Keys
	s.at.Store(at)
	s.setup.PerKey = 1
	s.records, err = table.Open[record](records, recordKind)
	return s, err
}

func (s *Store) repository(project string) *repository {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.repos[project] == nil {
		r := &repository{project: project, dir: stateDir, use: semaphore.NewWeighted(exclusive), listing: semaphore.NewWeighted(1)}
		if project != "" {
			r.dir = path.Join(projectsDir, project)
		}
		s.repos[project] = r
	}
	return s.repos[project]
}

// repositories returns the repositories that exist at the location.
func (s *Store) repositories(ctx context.Context) (all []*repository, err error) {
	dirs, err := s.files().list(ctx, projectsDir, false)
	if err != nil {
		return nil, fmt.Errorf("list the backups in %s: %w", s.where(), err)
	}

	for _, e := range append(dirs, entry{}) {
		if e.name != "" && !app.IsProjectName(e.name) {
			continue
		}

		r := s.repository(e.name)
		switch exists, err := s.exists(ctx, r); {
		case err != nil:
			return nil, err
		case exists:
			all = append(all, r)
		}
	}

	return all, nil
}

func (s *Store) exists(ctx context.Context, r *repository) (bool, error) {
	_, err := s.files().size(ctx, path.Join(r.dir, configFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("reach the backups in %s: %w", s.where(), err)
	}
	return err == nil, nil
}

func (s *Store) passphrase() string {
	r, _ := s.records.Get(passphraseRow)
	return r.Password
}

// HasPassphrase reports whether a passphrase is set.
func (s *Store) HasPassphrase() bool { return s.passphrase() != "" }

// Ready returns nil if backups can be made, or else an app.ErrConflict that names the missing prerequisite.
func (s *Store) Ready() error {
	if !s.HasPassphrase() {
		return app.ErrNoBackupPassphrase
	}
	if err := restic.Installed(); err != nil {
		return app.Conflict("on the brain, %v", err)
	}
	return nil
}

// place returns where a repository is, for messages.
func (s *Store) place(r *repository) string { return strings.TrimSuffix(s.where(), "/") + "/" + r.dir }

func (s *Store) keyID(r *repository) string {
	rec, _ := s.records.Get(r.dir)
	return rec.KeyID
}

// prepare creates a repository if necessary, and adds a key for cells. prepare can be repeated after a crash at any
// point. vanished means that the project's earlier backups are at another location. If they should be at this
// one, the error is errMissing.
func (s *Store) prepare(ctx context.Context, r *repository) (rec record, vanished bool, err error) {
	release, err := s.setup.Acquire(ctx, r.dir)
	if err != nil {
		return rec, false, err
	}
	defer release()

	rec, had := s.records.Get(r.dir)
	exists, err := s.locate(ctx, r)
	if err == nil && !exists {
		vanished = had
		err = s.create(ctx, r)
	}
	if err != nil {
		return rec, false, err
	}
	if _, err := s.files().size(ctx, path.Join(r.dir, keyFiles, cmp.Or(rec.KeyID, "none"))); !errors.Is(err, fs.ErrNotExist) {
		return rec, vanished, err
	}

	a := s.newAccess(ctx, r, owning)
	defer a.Close()

	password := rand.Text()
	args := []string{"key", "add", "--user", "cells", "--host", "lattice"}
	if err := a.run(restic.Command{Args: args, Stdin: strings.NewReader(password + "\n")}); err != nil {
		return rec, false, err
	}

	here := s.here()
	err = s.update(r, func(now *record) {
		now.sighting = here
		now.Password = password
		now.KeyID = a.addedKey
		if now.CheckAt.IsZero() {
			now.CheckAt = time.Now().UTC().Add(firstCheck)
		}
		rec = *now
	})
	return rec, vanished, err
}

// create makes a repository. restic writes the key first and the config last, so an attempt that was interrupted has
// left only keys.
func (s *Store) create(ctx context.Context, r *repository) error {
	release, err := s.setup.Acquire(ctx, passphraseRow)
	if err != nil {
		return err
	}
	defer release()

	// If all other repositories are gone, this is probably an empty mount point.
	if found, err := s.locateAll(ctx); found == 0 && err != nil {
		return err
	}

	left, err := s.leftovers(ctx, r)
	if err != nil {
		return err
	}

	for _, e := range left {
		if err := s.files().remove(ctx, path.Join(r.dir, e.name)); err != nil {
			return err
		}
	}

	a := s.newAccess(ctx, r, owning)
	defer a.Close()
	_, err = a.output("init")
	return err
}

// leftovers returns the files of a repository without a config. It fails if they may hold data.
func (s *Store) leftovers(ctx context.Context, r *repository) ([]entry, error) {
	left, err := s.files().list(ctx, r.dir, true)
	if err != nil {
		return nil, fmt.Errorf("reach the backups in %s: %w", s.where(), err)
	}
	if slices.ContainsFunc(left, func(e entry) bool { return path.Dir(e.name) != keyFiles && !isTemporary(e.name) }) {
		return nil, fmt.Errorf("the repository %s is damaged, because its file config is missing: put it back, or move the rest away",
			s.place(r))
	}
	return left, nil
}

// isTemporary reports whether files.put writes a file under that name until it's complete.
func isTemporary(name string) bool { return strings.HasPrefix(path.Base(name), ".") }

// update changes the record of a repository.
func (s *Store) update(r *repository, change func(*record)) error {
	return s.records.Change(func(changes map[string]*record) error {
		before, _ := s.records.Get(r.dir)
		after := before
		change(&after)
		if after != before {
			changes[r.dir] = &after
		}
		return nil
	})
}
