package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distribution/distribution/v3"
	"github.com/distribution/distribution/v3/configuration"
	"github.com/distribution/distribution/v3/registry/handlers"
	"github.com/distribution/distribution/v3/registry/storage"
	"github.com/opencontainers/go-digest"
	"github.com/sirupsen/logrus"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
	"lattice/internal/ratelimit"
)

// StorageConfig configures a Storage.
type StorageConfig struct {
	Dir  string            // directory for layers and manifests
	Disk *diskspace.Keeper // makes room for uploads, downloads and copies, which fail without enough room
	Log  *slog.Logger

	// Name is this brain's name in the result of Brains.
	Name string

	// Brains returns all brains, and a channel that is closed when the brains or their leader change. The function must
	// not block. Nil means that there are no other brains.
	Brains func() ([]app.Brain, <-chan struct{})

	// Client sends requests to the Handler of another brain, at that brain's app.Brain.API.
	Client *http.Client
}

// A Storage holds the images on a brain's disk. A Storage lives as long as the process, whether or not the brain leads,
// and is safe for concurrent use.
type Storage struct {
	// These are as in StorageConfig.
	dir    string
	disk   *diskspace.Keeper
	log    *slog.Logger
	name   string
	brains func() ([]app.Brain, <-chan struct{})
	client *http.Client

	store   distribution.Namespace
	driver  *disk
	handler *handlers.App // shared by all terms, because the handler starts goroutines that never end

	term atomic.Pointer[Registry] // nil unless this brain leads; only set with gcLock held

	uploads     uploadTable
	openUploads ratelimit.Slots[string]        // a slot for each upload, by path
	fetching    ratelimit.Slots[digest.Digest] // one for each blob that is being copied from another brain

	unclaimed sync.Map // parts of pushes that no manifest has named since: pushedPart by digest.Digest
	requested sync.Map // by digest.Digest: blobs that the leader has told this brain to copy since it last asked for the list

	// gcLock is held for writing during garbage collection, and for reading while something is stored or found to be in
	// use. Readers never wait for a transfer, and don't nest: the collection waits for current readers, and new readers
	// wait for the collection.
	gcLock sync.RWMutex

	stateMu       sync.Mutex           // guards the fields below
	lastUsed      map[string]time.Time // when an image was last pulled or resolved, by its ImageKey
	stopFollowing context.CancelFunc   // ends the current round of Run
}

// OpenStorage opens the images in cfg.Dir, and creates the directory if necessary. The caller must close the Storage.
func OpenStorage(cfg StorageConfig) (*Storage, error) {
	quiet := logrus.StandardLogger() // the distribution library logs to nothing else
	quiet.SetOutput(io.Discard)
	if cfg.Brains == nil {
		cfg.Brains = func() ([]app.Brain, <-chan struct{}) { return nil, nil }
	}

	s := &Storage{
		dir:           cfg.Dir,
		disk:          cfg.Disk,
		log:           cfg.Log,
		name:          cfg.Name,
		brains:        cfg.Brains,
		client:        cfg.Client,
		uploads:       uploadTable{byOwner: map[string][]*upload{}},
		stopFollowing: func() {},
	}

	s.openUploads.PerKey = 1
	s.fetching.PerKey = 1
	s.driver = newDisk(cfg.Dir, cfg.Log, s.currentCatalog)
	c := &configuration.Configuration{Storage: configuration.Storage{
		diskDriver: {"disk": s.driver},
		"delete":   {"enabled": true},
		"redirect": {"disable": true},
		"maintenance": {"uploadpurging": map[any]any{
			"enabled": true, "age": "24h", "interval": "6h", "dryrun": false,
		}},
	}}

	c.Log.AccessLog.Disabled = true
	c.Validation.Manifests.Indexes.Platforms = "none" // of a multi-platform image, only the cells' platforms are downloaded
	c.Catalog.MaxEntries = 1000

	var err error
	if s.store, err = storage.NewRegistry(context.Background(), s.driver, storage.EnableDelete); err != nil {
		return nil, fmt.Errorf("open the registry in %s: %w", cfg.Dir, err)
	}

	s.deleteUploads(0)                                    // only the process that has started an upload can continue it
	if err := os.RemoveAll(s.incomingDir()); err != nil { // incomplete downloads of a process that was killed
		return nil, err
	}
	if err := errors.Join(atomicfile.MkdirAll(s.incomingDir(), 0o700), s.loadLastUsed()); err != nil {
		return nil, err
	}

	s.handler = handlers.NewApp(context.Background(), c)
	s.addCleaners()
	return s, nil
}

// Close releases the storage. The Registry of the last term must have been closed.
func (s *Storage) Close() error { return s.handler.Shutdown() }

// beginTerm calls prepare with gcLock held, and then lets r decide what is on the disk. No list of an earlier leader is
// applied afterwards.
func (s *Storage) beginTerm(r *Registry, prepare func() error) error {
	s.stateMu.Lock()
	s.stopFollowing()
	s.stateMu.Unlock()

	s.gcLock.Lock()
	defer s.gcLock.Unlock()

	if err := prepare(); err != nil {
		return err
	}

	s.term.Store(r)
	return nil
}

// currentCatalog returns nil unless this brain leads.
func (s *Storage) currentCatalog() *catalog {
	if r := s.term.Load(); r != nil {
		return r.catalog
	}
	return nil
}

// otherBrains returns all brains except this brain.
func (s *Storage) otherBrains() (others []app.Brain) {
	all, _ := s.brains()
	for _, b := range all {
		if b.Name != s.name {
			others = append(others, b)
		}
	}
	return others
}
