package volumebackup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"golang.org/x/sync/semaphore"

	"lattice/app"
	"lattice/internal/diskspace"
)

// The files for point-in-time recovery, WAL and base backups alike, are at wal/PROJECT/DATABASE/HISTORY/NAME.age. They arrive every
// minute, which is too often for restic. wal_keys.go describes their encryption.
const (
	walDir    = "wal"
	walSuffix = ".age"

	// maxSmallWAL is the size in bytes up to which a file is sent at once. With an unknown size, S3 needs a buffer of partSize.
	maxSmallWAL = 4 << 20
)

var walName = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9._-]*$`)

func isWALName(name string) bool { return len(name) <= 200 && walName.MatchString(name) }

// walDirOf returns the directory of a database. The error is app.ErrInvalid if a database, history or file name is malformed.
func walDirOf(database string, names ...string) (string, error) {
	if !app.IsAppName(database) {
		return "", app.Invalid("invalid name of a database: %.200q", database)
	}
	for _, name := range names {
		if !isWALName(name) {
			return "", app.Invalid("invalid name %.200q in the WAL of %s: use up to 200 letters, digits, dots, dashes and underscores, "+
				"and no dot at the start", name, database)
		}
	}

	name, project := app.SplitName(database)
	return path.Join(walDir, project, name), nil
}

// parseWALPath takes apart a path below walDir. ok is false for keys, temporary files and whatever else PutWAL hasn't made.
func parseWALPath(file string) (database, history, name string, ok bool) {
	parts := strings.Split(file, "/")
	if len(parts) != 4 || !app.IsProjectName(parts[0]) || strings.Contains(parts[1], ".") {
		return "", "", "", false
	}

	database = app.JoinName(parts[1], parts[0])
	name, hasSuffix := strings.CutSuffix(parts[3], walSuffix)
	return database, parts[2], name, hasSuffix && app.IsAppName(database) && isWALName(parts[2]) && isWALName(name)
}

// KeepsWAL reports whether WAL belongs at the location: a passphrase is set, and the location is on another machine. It never waits
// for the storage. The other methods for WAL work at any location.
func (s *Store) KeepsWAL() bool { return s.HasPassphrase() && s.at.Load().shared }

// ListWAL returns the sorted names of a database's files, by history. database is a unique app name.
func (s *Store) ListWAL(ctx context.Context, database string) (map[string][]string, error) {
	dir, err := walDirOf(database)
	if err != nil {
		return nil, err
	}

	all := map[string][]string{}
	err = s.eachWAL(ctx, dir, func(_, history, name string) { all[history] = append(all[history], name) })
	for _, names := range all {
		slices.Sort(names)
	}
	return all, err
}

// WALDatabases returns the sorted unique names of the databases that have files. It lists all of these files.
func (s *Store) WALDatabases(ctx context.Context) ([]string, error) {
	var all []string
	err := s.eachWAL(ctx, walDir, func(database, _, _ string) { all = append(all, database) })
	slices.Sort(all)
	return slices.Compact(all), err
}

func (s *Store) eachWAL(ctx context.Context, dir string, visit func(database, history, name string)) error {
	entries, err := s.files().list(ctx, dir, true)
	if err != nil {
		return fmt.Errorf("list the WAL in %s: %w", s.where(), err)
	}

	for _, e := range entries {
		if database, history, name, ok := parseWALPath(strings.TrimPrefix(path.Join(dir, e.name), walDir+"/")); ok {
			visit(database, history, name)
		}
	}
	return nil
}

// PutWAL encrypts and stores a file of any size, atomically and durably. If content fails, nothing is left. A name must always stand
// for the same content. history and name consist of up to 200 of [A-Za-z0-9._-], and don't start with a dot; otherwise the error is
// app.ErrInvalid. It is app.ErrDiskFull as for Append, and app.ErrNoBackupPassphrase without a passphrase.
func (s *Store) PutWAL(ctx context.Context, database, history, name string, content io.Reader) error {
	dir, err := walDirOf(database, history, name)
	if err != nil {
		return err
	}
	if err := s.inUse.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.inUse.Release(1)

	key, err := s.walKeyForWriting(ctx)
	if err != nil {
		return err
	}

	err = s.writeWAL(ctx, dir, boundKey{[]*age.X25519Identity{key}, path.Join(dir, history, name+walSuffix)}, content)
	if err == nil {
		return nil
	}

	_ = s.tidyWAL(ctx, dir) // the next RemoveWAL tries again
	if errors.Is(err, diskspace.ErrFull) {
		return noRoom(err)
	}
	return fmt.Errorf("write the file %s of %s to %s: %w", name, database, s.where(), err)
}

func (s *Store) writeWAL(ctx context.Context, dir string, key boundKey, content io.Reader) error {
	writers := s.walWriters(dir)
	if err := writers.Acquire(ctx, 1); err != nil {
		return err
	}
	defer writers.Release(1)

	source := &strictReader{r: content}
	encrypted, err := age.EncryptReader(source, key)
	if err != nil {
		return err
	}
	if location, ok := s.directory(); ok {
		encrypted = s.cfg.Disk.FairReader(ctx, encrypted, string(location), s.heldByWAL(ctx, location, path.Dir(dir)))
	}

	start, err := io.ReadAll(io.LimitReader(encrypted, maxSmallWAL))
	switch {
	case err != nil:
	case len(start) < maxSmallWAL:
		err = s.files().put(ctx, key.file, bytes.NewReader(start), int64(len(start)))
	default:
		err = s.files().put(ctx, key.file, io.MultiReader(bytes.NewReader(start), encrypted), -1)
	}
	return cmp.Or(source.err, err)
}

// heldByWAL returns the bytes in a project's directory. There may be many files, so they aren't counted while the disk has ample room.
func (s *Store) heldByWAL(ctx context.Context, location directory, project string) (held int64) {
	if space := diskspace.Measure(string(location)); space.Free > space.Total/5 {
		return 0
	}

	all, _ := location.list(ctx, project, true) // if it fails, that is no reason to go without a backup
	for _, e := range all {
		held += e.size
	}
	return held
}

// A strictReader keeps its reader's error to itself, and returns another. Libraries that fill buffers take io.ErrUnexpectedEOF for
// the end of the content, and would store what they have got as a whole file.
type strictReader struct {
	r   io.Reader
	err error
}

var errContent = errors.New("the content can't be read")

func (s *strictReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
		return n, errContent
	}
	return n, err
}

// walWriters returns the semaphore for the project of a database's directory. Each write has 1, and tidyWAL has exclusive.
func (s *Store) walWriters(dir string) *semaphore.Weighted {
	writers, _ := s.walProjects.LoadOrStore(path.Dir(dir), semaphore.NewWeighted(exclusive))
	return writers.(*semaphore.Weighted)
}

// OpenWAL returns the content of a file, and its size in bytes. If the file is damaged or cut off, either OpenWAL fails, or reading
// does before size bytes have arrived. The error is app.ErrNotFound if there is no such file. OpenWAL writes nothing.
func (s *Store) OpenWAL(ctx context.Context, database, history, name string) (content io.ReadCloser, size int64, err error) {
	dir, err := walDirOf(database, history, name)
	if err != nil {
		return nil, 0, err
	}

	key := boundKey{file: path.Join(dir, history, name+walSuffix)}
	explain := func(err error) error { return fmt.Errorf("read %s from %s: %w", key.file, s.where(), err) }
	f, stored, err := s.files().open(ctx, key.file, 0, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, fmt.Errorf("the file %s of %s was %w in %s", name, database, app.ErrNotFound, s.where())
	}
	if err != nil {
		return nil, 0, explain(err)
	}

	if key.identities, err = s.walKeysForReading(ctx); err != nil {
		f.Close()
		return nil, 0, err
	}
	plain, size, err := decryptWAL(f, stored, key)
	if err != nil {
		f.Close()
		return nil, 0, explain(err)
	}

	read := func(p []byte) (int, error) {
		n, err := plain.Read(p)
		if err != nil && err != io.EOF {
			err = explain(err)
		}
		return n, err
	}
	return readCloser{readFunc(read), f.Close}, size, nil
}

// Sizes in the format of age, in bytes. A file has a header, a nonce, and one or more chunks that each end with a tag.
const (
	ageNonce  = 16
	ageChunk  = 64 << 10
	ageTag    = 16
	maxHeader = 4 << 10 // of our files
)

// decryptWAL returns the content of a file that has stored bytes, and the size of that content.
func decryptWAL(f io.Reader, stored int64, key boundKey) (io.Reader, int64, error) {
	in := bufio.NewReaderSize(f, maxHeader)
	start, err := in.Peek(maxHeader)
	if err != nil && err != io.EOF {
		return nil, 0, err
	}
	header, err := age.ExtractHeader(bytes.NewReader(start))
	if err != nil {
		return nil, 0, errors.New("it is damaged: it doesn't begin with a header of age")
	}
	plain, err := age.Decrypt(in, key)
	if err != nil {
		return nil, 0, fmt.Errorf("it is damaged, or Lattice hasn't written it: %w", err)
	}

	payload := stored - int64(len(header)) - ageNonce
	chunks := (payload + ageChunk + ageTag - 1) / (ageChunk + ageTag)
	r := &sizedReader{plain, max(0, payload-chunks*ageTag)}
	if r.left == 0 { // the caller may never read
		return r, 0, r.checkEnd()
	}
	return r, r.left, nil
}

// A sizedReader holds back the last bytes until it has seen the end. age only notices a cut between two chunks when it is asked
// for more, which a caller who knows the size doesn't do.
type sizedReader struct {
	r    io.Reader
	left int64 // bytes
}

func (s *sizedReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.left -= int64(n)
	if err == nil && s.left == 0 {
		if err := s.checkEnd(); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (s *sizedReader) checkEnd() error {
	if _, err := io.ReadFull(s.r, make([]byte, 1)); err != io.EOF {
		return fmt.Errorf("it is damaged or cut off: %w", cmp.Or(err, errors.New("it is longer than its size")))
	}
	return nil
}

// RemoveWAL deletes files in the order of names; those that are missing are no error. It also deletes the database's empty
// directories, and what interrupted writes have left, unless a file of the project is being written.
func (s *Store) RemoveWAL(ctx context.Context, database, history string, names []string) error {
	dir, err := walDirOf(database, append([]string{history}, names...)...)
	if err != nil {
		return err
	}
	if err := s.inUse.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.inUse.Release(1)

	for _, name := range names {
		if err := s.removeIfPresent(ctx, path.Join(dir, history, name+walSuffix)); err != nil {
			return fmt.Errorf("delete the file %s of %s from %s: %w", name, database, s.where(), err)
		}
	}
	if err := s.tidyWAL(ctx, dir); err != nil {
		return fmt.Errorf("clean up the WAL of %s in %s: %w", database, s.where(), err)
	}
	return nil
}

func (s *Store) removeIfPresent(ctx context.Context, name string) error {
	if err := s.files().remove(ctx, name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// tidyWAL deletes the temporary files and the empty directories of a database.
func (s *Store) tidyWAL(ctx context.Context, dir string) error {
	writers := s.walWriters(dir)
	if !writers.TryAcquire(exclusive) {
		return nil
	}
	defer writers.Release(exclusive)

	histories, err := s.files().list(ctx, dir, false)
	if err != nil {
		return err
	}

	for _, history := range histories {
		if !isWALName(history.name) {
			continue
		}
		if err := s.tidyDir(ctx, path.Join(dir, history.name)); err != nil {
			return err
		}
	}
	if err := s.tidyDir(ctx, dir); err != nil {
		return err
	}
	return s.tidyDir(ctx, path.Dir(dir))
}

// tidyDir deletes the temporary files of WAL in a directory, and then the directory if it has nothing else.
func (s *Store) tidyDir(ctx context.Context, dir string) error {
	entries, err := s.files().list(ctx, dir, false)
	if err != nil {
		return err
	}

	isEmpty := true
	for _, e := range entries {
		if !isTemporary(e.name) || !strings.Contains(e.name, walSuffix+"-") {
			isEmpty = false
		} else if err := s.removeIfPresent(ctx, path.Join(dir, e.name)); err != nil {
			return err
		}
	}
	if !isEmpty {
		return nil
	}
	return s.removeIfPresent(ctx, dir)
}
