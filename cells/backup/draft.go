package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"lattice/internal/mirror"
	"lattice/internal/restic"
)

const (
	snapshotsPath    = "/snapshots/" // in restic's REST protocol
	maxSnapshotBytes = 8 << 20
	maxExcludes      = 100 // each is an argument of restic, and is matched against every file
)

// A draft is a snapshot that restic has made, but that only this cell knows of. Its data is in the repository, so it can
// be the parent of another draft. It becomes a backup if it is published.
type draft struct {
	id    string
	files map[pathHash]treatment // nil unless it was asked for
}

// A treatment is what restic says it did with a file. It is 0 if restic hasn't mentioned the file, and has both bits if
// restic's output doesn't tell two files apart.
type treatment uint8

const (
	read   treatment = 1 << iota
	reused           // the content was taken from the parent snapshot
)

type pathHash [16]byte

// hashPath identifies a path below dataPath. Like restic's JSON, it replaces the bytes that aren't UTF-8.
func hashPath(path string) pathHash {
	sum := sha256.Sum256([]byte(string([]rune(path))))
	return pathHash(sum[:])
}

// isAmbiguous reports whether another path can have the same pathHash.
func isAmbiguous(path string) bool { return strings.ContainsRune(path, utf8.RuneError) }

// An upload describes runs of restic on one source.
type upload struct {
	*job
	box       view
	args      []string
	listFiles bool // fills draft.files
	inUse     bool // the source can change meanwhile; needs listFiles
	done      func(bytes int64)
}

// draft runs restic once. Without a parent, restic reads all files. There may be a draft even if restic has failed.
func (u upload) draft(ctx context.Context, parent string, more ...string) (draft, error) {
	args := append([]string{"backup", "--json", "--host=lattice", dataPath}, u.args...)
	if parent != "" {
		args = append(args, "--parent="+parent)
	} else { // restic would choose another volume's snapshot
		args = append(args, "--force")
	}

	var dog watchdog
	if u.inUse {
		var stop func()
		ctx, stop = dog.watch(ctx)
		defer stop()
	}

	status := &statusWriter{done: u.done, dog: &dog}
	if u.listFiles {
		status.files = map[pathHash]treatment{}
		args = append(args, "--verbose=2")
	}

	keeper := &draftKeeper{next: u.repo.Handler, drafts: u.drafts, parent: parent}
	u.box.repository = dog.serving(keeper)
	err := u.restic(ctx, u.box, restic.Command{Args: append(args, more...), Stdout: status})
	if err == nil && keeper.made == "" {
		err = errors.New("restic has made no snapshot")
	}
	return draft{keeper.made, status.files}, err
}

// exclude returns restic's argument for leaving out a path below dataPath.
func exclude(path string) string { return "--exclude=" + dataPath + "/" + literal([]byte(path)) }

// A draftKeeper stands between one run of restic and the repository, and keeps the new snapshot to itself.
type draftKeeper struct {
	next   http.Handler
	parent string

	mu     sync.Mutex
	drafts map[string][]byte
	made   string
}

func (k *draftKeeper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id, ok := strings.CutPrefix(r.URL.Path, snapshotsPath)
	if !ok {
		k.next.ServeHTTP(w, r)
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	switch parent := k.drafts[k.parent]; {
	case r.Method == http.MethodPost:
		data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSnapshotBytes))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		k.drafts[id] = data
		k.made = id
	case parent != nil && id == "":
		w.Header().Set("Content-Type", "application/vnd.x.restic.rest.v2")
		fmt.Fprintf(w, `[{"name": %q, "size": %d}]`, k.parent, len(parent))
	case parent != nil && id == k.parent:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(parent))
	default:
		k.next.ServeHTTP(w, r)
	}
}

// publish hands a draft to the brain.
func (j *job) publish(ctx context.Context, d draft) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, snapshotsPath+d.id, bytes.NewReader(j.drafts[d.id]))
	if err != nil {
		return err
	}

	answer := &statusRecorder{header: http.Header{}, status: http.StatusOK}
	j.repo.Handler.ServeHTTP(answer, req)
	if answer.status != http.StatusOK {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		return fmt.Errorf("the brain didn't accept the snapshot (%s): try again", http.StatusText(answer.status))
	}
	return nil
}

// A statusRecorder is an http.ResponseWriter that drops the body.
type statusRecorder struct {
	header http.Header
	status int
}

func (r *statusRecorder) Header() http.Header         { return r.header }
func (r *statusRecorder) Write(p []byte) (int, error) { return len(p), nil }
func (r *statusRecorder) WriteHeader(status int)      { r.status = status }

// A statusWriter reads the output of restic's --json.
type statusWriter struct {
	done  func(bytes int64)
	files map[pathHash]treatment // may be nil
	dog   *watchdog

	line      []byte
	lastBytes int64
}

func (w *statusWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		if len(w.line) < 1<<20 {
			w.line = append(w.line, part...)
		}
		if part[len(part)-1] == '\n' {
			w.parseLine()
			w.line = w.line[:0]
		}
	}
	return len(p), nil
}

func (w *statusWriter) parseLine() {
	var status struct {
		Done         int64 `json:"bytes_done"`
		Action, Item string
	}
	if i := bytes.IndexByte(w.line, '{'); i < 0 || json.Unmarshal(w.line[i:], &status) != nil {
		return
	}

	if status.Item != "" || status.Done > w.lastBytes {
		w.dog.progressed.Store(true)
		w.lastBytes = max(w.lastBytes, status.Done)
	}

	switch path, ok := strings.CutPrefix(status.Item, dataPath+"/"); {
	case status.Done > 0:
		w.done(status.Done)
	case !ok || w.files == nil || len(w.files) > mirror.MaxFiles:
	case status.Action == "unchanged":
		w.files[hashPath(path)] |= reused
	case status.Action == "new" || status.Action == "modified":
		w.files[hashPath(path)] |= read
	}
}
