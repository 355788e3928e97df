package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/certmagic"

	"lattice/app/wire"
	"lattice/internal/backoff"
)

const (
	exchangeTimeout = 3 * time.Second // after that, a router goes on with its own files
	lockRetry       = 250 * time.Millisecond
	challengeLife   = time.Hour
	maxLookups      = 16 // for other routers' challenges at once, which anybody on the internet can cause
)

// An ExchangeFunc calls the leader's Exchange.
type ExchangeFunc func(context.Context, wire.ACMERequest) (wire.ACMEResponse, error)

// A sharedStorage is certmagic's storage: this router's own files, kept in sync with the other routers' through the
// Exchange. While the Exchange can't be reached, the router works alone.
//
// An item is a directory, so that a certificate never gets the wrong key. A challenge is a separate item, and only in
// the Exchange.
type sharedStorage struct {
	*certmagic.FileStorage
	exchange ExchangeFunc
	log      *slog.Logger
	lookups  chan struct{} // a semaphore
	reached  atomic.Bool   // the Exchange has answered since the start

	mu      sync.Mutex        // guards what follows, and is held while files are changed
	writing map[string]bool   // items that certmagic has begun to write
	renewed map[string]func() // by lock: stops renewing it
}

func newSharedStorage(dir string, exchange ExchangeFunc, log *slog.Logger) *sharedStorage {
	return &sharedStorage{
		FileStorage: &certmagic.FileStorage{Path: dir},
		exchange:    exchange,
		log:         log,
		lookups:     make(chan struct{}, maxLookups),
		writing:     map[string]bool{},
		renewed:     map[string]func(){},
	}
}

func isChallenge(key string) bool { return path.Base(path.Dir(key)) == "challenge_tokens" }

// isCertificate reports whether an item is certificates/CA/HOST.
func isCertificate(name string) bool {
	return strings.HasPrefix(name, "certificates/") && strings.Count(name, "/") == 2
}

// isAccount reports whether an item is acme/CA/users/EMAIL.
func isAccount(name string) bool {
	parts := strings.Split(name, "/")
	return len(parts) == 4 && parts[0] == "acme" && parts[2] == "users"
}

// complete reports whether an item has all files. For a certificate, expires is the end of the validity period.
func (it item) complete(name string) (expires time.Time, ok bool) {
	byExt := map[string][]byte{}
	for file, data := range it {
		if !isFileName(file) || !isIntact(file, data) {
			return expires, false
		}
		byExt[path.Ext(file)] = data
	}

	if ok = byExt[".json"] != nil && byExt[".key"] != nil; !ok || !isCertificate(name) {
		return expires, ok && isAccount(name)
	}

	pair, err := tls.X509KeyPair(byExt[".crt"], byExt[".key"])
	if err != nil {
		return expires, false
	}
	return pair.Leaf.NotAfter, true
}

// compareCopies decides which copy of an item wins: the shared copy, unless that copy is incomplete or a certificate
// that ends earlier. At most one result is true.
func compareCopies(name string, own, shared item, now time.Time) (upload, download bool) {
	ownEnd, ownOK := own.complete(name)
	sharedEnd, sharedOK := shared.complete(name)
	if ownOK && (!sharedOK || ownEnd.After(sharedEnd)) {
		return ownEnd.IsZero() || ownEnd.After(now), false
	}
	return false, sharedOK && own.digest() != shared.digest()
}

func (s *sharedStorage) call(ctx context.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	resp, err := s.exchange(ctx, r)
	if err != nil {
		s.log.Debug("the leader doesn't share ACME items now", "item", r.Name, "err", err)
	}
	return resp, err
}

// own returns this router's copy of an item, without the files that can't be read.
func (s *sharedStorage) own(ctx context.Context, name string) item {
	keys, _ := s.List(ctx, name, false)
	it := item{}
	for _, key := range keys {
		if ext := path.Ext(key); ext != ".json" && ext != ".key" && ext != ".crt" {
			continue
		}
		if data, err := s.FileStorage.Load(ctx, key); err == nil {
			it[path.Base(key)] = data
		}
	}
	return it
}

func (s *sharedStorage) upload(ctx context.Context, name string, it item) error {
	expires, _ := it.complete(name)
	_, err := s.call(ctx, wire.ACMERequest{Operation: wire.ACMEPut, Name: name, Files: it, Expires: expires})
	return err
}

// sync makes the own copy of an item and the shared one the same.
func (s *sharedStorage) sync(ctx context.Context, name string) error {
	if (!isCertificate(name) && !isAccount(name)) || !fs.ValidPath(name) {
		return nil
	}

	shared, err := s.call(ctx, wire.ACMERequest{Operation: wire.ACMEGet, Name: name})
	if err != nil {
		return err
	}

	s.mu.Lock()
	own := s.own(ctx, name)
	upload, download := compareCopies(name, own, shared.Files, time.Now())
	if download && !s.writing[name] {
		for file, data := range shared.Files {
			err = errors.Join(err, s.FileStorage.Store(ctx, path.Join(name, file), data))
		}
	}
	s.mu.Unlock()
	if upload {
		return s.upload(ctx, name, own)
	}
	return err
}

// Load implements certmagic.Storage.
func (s *sharedStorage) Load(ctx context.Context, key string) ([]byte, error) {
	if !isChallenge(key) {
		_ = s.sync(ctx, path.Dir(key)) // follow tries again
		return s.FileStorage.Load(ctx, key)
	}

	select {
	case s.lookups <- struct{}{}:
		defer func() { <-s.lookups }()
		if shared, _ := s.call(ctx, wire.ACMERequest{Operation: wire.ACMEGet, Name: key}); shared.Files[path.Base(key)] != nil {
			return shared.Files[path.Base(key)], nil
		}
	default:
	}
	return nil, fs.ErrNotExist
}

// Exists implements certmagic.Storage.
func (s *sharedStorage) Exists(ctx context.Context, key string) bool {
	_, err := s.Load(ctx, key)
	return !errors.Is(err, fs.ErrNotExist)
}

// Store implements certmagic.Storage. An item is shared as soon as all of its files are stored.
func (s *sharedStorage) Store(ctx context.Context, key string, value []byte) error {
	if isChallenge(key) { // if this fails, only this router can answer, from certmagic's memory
		files := item{path.Base(key): value}
		_, _ = s.call(ctx, wire.ACMERequest{Operation: wire.ACMEPut, Name: key, Files: files, Expires: time.Now().Add(challengeLife)})
		return nil
	}

	name := path.Dir(key)
	s.mu.Lock()
	err := s.FileStorage.Store(ctx, key, value)
	own := s.own(ctx, name)
	_, complete := own.complete(name)
	s.writing[name] = true
	if complete || err != nil {
		delete(s.writing, name)
	}
	s.mu.Unlock()

	if complete && err == nil {
		_ = s.upload(ctx, name, own) // follow tries again
	}
	return err
}

// Delete implements certmagic.Storage. A shared certificate stays: certmagic only deletes a certificate after a failed
// write.
func (s *sharedStorage) Delete(ctx context.Context, key string) error {
	if isChallenge(key) {
		_, _ = s.call(ctx, wire.ACMERequest{Operation: wire.ACMEDelete, Name: key}) // it expires otherwise
		return nil
	}

	for _, name := range []string{key, path.Dir(key)} {
		if isAccount(name) { // the CA has forgotten it, and will say so again if this fails
			_, _ = s.call(ctx, wire.ACMERequest{Operation: wire.ACMEDelete, Name: name})
		}
	}
	return s.FileStorage.Delete(ctx, key)
}

// Lock implements certmagic.Storage. Without the Exchange, Lock only locks out this router's other requests: at worst,
// two routers get a certificate for the same host.
func (s *sharedStorage) Lock(ctx context.Context, name string) error {
	if err := s.FileStorage.Lock(ctx, name); err != nil {
		return err
	}

	take := wire.ACMERequest{Operation: wire.ACMELock, Name: certmagic.StorageKeys.Safe(name)}
	for {
		if resp, err := s.call(ctx, take); err != nil || resp.Locked {
			break
		}
		if !backoff.Sleep(ctx, lockRetry) {
			return errors.Join(ctx.Err(), s.FileStorage.Unlock(ctx, name))
		}
	}

	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for backoff.Sleep(ctx, wire.ACMELockTime/4) {
			_, _ = s.call(ctx, take) // also at a new leader
		}
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewed[name] = func() { stop(); renewing.Wait() }
	return nil
}

// TryLock implements certmagic.TryLocker, which is only used to update renewal times. Routers may do that at once.
func (s *sharedStorage) TryLock(ctx context.Context, name string) (bool, error) {
	return s.FileStorage.TryLock(ctx, name)
}

// Unlock implements certmagic.Storage.
func (s *sharedStorage) Unlock(ctx context.Context, name string) error {
	s.mu.Lock()
	stop := s.renewed[name]
	delete(s.renewed, name)
	s.mu.Unlock()
	if stop != nil {
		stop()
		_, _ = s.call(ctx, wire.ACMERequest{Operation: wire.ACMEUnlock, Name: certmagic.StorageKeys.Safe(name)}) // it ends otherwise
	}
	return s.FileStorage.Unlock(ctx, name)
}

// follow keeps all items in sync with the Exchange until ctx is done, so that this router has every certificate in case
// the leader is lost.
func (s *sharedStorage) follow(ctx context.Context) {
	retry := backoff.Backoff{First: 100 * time.Millisecond, Longest: 10 * time.Second}
	known := ""
	for ctx.Err() == nil {
		all, err := s.exchange(ctx, wire.ACMERequest{Operation: wire.ACMEList, Revision: known})
		if err == nil && all.Revision != known {
			if err = s.syncAll(ctx, all.Items); err != nil && ctx.Err() == nil {
				s.log.Warn("can't share ACME certificates with the other routers, retrying", "err", err)
			}
		}

		known = all.Revision
		if err != nil {
			known = ""
			retry.Sleep(ctx)
			continue
		}

		retry.Reset()
		s.reached.Store(true)
		backoff.Sleep(ctx, lockRetry) // one certificate is several changes
	}
}

// syncAll syncs the items whose copies differ. digests describes the shared copies.
func (s *sharedStorage) syncAll(ctx context.Context, digests map[string]string) error {
	names := map[string]bool{}
	keys, _ := s.List(ctx, "", true) // there may be no directory yet
	for _, name := range keys {
		names[name] = true
	}

	for name := range digests {
		names[name] = true
	}

	for name := range names {
		if (isCertificate(name) || isAccount(name)) && fs.ValidPath(name) && s.own(ctx, name).digest() != digests[name] {
			if err := s.sync(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}
