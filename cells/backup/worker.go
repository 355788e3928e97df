// Package backup is a cell's side of backups. A backup captures volumes and mounted directories at the same point in
// time, and runs restic on the result. A restore creates a new volume from a backup. The brain has the plans and the
// repositories, see sessions.KindBackUp.
//
// A plain volume is captured as a mirror. Files whose content is in the repository already, because of the previous backup
// or of preload, are only placeholders there. So nothing that the app does after the pause can affect the backup.
//
// A fork is captured in the same way, but into new volumes; see Worker.Fork.
//
// Start reading at Worker.BackUp. A Worker is safe for concurrent use.
package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/diskspace"
	"lattice/internal/du"
	"lattice/internal/restic"
	"lattice/internal/safefs"
)

// Agent keeps containers away from volumes. See the methods of agent.Agent.
type Agent interface {
	RunSnapshotHooks(ctx context.Context, volumes []string) (needed bool, warnings []string)
	WhilePaused(ctx context.Context, volumes []string, why string, limit time.Duration, do func(context.Context) error) error
	WhileUnused(ctx context.Context, ids []string, do func() error) error
	UseVolumes(ctx context.Context, ids []string) (done func(), err error)
	VolumesChanged()
}

// Config configures a Worker.
type Config struct {
	Cell string
	// Dir is the working directory, created on first use; on the same disk as the volumes, so that copies can be
	// reflinks.
	Dir     string
	Volumes cells.VolumeImages
	Agent   Agent
	Disk    *diskspace.Keeper // may be nil
	Log     *slog.Logger

	// OpenGranted returns a handle to a mounted directory if the volume's grant is valid. Nil means that the cell
	// mounts no granted directories.
	OpenGranted func(project string, v app.Volume) (*os.File, error)

	// Only forks need these. OpenHostPath returns a handle to a path if the cell lets apps read it.
	OpenHostPath func(path string) (*os.File, error)
	NFS          NFS
}

// NFS mounts NFS volumes. See cells.Volumes.
type NFS interface {
	Mount(ctx context.Context, v app.Volume, holder string) (dir string, err error)
	Release(holder string) error
}

// The directories in Config.Dir.
const (
	workDir  = "work"  // has one for each session
	cacheDir = "cache" // has restic's cache of each project's repository, which is encrypted, and the index of each source
)

// The caches are deleted when they have grown beyond this.
const (
	cachePercent  = 1 // of the disk
	maxCacheBytes = 1 << 30
)

// A Worker serves the sessions of backups and restores.
type Worker struct {
	cfg   Config
	cache sync.RWMutex // held for reading while restic may use a cache, and for writing to delete them
}

// New returns a Worker, and deletes any working copies that a killed process left behind.
func New(cfg Config) *Worker {
	w := &Worker{cfg: cfg}
	w.remove(filepath.Join(cfg.Dir, workDir))
	if cfg.Disk != nil {
		cfg.Disk.Add(diskspace.Cleaner{Dir: cfg.Dir, Cost: diskspace.Copy, Clean: func(context.Context, func() bool) { w.dropCaches() }})
	}
	return w
}

func (w *Worker) remove(dir string) {
	if err := safefs.RemoveAll(dir); err != nil {
		w.cfg.Log.Error("can't delete the temporary files of a backup", "err", err)
	}
}

func (w *Worker) dropCaches() {
	if w.cache.TryLock() {
		defer w.cache.Unlock()
		w.remove(filepath.Join(w.cfg.Dir, cacheDir))
	}
}

// A job is one session.
type job struct {
	*Worker
	order sessions.BackupOrder
	link  *sessions.BackupLink
	repo  restic.Repository
	dir   *safefs.Dir // the job's directory, which only root can enter

	drafts map[string][]byte // the encrypted snapshots, by ID
}

// run is runJob for work that needs restic.
func (w *Worker) run(ctx context.Context, session sessions.Conn, o sessions.BackupOrder, do func(context.Context, *job) error) error {
	return w.runJob(ctx, session, o, func(ctx context.Context, j *job) error {
		if err := restic.Installed(); err != nil {
			return err
		}
		return do(ctx, j)
	})
}

// runJob calls do with a job, and cleans up after it. The context ends when the session breaks.
func (w *Worker) runJob(ctx context.Context, session sessions.Conn, o sessions.BackupOrder, do func(context.Context, *job) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	link, ctx := sessions.CellBackupLink(ctx, session)
	j := &job{Worker: w, order: o, link: link, repo: restic.Repository{Handler: link.Repository(), Password: o.Password}}
	j.drafts = map[string][]byte{}
	var err error
	dir := filepath.Join(w.cfg.Dir, workDir, app.NewGUID())
	defer w.remove(dir)
	j.dir, err = safefs.Make(dir, 0o700)
	if err != nil {
		return fmt.Errorf("cell %s: %w", w.cfg.Cell, err)
	}
	if err := errors.Join(do(ctx, j), j.dir.Close()); err != nil {
		return fmt.Errorf("cell %s: %w", w.cfg.Cell, err)
	}
	return nil
}

// withCache calls use with the directory of the project's cache.
func (j *job) withCache(ctx context.Context, use func(dir string) error) error {
	all := filepath.Join(j.cfg.Dir, cacheDir)
	defer func() {
		if size, _ := du.Bytes(context.WithoutCancel(ctx), all); size > diskspace.Measure(all).Share(cachePercent, maxCacheBytes) {
			j.dropCaches()
		}
	}()

	j.cache.RLock()
	defer j.cache.RUnlock()

	dir, err := safefs.Make(filepath.Join(all, fmt.Sprintf("%x-", j.order.Project)), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()
	return use(dir.Path("."))
}
