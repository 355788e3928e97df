package volumebackup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// The files of a repository. All but the config are named by their SHA-256.
const (
	configFile    = "config"
	dataFiles     = "data"
	indexFiles    = "index"
	keyFiles      = "keys"
	lockFiles     = "locks"
	snapshotFiles = "snapshots"
)

const (
	maxFile      = 256 << 20 // bytes; restic aims at 16 MiB
	maxSmallFile = 64 << 10  // bytes of anything but data and indexes
	maxLocks     = 16        // of one access
)

// A refusal is an HTTP status that isn't the storage's fault.
type refusal int

func (r refusal) Error() string { return http.StatusText(int(r)) }

func isID(name string) bool { return len(name) == 64 && strings.Trim(name, "0123456789abcdef") == "" }

// parsePath returns the kind of files that a request is about, and the file's ID, which is empty for a listing.
func parsePath(p string) (kind, id string, ok bool) {
	kind, id, _ = strings.Cut(strings.TrimPrefix(p, "/"), "/")
	if slices.Contains([]string{dataFiles, indexFiles, keyFiles, lockFiles, snapshotFiles}, kind) {
		return kind, id, id == "" || isID(id)
	}
	return kind, id, (kind == configFile || kind == "") && id == ""
}

// file returns where a file is, in restic's default layout.
func (a *Access) file(kind, id string) string {
	if kind == dataFiles {
		return path.Join(a.repo.dir, kind, id[:2], id)
	}
	return path.Join(a.repo.dir, kind, id)
}

func (a *Access) hides(kind, id string) bool {
	return (kind == keyFiles && (id == a.hideKey || (a.onlyKey != "" && id != a.onlyKey))) || (kind == snapshotFiles && a.onlyThese)
}

// ServeHTTP implements version 2 of restic's REST protocol.
func (a *Access) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()

	kind, id, ok := parsePath(r.URL.Path)
	err := error(refusal(http.StatusForbidden))
	switch one := id != "" || kind == configFile; {
	case !ok || a.ctx.Err() != nil:
	case kind == "" && r.Method == http.MethodPost && a.rights == owning: // directories are created with their files
		err = nil
	case kind != "" && !one && r.Method == http.MethodGet:
		err = a.list(ctx, w, kind)
	case one && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		err = a.get(ctx, w, r, kind, id)
	case one && r.Method == http.MethodPost:
		err = a.put(ctx, r, kind, id)
	case id != "" && r.Method == http.MethodDelete:
		err = a.remove(ctx, kind, id)
	}

	status, refused := errors.AsType[refusal](err)
	switch {
	case refused:
		w.WriteHeader(int(status))
	case errors.Is(err, fs.ErrNotExist) && r.Method != http.MethodPost:
		w.WriteHeader(http.StatusNotFound)
	case err != nil && ctx.Err() != nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	case err != nil:
		a.observe(r.Method+r.URL.Path, err)
		w.WriteHeader(http.StatusInternalServerError)
	default:
		a.observe(r.Method+r.URL.Path, nil)
	}
}

func (a *Access) list(ctx context.Context, w http.ResponseWriter, kind string) error {
	type item struct {
		Name string `json:"name"`
		Size int64  `json:"size"`
	}
	entries, err := a.s.files().list(ctx, path.Join(a.repo.dir, kind), kind == dataFiles)
	if err != nil {
		return err
	}

	all := []item{}
	for _, e := range entries {
		if id := path.Base(e.name); isID(id) && !a.hides(kind, id) {
			all = append(all, item{id, e.size})
		}
	}

	a.mu.Lock()
	for id, data := range a.snapshots {
		if kind == snapshotFiles {
			all = append(all, item{id, int64(len(data))})
		}
	}
	a.mu.Unlock()

	w.Header().Set("Content-Type", "application/vnd.x.restic.rest.v2")
	_ = json.NewEncoder(w).Encode(all) // restic notices
	return nil
}

func (a *Access) get(ctx context.Context, w http.ResponseWriter, r *http.Request, kind, id string) error {
	a.mu.Lock()
	data, inMemory := a.snapshots[id]
	a.mu.Unlock()

	offset, length, ok := parseRange(r.Header.Get("Range"))
	switch {
	case inMemory && kind == snapshotFiles:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
		return nil
	case a.hides(kind, id):
		return fs.ErrNotExist
	case !ok:
		return refusal(http.StatusRequestedRangeNotSatisfiable)
	case r.Method == http.MethodHead:
		n, err := a.s.files().size(ctx, a.file(kind, id))
		if err == nil {
			w.Header().Set("Content-Length", strconv.FormatInt(n, 10))
		}
		return err
	}

	f, n, err := a.s.files().open(ctx, a.file(kind, id), offset, length)
	if err != nil {
		return err
	}
	defer f.Close()

	w.Header().Set("Content-Length", strconv.FormatInt(n, 10))
	if offset > 0 || length > 0 {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/*", offset, offset+n-1))
		w.WriteHeader(http.StatusPartialContent)
	}
	if _, err := io.Copy(w, f); err != nil {
		if errors.Is(err, errStalled) {
			a.observe("", err)
		}
		panic(http.ErrAbortHandler)
	}
	return nil
}

// parseRange parses the Range headers that restic sends. A length of 0 means the rest.
func parseRange(header string) (offset, length int64, ok bool) {
	from, to, _ := strings.Cut(strings.TrimPrefix(cmp.Or(header, "0-"), "bytes="), "-")
	first, err := strconv.ParseUint(from, 10, 40)
	if to == "" {
		return int64(first), 0, err == nil
	}
	last, err2 := strconv.ParseUint(to, 10, 40)
	return int64(first), int64(last-first) + 1, err == nil && err2 == nil && last >= first
}

// put writes a file only if the name is the content's checksum, so no request can change an existing file.
func (a *Access) put(ctx context.Context, r *http.Request, kind, id string) error {
	size := r.ContentLength
	large := kind == dataFiles || kind == indexFiles
	switch {
	case a.rights == reading || (a.rights == appending && (kind == configFile || kind == keyFiles)):
		return refusal(http.StatusForbidden)
	case size <= 0 || size > maxFile || (!large && size > maxSmallFile):
		return refusal(http.StatusRequestEntityTooLarge)
	}

	var unreadable atomic.Bool
	summed := &summedReader{r: r.Body, sum: sha256.New(), want: id, left: size}
	var body io.Reader = readFunc(func(p []byte) (int, error) {
		n, err := summed.Read(p)
		if err != nil && err != io.EOF {
			unreadable.Store(true)
		}
		return n, err
	})

	var err error
	if dir, ok := a.s.directory(); ok && large && a.rights == appending {
		body = a.s.cfg.Disk.FairReader(ctx, body, string(dir), a.held.Add(size)-size)
	}
	if large {
		err = a.s.files().put(ctx, a.file(kind, id), body, size)
	} else {
		err = a.putSmall(ctx, kind, id, body)
	}
	if unreadable.Load() {
		return refusal(http.StatusBadRequest)
	}
	return err
}

func (a *Access) putSmall(ctx context.Context, kind, id string, body io.Reader) error {
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	if kind == configFile || kind == lockFiles { // so that it can neither replace the config nor adopt another's lock
		if _, err := a.s.files().size(ctx, a.file(kind, id)); !errors.Is(err, fs.ErrNotExist) {
			if err != nil {
				return err
			}
			return refusal(http.StatusForbidden)
		}
	}
	if store, err := a.admitFile(kind, id, data); !store {
		return err
	}
	return a.s.files().put(ctx, a.file(kind, id), bytes.NewReader(data), int64(len(data)))
}

// admitFile records a file that restic uploads, and reports whether to store the file now. Too many snapshots or locks
// are refused.
func (a *Access) admitFile(kind, id string, data []byte) (store bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	switch {
	case kind == snapshotFiles && a.snapshots[id] != nil:
		return false, nil
	case kind == snapshotFiles && a.room == 0, kind == lockFiles && len(a.locks) >= maxLocks:
		return false, refusal(http.StatusForbidden)
	case kind == snapshotFiles:
		a.snapshots[id] = data
		a.room = a.room - 1
		return false, nil
	case kind == lockFiles && !slices.Contains(a.locks, id):
		a.locks = append(a.locks, id)
	case kind == keyFiles:
		a.addedKey = id
	}

	return true, nil
}

func (a *Access) remove(ctx context.Context, kind, id string) error {
	a.mu.Lock()
	own := kind == lockFiles && slices.Contains(a.locks, id)
	last := len(a.locks) == 1
	a.mu.Unlock()

	switch {
	case a.rights != owning && !own:
		return refusal(http.StatusForbidden)
	case a.rights == appending && last: // until Close, or somebody's prune could delete the data of snapshots that are held back
		return nil
	}

	err := a.s.files().remove(ctx, a.file(kind, id))
	if own && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.locks = slices.DeleteFunc(a.locks, func(other string) bool { return other == id })
	}
	return err
}
