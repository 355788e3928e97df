package volumebackup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/table"
)

// A location is where a Store keeps its files.
type location struct {
	files      files
	name       string // Config.Location
	s3Endpoint string // empty unless it's in S3
	shared     bool   // IsShared, when it was opened

	checked atomic.Pointer[formatCheck] // the last one; see guarded
}

func openLocation(cfg Config) (at *location, err error) {
	at = &location{name: cfg.Location, shared: IsShared(cfg.Location)}
	switch scheme, rest, _ := strings.Cut(cfg.Location, "://"); scheme {
	case "s3":
		at.s3Endpoint = cfg.S3Endpoint
		at.files, err = openS3(cfg, rest)
	case "sftp":
		at.files, err = openSFTP(cfg)
	default:
		at.files, err = openDirectory(cfg.Location)
		return at, err
	}

	at.files = watched{at.files, cmp.Or(cfg.StallTimeout, time.Minute)}
	return at, err
}

func (s *Store) files() files  { return guarded{s.at.Load()} }
func (s *Store) where() string { return s.at.Load().name }

// directory returns the location, unless it's on a server.
func (s *Store) directory() (directory, bool) {
	dir, ok := s.at.Load().files.(directory)
	return dir, ok
}

// Location returns where the backups are now, in the form of Config.Location.
func (s *Store) Location() string { return s.where() }

// OnBrain returns Config.Brain if the location is on this machine's own disks, and otherwise "". It never waits for the storage.
func (s *Store) OnBrain() string {
	if s.at.Load().shared {
		return ""
	}
	return s.cfg.Brain
}

// Disk says which of this machine's data is on the same disk as the location.
func (s *Store) Disk() (disk app.BackupDisk) {
	at := s.at.Load()
	if at.shared {
		return disk
	}

	disk.HasState = OnSameDisk(at.name, s.cfg.StateDir)
	if _, err := os.Stat(s.cfg.VolumesDir); err == nil && OnSameDisk(at.name, s.cfg.VolumesDir) {
		disk.Cell = s.cfg.Brain
	}
	return disk
}

// A Relocation is a change of location. All fields but NoCopy are required.
type Relocation struct {
	To       Config                  // only the location and the credentials are used
	NoCopy   bool                    // leave the existing backups behind, without reading the old location
	Save     func() error            // stores the new location durably
	Progress func(done, total int64) // in bytes
}

// Relocate copies the backups to another location, and uses that from then on. The old location isn't changed, and stays
// in use if anything fails before Save has succeeded; another call then skips the files that have arrived. Backups go on while
// most of the data is copied. For the rest, Relocate waits until none is running, and new ones wait for it.
func (s *Store) Relocate(ctx context.Context, m Relocation) error {
	to, err := Open(m.To, &table.Memory{})
	if err != nil {
		return err
	}

	return s.change(ctx, func() error {
		c := &copier{from: s, to: to, progress: m.Progress}
		onlyCredentials := s.where() == to.where() && s.at.Load().s3Endpoint == to.at.Load().s3Endpoint
		copies := !m.NoCopy && !onlyCredentials
		if err := c.checkTarget(ctx, copies); err != nil {
			return err
		}
		if copies {
			if err := c.copy(ctx, false); err != nil {
				return err
			}
		}

		if err := s.awaitIdle(ctx); err != nil {
			return err
		}
		defer s.inUse.Release(exclusive)

		if copies {
			if err := c.copy(ctx, true); err != nil {
				return err
			}
		}
		if err := s.saveLocation(m); err != nil {
			return err
		}

		s.at.Store(to.at.Load())
		if onlyCredentials && !m.NoCopy {
			return nil
		}
		if err := s.adoptLocation(context.WithoutCancel(ctx)); err != nil {
			return fmt.Errorf("backups go to %s now, but: %w", s.where(), err)
		}
		return nil
	})
}

// awaitIdle acquires all of s.inUse. It doesn't queue, for the reason given in enter.
func (s *Store) awaitIdle(ctx context.Context) error {
	for !s.inUse.TryAcquire(exclusive) {
		for _, r := range s.recorded() {
			s.interruptUpkeep(r)
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// adoptLocation brings the records in line with a new location, and has its repositories checked soon.
func (s *Store) adoptLocation(ctx context.Context) error {
	err := s.forgetAbsent(ctx)
	for _, r := range s.recorded() {
		err = errors.Join(err, s.update(r, func(rec *record) {
			rec.CheckAt = time.Now().UTC().Add(firstCheck)
			rec.CheckedAt = time.Time{}
		}))
	}
	return err
}

// A copier copies backups from one location to another.
type copier struct {
	from, to *Store
	progress func(done, total int64)
	done     int64 // bytes
}

// checkTarget fails unless the new location can be written, and the passphrase opens the repositories and the WAL that only it has.
func (c *copier) checkTarget(ctx context.Context, copies bool) error {
	err := c.probeTarget(ctx)
	if errors.Is(err, syscall.EROFS) {
		err = fmt.Errorf("%w; if the brain is a service without a cell, add the directory to ReadWritePaths with 'systemctl edit lattice'", err)
	}
	if err != nil {
		return app.Invalid("the brain can't write to %s: %v", c.to.where(), err)
	}

	others, err := c.to.repositories(ctx)
	if err != nil || !c.from.HasPassphrase() {
		return err
	}

	others = slices.DeleteFunc(others, func(r *repository) bool { return copies && c.from.keyID(r) != "" }) // see planRepository
	const advice = "choose another location, or first make that the cluster's passphrase " +
		"with 'ltc volume backups passphrase --change --passphrase-file FILE'"
	if err := c.to.testPassphrase(ctx, others, c.from.passphrase(), advice); err != nil {
		return err
	}

	theirs, err := c.to.walKeyFiles(ctx)
	if err != nil {
		return err
	}
	if copies && len(theirs) > 0 { // see planWAL
		ours, err := c.from.walKeyFiles(ctx)
		if err != nil {
			return fmt.Errorf("%w; --no-copy changes the location without copying the backups", err)
		}
		theirs = slices.DeleteFunc(theirs, func(file string) bool { return hasKeyID(ours, file) })
	}
	return c.to.testWALPassphrase(ctx, theirs, c.from.passphrase(), advice)
}

// hasKeyID reports whether any of the WAL's key files is for the same identity as another file.
func hasKeyID(keys []string, file string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return walKeyID(key) == walKeyID(file) })
}

// probeTarget writes a file to the new location, and deletes it.
func (c *copier) probeTarget(ctx context.Context) error {
	probe := ".probe-" + rand.Text()
	if err := c.to.files().put(ctx, probe, strings.NewReader("\n"), 1); err != nil {
		return err
	}
	return c.to.files().remove(ctx, probe)
}

// A copyPlan is what the new location needs. Its names are relative to the location.
type copyPlan struct {
	files     []entry  // in an order that leaves the backups intact at any point
	staleKeys []string // of earlier passphrases, in an earlier copy
}

// copy copies the files that the new location lacks. Before the final pass, backups may be added and pruned, so
// it leaves out the indexes and snapshots, which refer to other files.
func (c *copier) copy(ctx context.Context, final bool) error {
	p, err := c.plan(ctx, final)
	if err != nil {
		return fmt.Errorf("%w; --no-copy changes the location without copying the backups", err)
	}

	total := c.done
	for _, e := range p.files {
		total += e.size
	}
	if dir, ok := c.to.directory(); ok {
		if err := c.from.cfg.Disk.Need(ctx, string(dir), total-c.done); err != nil {
			return app.DiskFull("the backups don't fit in %s: %v; free up space there, or leave them behind with --no-copy", dir, err)
		}
	}

	for _, e := range p.files {
		c.progress(c.done, total)
		err := c.copyFile(ctx, e.name)
		if isPruned := !final && errors.Is(err, fs.ErrNotExist); err != nil && !isPruned {
			return fmt.Errorf("copy %s from %s to %s: %w; try again, or leave the backups behind with --no-copy",
				e.name, c.from.where(), c.to.where(), err)
		}
		c.done += e.size
	}

	for _, name := range p.staleKeys {
		if err := c.to.files().remove(ctx, name); err != nil {
			return fmt.Errorf("delete an outdated key from %s: %w", c.to.where(), err)
		}
	}
	return nil
}

func (c *copier) plan(ctx context.Context, final bool) (p copyPlan, err error) {
	all, err := c.from.completeRepositories(ctx)
	if err != nil {
		return p, err
	}
	for _, r := range all {
		if err := c.planRepository(ctx, &p, r, final); err != nil {
			return p, err
		}
	}

	if err := c.planWAL(ctx, &p, final); err != nil {
		return p, err
	}

	archives, err := c.from.archives(ctx)
	if err != nil {
		return p, err
	}

	lacking, _, err := c.compare(ctx, "", false)
	for _, b := range archives {
		for _, name := range []string{b.Name + archiveSuffix, b.Name + manifestSuffix} {
			if i := slices.IndexFunc(lacking, func(e entry) bool { return e.name == name }); i >= 0 {
				p.files = append(p.files, lacking[i])
			}
		}
	}
	return p, err
}

// planRepository adds a repository to p. The new location may have an earlier copy of it, but no other repository of that name.
func (c *copier) planRepository(ctx context.Context, p *copyPlan, r *repository, final bool) error {
	ours, err := c.from.readSmall(ctx, path.Join(r.dir, configFile))
	if err != nil {
		return fmt.Errorf("read %s: %w", c.from.place(r), err)
	}

	theirs, err := c.to.readSmall(ctx, path.Join(r.dir, configFile))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = c.to.leftovers(ctx, r)
	} else if err == nil && !bytes.Equal(ours, theirs) {
		err = app.Conflict("%s already has other backups, and the two can't be merged: choose an empty location", c.to.place(r))
	}
	if err != nil {
		return err
	}

	lacking, surplus, err := c.compare(ctx, r.dir, true)
	if err != nil {
		return err
	}

	isKind := func(name, kind string) bool { return strings.HasPrefix(name+"/", path.Join(r.dir, kind)+"/") }
	kinds := []string{keyFiles, configFile, dataFiles}
	if final {
		kinds = append(kinds, indexFiles, snapshotFiles)
	}
	for _, kind := range kinds {
		for _, e := range lacking {
			if isKind(e.name, kind) {
				p.files = append(p.files, e)
			}
		}
	}

	stale := slices.DeleteFunc(surplus, func(name string) bool { return !isKind(name, keyFiles) })
	if !final || len(stale) == 0 || !c.from.HasPassphrase() {
		return nil
	}

	// If our keys are damaged or outdated, those may be the only ones that work.
	ok, err := c.from.opens(ctx, r, "", c.from.passphrase())
	if ok {
		p.staleKeys = append(p.staleKeys, stale...)
	}
	return err
}

// planWAL adds the WAL to p, with the keys first. The new location may have an earlier copy, or other WAL with the same passphrase.
func (c *copier) planWAL(ctx context.Context, p *copyPlan, final bool) error {
	lacking, surplus, err := c.compare(ctx, walDir, true)
	if err != nil {
		return err
	}

	var keys, files []entry
	for _, e := range lacking {
		if walKeyID(e.name) != "" {
			keys = append(keys, e)
		} else if _, _, _, ok := parseWALPath(strings.TrimPrefix(e.name, walDir+"/")); ok {
			files = append(files, e)
		}
	}
	p.files = slices.Concat(p.files, keys, files)

	if !final || len(surplus) == 0 || !c.from.HasPassphrase() {
		return nil
	}

	working, _, err := c.from.openWALKeys(ctx, c.from.passphrase())
	for _, file := range surplus {
		if slices.ContainsFunc(working, func(k walKey) bool { return walKeyID(k.file) == walKeyID(file) }) {
			p.staleKeys = append(p.staleKeys, file)
		}
	}
	return err
}

// compare returns the files in dir that the new location lacks or has with another size, and those that only it has.
func (c *copier) compare(ctx context.Context, dir string, deep bool) (lacking []entry, surplus []string, err error) {
	ours, err := c.from.files().list(ctx, dir, deep)
	if err != nil {
		return nil, nil, fmt.Errorf("list the backups in %s: %w", c.from.where(), err)
	}
	theirs, err := c.to.files().list(ctx, dir, deep)
	if err != nil {
		return nil, nil, fmt.Errorf("list the backups in %s: %w", c.to.where(), err)
	}

	sizes := map[string]int64{}
	for _, e := range theirs {
		sizes[e.name] = e.size
	}

	for _, e := range ours {
		if size, has := sizes[e.name]; (!has || size != e.size) && !isTemporary(e.name) {
			lacking = append(lacking, entry{path.Join(dir, e.name), e.size})
		}
		delete(sizes, e.name)
	}
	for name := range sizes {
		surplus = append(surplus, path.Join(dir, name))
	}
	return lacking, surplus, nil
}

// copyFile verifies what has a checksum, so that a damaged file never replaces an intact one.
func (c *copier) copyFile(ctx context.Context, name string) error {
	f, size, err := c.from.files().open(ctx, name, 0, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	summed := &summedReader{r: f, sum: sha256.New(), left: size}
	if id := path.Base(name); isID(id) {
		summed.want = id
	} else if strings.HasPrefix(name, walDir+"/") && size > partSize {
		size = -1 // as for an archive
	} else if archive, _ := strings.CutSuffix(strings.TrimSuffix(name, manifestSuffix), archiveSuffix); archive != name {
		b, err := c.from.manifest(ctx, archive)
		if err != nil {
			return err
		}
		if name == archive+archiveSuffix {
			summed.want = b.SHA256
			size = -1 // S3 only takes large files in parts
		}
	}

	source := &strictReader{r: summed}
	var content io.Reader = source
	if dir, ok := c.to.directory(); ok {
		content = c.from.cfg.Disk.Reader(ctx, content, string(dir))
	}
	err = c.to.files().put(ctx, name, content, size)
	return cmp.Or(source.err, err)
}
