package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sync/errgroup"

	"lattice/app"
	"lattice/internal/diskspace"
)

// This file moves blobs between brains. A brain that lacks a blob always pulls, from any other brain with a copy.

// PeerPath is the prefix of the paths that Storage.Handler serves.
const PeerPath = "/images/"

const (
	answerTimeout   = 3 * time.Second  // for another brain to say whether it has a blob
	copyStallTime   = 20 * time.Second // without a byte of it
	parallelFetches = 4
	maxPeerMessage  = 256 << 20 // bytes of JSON
)

var errNoCopy = errors.New("no brain that responds has it")

// Handler returns the handler for the requests of other brains. The caller must restrict access to brains.
func (s *Storage) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+PeerPath+"blobs/{digest}", s.serveCopy)
	mux.HandleFunc("POST "+PeerPath+"copy", s.copyForLeader)

	mux.HandleFunc("GET "+PeerPath+"list", func(w http.ResponseWriter, req *http.Request) {
		if r := s.term.Load(); r != nil {
			r.serveList(w, req)
		} else {
			http.Error(w, "it doesn't lead", http.StatusServiceUnavailable)
		}
	})
	return mux
}

// serveCopy sends a blob. The receiver checks its digest.
func (s *Storage) serveCopy(w http.ResponseWriter, req *http.Request) {
	dgst := digest.Digest(req.PathValue("digest"))
	if dgst.Validate() != nil {
		http.NotFound(w, req)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeFile(w, req, s.driver.file(blobPath(dgst)))
}

// copyForLeader responds when intact copies of the blobs in the request are on the disk.
func (s *Storage) copyForLeader(w http.ResponseWriter, req *http.Request) {
	var blobs []blob
	err := json.NewDecoder(io.LimitReader(req.Body, maxPeerMessage)).Decode(&blobs)
	if err != nil || slices.ContainsFunc(blobs, func(b blob) bool { return b.Digest.Validate() != nil }) {
		http.Error(w, "the list of blobs is invalid", http.StatusBadRequest)
		return
	}

	s.gcLock.RLock() // a collection either spares the blobs, or has ended before the lookup
	for _, b := range blobs {
		s.requested.Store(b.Digest, true)
	}
	s.gcLock.RUnlock()

	switch err := s.fetchAll(withBlobChecks(req.Context()), blobs); {
	case errors.Is(err, diskspace.ErrFull):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// askToCopy returns when another brain has intact copies of blobs.
func (s *Storage) askToCopy(ctx context.Context, b app.Brain, blobs []blob) error {
	body, err := json.Marshal(blobs)
	if err != nil {
		return err
	}
	resp, err := s.ask(ctx, b, http.MethodPost, "copy", bytes.NewReader(body))
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// A brainError is the response of another brain that has refused a request.
type brainError struct {
	brain, text string
	status      int
}

func (e *brainError) Error() string { return fmt.Sprintf("brain %s: %s", e.brain, e.text) }

func (e *brainError) Is(target error) bool {
	return target == diskspace.ErrFull && e.status == http.StatusInsufficientStorage
}

// ask sends a request to another brain. Any status but 200 is an error.
func (s *Storage) ask(ctx context.Context, b app.Brain, method, path string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+b.API+PeerPath+path, body)
	if err != nil {
		return nil, err
	}

	resp, err := s.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("brain %s doesn't respond: %w", b.Name, errors.Unwrap(err)) // without the URL
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
		return nil, &brainError{b.Name, strings.TrimSpace(string(text)), resp.StatusCode}
	}
	return resp, nil
}

// fetchAll fetches all blobs that this brain lacks, as far as it can. The error is only errNoCopy if nothing else is wrong.
func (s *Storage) fetchAll(ctx context.Context, blobs []blob) error {
	var g errgroup.Group
	g.SetLimit(parallelFetches)
	var lost atomic.Pointer[error]
	for _, b := range blobs {
		g.Go(func() error {
			err := s.fetch(ctx, b.Digest)
			if errors.Is(err, errNoCopy) {
				lost.Store(&err)
				return nil
			}
			return err
		})
	}

	if err := g.Wait(); err != nil || lost.Load() == nil {
		return err
	}
	return *lost.Load()
}

// fetch copies a missing blob from another brain. The error is errNoCopy if no brain has the blob.
func (s *Storage) fetch(ctx context.Context, dgst digest.Digest) error {
	release, err := s.fetching.Acquire(ctx, dgst)
	if err != nil {
		return err
	}
	defer release()

	if _, err := s.driver.Stat(ctx, blobPath(dgst)); !isPathNotFound(err) {
		return err
	}

	err = errNoCopy
	for brains := s.otherBrains(); ctx.Err() == nil && !errors.Is(err, diskspace.ErrFull); {
		o, found := s.findCopy(ctx, brains, dgst)
		if !found {
			break
		}
		if err = s.receive(ctx, o, dgst); err == nil {
			return nil
		}
		brains = slices.DeleteFunc(brains, func(b app.Brain) bool { return b.Name == o.brain })
	}

	return fmt.Errorf("copy %.19s: %w", dgst, cmp.Or(ctx.Err(), err))
}

// An offer is a blob that another brain has begun to send. The receiver must call cancel.
type offer struct {
	brain  string
	resp   *http.Response
	cancel context.CancelFunc
}

// findCopy asks all brains at once, so that a brain that is down delays nothing, and returns the first offer.
func (s *Storage) findCopy(ctx context.Context, brains []app.Brain, dgst digest.Digest) (first offer, found bool) {
	offers := make(chan offer)
	cancels := map[string]context.CancelFunc{}
	for _, b := range brains {
		ctx, cancel := context.WithCancel(ctx)
		cancels[b.Name] = cancel
		go func() {
			timeout := time.AfterFunc(answerTimeout, cancel)
			resp, _ := s.ask(ctx, b, http.MethodGet, "blobs/"+dgst.String(), nil)
			timeout.Stop()
			offers <- offer{b.Name, resp, cancel}
		}()
	}

	for range brains {
		o := <-offers
		if found || o.resp == nil {
			o.cancel()
			if o.resp != nil {
				o.resp.Body.Close()
			}
			continue
		}

		first = o
		found = true
		for name, cancel := range cancels {
			if name != o.brain {
				cancel()
			}
		}
	}

	return first, found
}

// receive stores the blob of an offer.
func (s *Storage) receive(ctx context.Context, o offer, dgst digest.Digest) error {
	defer o.cancel()
	defer o.resp.Body.Close()
	if err := s.disk.Need(ctx, s.dir, o.resp.ContentLength); err != nil {
		return err
	}
	return s.storeBlob(s.disk.Reader(ctx, stallReader{o.resp.Body, o.cancel}, s.dir), dgst)
}

// A stallReader calls cancel if a read takes longer than copyStallTime.
type stallReader struct {
	io.Reader
	cancel func()
}

func (r stallReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(copyStallTime, r.cancel).Stop()
	return r.Reader.Read(p)
}

// storeBlob stores a blob durably if the content matches the digest. The blob is in no repository yet.
func (s *Storage) storeBlob(content io.Reader, dgst digest.Digest) error {
	f, err := os.CreateTemp(s.incomingDir(), "")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // gone already if it was stored
	defer f.Close()

	verifier := dgst.Verifier()
	if _, err := io.CopyBuffer(io.MultiWriter(f, verifier), content, make([]byte, downloadBuffer)); err != nil {
		return err
	}
	if !verifier.Verified() {
		return errors.New("its content is damaged")
	}
	if err := f.Sync(); err != nil {
		return err
	}

	s.gcLock.RLock()
	defer s.gcLock.RUnlock()
	return s.driver.moveBlob(f.Name(), blobPath(dgst))
}
