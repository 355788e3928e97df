package backup

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"lattice/api/server"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/atomicfile"
	"lattice/internal/table"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
	"lattice/node/run"
	"lattice/registry"
	"lattice/store"
	"lattice/store/migrations"
)

// Limits for the content of a backup.
const (
	maxBackup      = 1 << 40 // bytes, unpacked
	maxBackupFiles = 1_000_000
)

// A RestoreResult describes a restored backup.
type RestoreResult struct {
	Info
	Apps        int    // number of apps
	PreviousDir string // the directory to which the previous brain, if any, was moved
}

// Restore replaces the brain of this machine with a backup read from r. Lattice must not be running. If there is
// already a brain, the error is app.ErrExists, unless replace is set; the existing brain is then moved aside. Nothing
// changes unless the whole backup is valid. The result is always a single brain.
func Restore(cfg config.Common, r io.Reader, replace bool) (RestoreResult, error) {
	return RestoreWith(cfg, r, replace, func(*store.Store) error { return nil })
}

// RestoreWith is Restore, but lets prepare change the store of a valid backup before it becomes the brain's.
func RestoreWith(cfg config.Common, r io.Reader, replace bool, prepare func(*store.Store) error) (RestoreResult, error) {
	// The brain's directory may be newer, because a restore is the way back from an upgrade. It's moved aside whole.
	if err := migrations.CellDirectory.Check(filepath.Join(cfg.DataDir, "cell")); err != nil {
		return RestoreResult{}, err
	}

	release, err := run.LockDir(cfg.DataDir)
	if err != nil {
		return RestoreResult{}, err
	}
	defer release()

	dir := filepath.Join(cfg.DataDir, "brain")
	_, err = os.Stat(filepath.Join(dir, storeFile))
	if (err == nil || quorum.Several(dir)) && !replace {
		return RestoreResult{}, fmt.Errorf("a brain with data in %s %w", dir, app.ErrExists)
	}

	err = quorum.CheckNoLeader(context.Background(), dir, "a restore", "stop Lattice on all brains first")
	if errors.Is(err, app.ErrInvalid) { // other errors may only mean that the brain's own files are damaged
		return RestoreResult{}, err
	}

	fresh := filepath.Join(cfg.DataDir, ".restore") // a restore that was interrupted has left one behind
	if err := errors.Join(os.RemoveAll(fresh), os.Mkdir(fresh, 0o700)); err != nil {
		return RestoreResult{}, err
	}
	defer os.RemoveAll(fresh)

	var done RestoreResult
	if done.Info, err = extract(r, fresh); err != nil {
		return RestoreResult{}, fmt.Errorf("read the backup: %w", err)
	}
	if err := migrations.BrainDirectory.Migrate(fresh); err != nil {
		return RestoreResult{}, fmt.Errorf("read the backup: %w", err)
	}

	done.Several = done.Several || quorum.Several(dir)
	if done.Apps, err = verifyBackup(fresh, done.Several); err != nil {
		return RestoreResult{}, fmt.Errorf("the backup is invalid: %w", err)
	}

	if err := prepareStore(dir, fresh, prepare); err != nil {
		return RestoreResult{}, err
	}

	if err := keepMachineFiles(dir, fresh); err != nil {
		return RestoreResult{}, err
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 { // also without a store, which may have been moved away
		done.PreviousDir = dir + ".before-" + time.Now().UTC().Format("20060102T150405")
		err = replaceDir(dir, fresh, done.PreviousDir)
	} else if err = os.RemoveAll(dir); err == nil {
		err = os.Rename(fresh, dir)
	}
	return done, errors.Join(err, atomicfile.SyncDir(cfg.DataDir))
}

// keepMachineFiles copies the files that are about this machine from the brain in dir to fresh. So the same command still starts
// the brain, and a restore doesn't open a cluster that has been closed since the backup.
func keepMachineFiles(dir, fresh string) error {
	for _, name := range []string{quorum.JoinedFile, quorum.BindingFile} {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			continue
		}
		if err := atomicfile.WriteFile(filepath.Join(fresh, name), content); err != nil {
			return err
		}
	}
	return nil
}

// prepareStore makes the store in fresh ready to replace the brain in dir.
func prepareStore(dir, fresh string, prepare func(*store.Store) error) (err error) {
	s, err := store.Open(filepath.Join(fresh, storeFile))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()

	if err := quorum.PrepareRestore(context.Background(), dir, s); err != nil {
		return err
	}
	if err := prepare(s); err != nil {
		return err
	}

	saved, err := state.NewCopy(s)
	if err != nil {
		return err
	}
	return saved.Save(fresh)
}

// replaceDir moves dir to previous, and fresh to dir. Where the file system can, there is no moment without dir: after
// a power cut at such a moment, the brain would start from scratch.
func replaceDir(dir, fresh, previous string) error {
	if err := os.Rename(fresh, previous); err != nil {
		return err
	}
	if unix.Renameat2(unix.AT_FDCWD, previous, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE) == nil {
		return nil
	}

	for _, move := range [][2]string{{previous, fresh}, {dir, previous}, {fresh, dir}} {
		if err := os.Rename(move[0], move[1]); err != nil {
			return err
		}
	}
	return nil
}

// extract writes the files of a backup to dir.
func extract(r io.Reader, dir string) (Info, error) {
	buffered := bufio.NewReader(r)
	var z io.Reader = buffered
	if start, err := buffered.Peek(len(backupInfoFile)); err != nil && !errors.Is(err, io.EOF) {
		return Info{}, err
	} else if string(start) != backupInfoFile { // with which WriteState's archive begins
		if z, err = gzip.NewReader(buffered); err != nil {
			return Info{}, app.Invalid("this is not a backup: %v", err)
		}
	}

	limited := &io.LimitedReader{R: z, N: maxBackup}
	t := tar.NewReader(limited)
	label, err := readBackupInfo(t)
	if err != nil {
		return Info{}, err
	}

	space := room{dir: dir}
	for range maxBackupFiles {
		h, err := t.Next()
		switch {
		case errors.Is(err, io.EOF) && limited.N > 0:
			return label, readToEnd(limited)
		case err != nil:
			return Info{}, fmt.Errorf("it is damaged or incomplete: %w", err)
		case h.Typeflag != tar.TypeReg || !filepath.IsLocal(h.Name):
			return Info{}, app.Invalid("it contains %q, which is never part of a backup", h.Name)
		}

		if err := space.reserve(h.Size); err != nil {
			return Info{}, err
		}
		if err := extractFile(t, filepath.Join(dir, filepath.FromSlash(h.Name))); err != nil {
			return Info{}, err
		}
	}

	return Info{}, app.Invalid("it contains more than %d files", maxBackupFiles)
}

// readToEnd reads the rest of the archive, which verifies gzip's checksum.
func readToEnd(r io.Reader) error {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return fmt.Errorf("it is damaged or incomplete: %w", err)
	}
	return nil
}

func readBackupInfo(t *tar.Reader) (l Info, err error) {
	h, err := t.Next()
	if err != nil || h.Name != backupInfoFile {
		return l, app.Invalid("this is not a backup of lattice")
	}
	if err := json.NewDecoder(io.LimitReader(t, 64<<10)).Decode(&l); err != nil {
		return l, app.Invalid("can't read %s: %v", backupInfoFile, err)
	}
	if l.Format < 1 {
		return l, app.Invalid("%s names no format", backupInfoFile)
	}
	if l.Format > backupFormat || l.Schema > store.Schema {
		return l, app.Invalid("it's from a newer version of Lattice: restore it with version %s or later", l.Version)
	}
	return l, nil
}

func extractFile(from io.Reader, path string) error {
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return app.Invalid("it contains %s twice", filepath.Base(path))
	}
	if err != nil {
		return err
	}

	_, err = io.Copy(f, from)
	return errors.Join(err, f.Sync(), f.Close(), atomicfile.SyncDir(filepath.Dir(path)))
}

// verifyBackup checks that a brain can start with the extracted files, and returns the number of apps. The ID of the
// store is changed, too, so that cells keep instances that are newer than the backup. If there were several brains,
// cells then refuse the old brains.
func verifyBackup(dir string, several bool) (apps int, err error) {
	if _, err := os.Stat(filepath.Join(dir, storeFile)); err != nil {
		return 0, app.Invalid("it doesn't contain %s", storeFile)
	}

	s, err := store.Open(filepath.Join(dir, storeFile))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()

	saved, err := checkTrust(s)
	if err != nil {
		return 0, err
	}

	logins := table.Batch{} // some may have been ended since the backup
	if err := logins.DeleteAll(s, server.KindLogins); err != nil {
		return 0, err
	}
	if err := registry.ForgetMissingImages(filepath.Join(dir, state.ImagesDir), s); err != nil {
		return 0, err
	}

	renewID := s.RenewID
	if several {
		renewID = s.Supersede
	}
	desired, err := s.Load()
	return len(desired.Apps), errors.Join(err, s.Check(), renewID(), table.WriteInParts(s, logins), saved.Save(dir))
}

// checkTrust returns an error unless a backup has the cluster's CA and admin token.
func checkTrust(s *store.Store) (state.Copy, error) {
	saved, err := state.NewCopy(s)
	if err == nil && len(saved[auth.KindTrust]) == 0 {
		return nil, app.Invalid("it doesn't contain the cluster's CA and tokens")
	}
	if err != nil {
		return nil, err
	}

	_, err1 := auth.ReadCA(saved)
	_, err2 := auth.ReadAdmin(saved)
	return saved, errors.Join(err1, err2)
}
