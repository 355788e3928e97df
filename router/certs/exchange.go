package certs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/notify"
	"lattice/internal/table"
)

// KindItems is the kind of the shared items' rows in the store. These rows contain private keys.
const KindItems = "acme"

const (
	maxItems     = 10_000   // and as many locks
	maxItemBytes = 32 << 10 // a certificate with its chain and key has about 5 KiB
	maxAllBytes  = 64 << 20 // of all items, since any cell can add some
	maxNameBytes = 600      // a CA's URL and a host name
	listWait     = 20 * time.Second
)

// An Exchange keeps the ACME items that routers share in the store, and their locks in memory. The leader has a new
// Exchange for each term. The methods are safe for concurrent use.
type Exchange struct {
	items   *table.Table[storedItem]
	changed notify.Broadcast

	mu       sync.Mutex // guards what follows
	revision string
	locks    map[string]lease
}

type storedItem struct {
	Files   item
	Expires time.Time `json:",omitzero"`
}

type lease struct {
	router string
	until  time.Time
}

// OpenExchange loads the items. Damaged items count as missing, so routers upload their copies.
func OpenExchange(store table.Store) (*Exchange, error) {
	items, err := table.Open[storedItem](store, KindItems)
	return &Exchange{items: items, revision: app.NewGUID(), locks: map[string]lease{}}, err
}

// Do carries out the request of a router. The error is app.ErrInvalid for a malformed request or at a limit, or comes
// from the store.
func (x *Exchange) Do(ctx context.Context, router string, r wire.ACMERequest) (resp wire.ACMEResponse, err error) {
	if r.Operation != wire.ACMEList && (len(r.Name) > maxNameBytes || !fs.ValidPath(r.Name) || r.Name == ".") {
		return resp, app.Invalid("%.100q is not the name of an ACME item or lock", r.Name)
	}

	switch r.Operation {
	case wire.ACMEGet:
		it, _ := x.items.Get(r.Name)
		resp.Files = it.Files
	case wire.ACMEPut:
		err = x.announce(x.put(r.Name, storedItem{r.Files, r.Expires}))
	case wire.ACMEDelete:
		err = x.announce(x.items.Delete(r.Name))
	case wire.ACMEList:
		resp = x.list(ctx, r.Revision)
	case wire.ACMELock, wire.ACMEUnlock:
		resp.Locked = x.setLock(router, r.Name, r.Operation == wire.ACMELock)
	default:
		err = app.Invalid("%.20q is not an operation on ACME items", r.Operation)
	}

	return resp, err
}

// put stores an item, and deletes some that have expired.
func (x *Exchange) put(name string, it storedItem) error {
	size := it.Files.size()
	for file := range it.Files {
		if !isFileName(file) {
			return app.Invalid("%.100q is not the name of a file", file)
		}
	}

	if size == 0 || size > maxItemBytes {
		return app.Invalid("the ACME item %s has %d bytes, but must have 1 to %d", name, size, maxItemBytes)
	}

	return x.items.Change(func(changes map[string]*storedItem) error {
		count := 1
		total := size
		now := time.Now()
		for other, old := range x.items.All() {
			if !old.Expires.IsZero() && now.After(old.Expires) && len(changes) < 100 {
				changes[other] = nil
			} else if other != name {
				count, total = count+1, total+old.Files.size()
			}
		}
		if count > maxItems || total > maxAllBytes {
			return app.Invalid("routers can share %d certificates with %d MiB in all, and have no room for more", maxItems, maxAllBytes>>20)
		}

		changes[name] = &it
		return nil
	})
}

func isFileName(name string) bool {
	return fs.ValidPath(name) && name != "." && !strings.Contains(name, "/")
}

// announce wakes the requests that wait in list, unless a change has failed with err.
func (x *Exchange) announce(err error) error {
	if err == nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.revision = app.NewGUID()
		x.changed.Notify()
	}
	return err
}

func (x *Exchange) list(ctx context.Context, known string) wire.ACMEResponse {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()

	for {
		x.mu.Lock()
		revision := x.revision
		changed := x.changed.Changed()
		x.mu.Unlock()

		if revision != known {
			digests := map[string]string{}
			for name, it := range x.items.All() {
				digests[name] = it.Files.digest()
			}
			return wire.ACMEResponse{Items: digests, Revision: revision}
		}

		select {
		case <-ctx.Done():
			return wire.ACMEResponse{Revision: known}
		case <-changed:
		}
	}
}

// setLock takes or releases a lock for a router, and reports whether the router has it afterwards.
func (x *Exchange) setLock(router, name string, take bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()

	now := time.Now()
	maps.DeleteFunc(x.locks, func(_ string, l lease) bool { return now.After(l.until) })
	if l, held := x.locks[name]; (held && l.router != router) || (!held && len(x.locks) >= maxItems) {
		return false
	}

	delete(x.locks, name)
	if take {
		x.locks[name] = lease{router, now.Add(wire.ACMELockTime)}
	}
	return take
}

// An item is files that belong together, by name.
type item map[string][]byte

// size returns about how many bytes the item takes.
func (it item) size() (n int) {
	for name, data := range it {
		n += len(name) + len(data) + 16
	}
	return n
}

func (it item) digest() string {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(it)) {
		fmt.Fprintf(h, "%q %d %s", name, len(it[name]), it[name])
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}
