package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/backoff"
)

// This file is the leader's part in keeping images on all brains. Blobs come first: a name gets into the catalog when a
// second brain has the named content. The other brains catch up by themselves, in standby.go.

const (
	// A brain has minCopyTime for a copy, and more for each byte.
	minCopyTime  = time.Minute
	slowestCopy  = 200 << 10   // bytes per second
	listInterval = time.Minute // after which the list is sent again, changed or not
)

// hold keeps blobs from being deleted on all brains, until release is called.
func (r *Registry) hold(blobs []blob) (release func()) {
	r.gcLock.RLock()
	defer r.gcLock.RUnlock()
	r.held.Store(&blobs, true)
	return func() { r.held.Delete(&blobs) }
}

// heldBlobs returns the blobs that are about to get a name.
func (r *Registry) heldBlobs() (all []digest.Digest) {
	for blobs := range r.held.Range {
		for _, b := range *blobs.(*[]blob) {
			all = append(all, b.Digest)
		}
	}
	return all
}

// replicate returns when a second brain has blobs, which must be held or unclaimed. If no other brain has a vote, changes
// don't depend on another machine, so a failed copy is no error either.
func (r *Registry) replicate(ctx context.Context, blobs []blob) error {
	others := slices.DeleteFunc(r.otherBrains(), func(b app.Brain) bool { return !hasVote(b) && !b.Healthy })
	if len(others) == 0 {
		return nil
	}

	timeout := minCopyTime
	for _, b := range blobs {
		timeout += time.Duration(b.Size/slowestCopy) * time.Second
	}

	results := make(chan error, len(others))
	for _, b := range others {
		go func() { // the slower brain needs the blobs too, so the copy continues after the return
			ctx, cancel := context.WithTimeout(r.baseCtx, timeout)
			defer cancel()
			results <- r.askToCopy(ctx, b, blobs)
		}()
	}

	var err error
	for range others {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case next := <-results:
			if next == nil {
				return nil
			}
			if err != nil {
				next = fmt.Errorf("%w; %w", err, next)
			}
			err = next
		}
	}

	if !slices.ContainsFunc(others, hasVote) && r.baseCtx.Err() == nil {
		r.cfg.Log.Warn("a part of an image is only on this brain until the other one catches up", "err", err)
		return nil
	}
	return fmt.Errorf("uploads must be on two brains, but the others are %w (see 'ltc brains'): %w", app.ErrUnavailable, err)
}

// replicateManifest puts a manifest and its parts on this brain and a second brain, before the library names the image.
// The caller must call release after that, also if there is an error.
func (r *Registry) replicateManifest(ctx context.Context, repo string, data []byte) (release func(), err error) {
	image, err := r.driver.describeManifest(repo, data)
	if err != nil || len(r.otherBrains()) == 0 {
		return func() {}, nil // the library says what is wrong
	}

	own := blob{Digest: digest.FromBytes(data), Size: int64(len(data))}
	blobs := append(image.Parts, own)
	release = r.hold(blobs)
	r.restore(ctx, repo, blobs...)
	if err := r.storeBlob(bytes.NewReader(data), own.Digest); err != nil {
		return release, err
	}
	return release, r.replicate(ctx, slices.DeleteFunc(slices.Clone(blobs), func(b blob) bool { return !r.driver.hasFile(b.Digest) }))
}

// restore fetches missing blobs of a repository from other brains. A failure is left for the next use of the blobs to
// report.
func (r *Registry) restore(ctx context.Context, repo string, blobs ...blob) {
	if isCache(repo) || len(r.otherBrains()) == 0 {
		return
	}
	for _, b := range blobs {
		if b.Digest.Validate() == nil && (r.driver.hasLink(repo, layersDir, b.Digest) || r.driver.hasLink(repo, revisionsDir, b.Digest)) {
			_ = r.fetch(ctx, b.Digest)
		}
	}
}

// restoreImage is restore for the manifests of an image. target is a tag or a digest.
func (r *Registry) restoreImage(ctx context.Context, repo, target string) {
	tagged, _ := r.catalog.tags.Get(link{repo: repo, tag: target}.key())
	next := []digest.Digest{cmp.Or(tagged, digest.Digest(target))}
	for i := 0; i < min(len(next), maxManifests); i++ {
		if image, named := r.catalog.images.Get(link{repo: repo, digest: next[i]}.key()); named {
			r.restore(ctx, repo, blob{Digest: next[i]})
			next = append(next, image.Children...)
		}
	}
}

// hasImage is hasManifest, after restoreImage.
func (r *Registry) hasImage(ctx context.Context, repo, dgst string) bool {
	r.restoreImage(ctx, repo, dgst)
	return r.hasManifest(ctx, repo, dgst)
}

// repair fetches what the catalog names and this brain lacks, until ctx is done.
func (r *Registry) repair(ctx context.Context) {
	retry := backoff.Backoff{First: time.Second, Longest: listInterval}
	for ctx.Err() == nil {
		_, changed := r.brains()
		var again <-chan time.Time
		if len(r.otherBrains()) > 0 {
			if err := r.complete(ctx); err != nil && ctx.Err() == nil {
				r.cfg.Log.Warn("can't copy images from other brains", "err", err)
				retry.Sleep(ctx)
				continue
			}
			retry.Reset()
			again = time.After(listInterval)
		}

		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// complete makes one attempt to get all of the catalog onto the disk.
func (r *Registry) complete(ctx context.Context) error {
	r.catalog.mu.Lock()
	named := r.catalog.snapshot()
	err := r.driver.link(named)
	r.catalog.mu.Unlock()
	if err != nil {
		return err
	}

	err = r.fetchAll(ctx, named.blobs())
	if errors.Is(err, errNoCopy) {
		missing := r.driver.missingImages(r.catalog.snapshot())
		if len(missing) == 0 { // deleted meanwhile
			return nil
		}
		err = fmt.Errorf("no brain that responds has all parts of %s: if the other brains are up, upload that again or remove it",
			strings.Join(missing[:min(len(missing), 3)], ", "))
	}
	return err
}

// CopyTo returns when the given brains have every pushed or built image that is available from any responding brain.
// Call CopyTo before a brain gets a vote, and with the remaining brains before a brain is removed. brains may include
// this brain. If ctx ends first, the next call resumes the copy.
func (r *Registry) CopyTo(ctx context.Context, brains ...app.Brain) error {
	ctx = withBlobChecks(ctx)
	var blobs []blob
	for _, b := range r.catalog.snapshot().blobs() {
		switch err := r.fetch(ctx, b.Digest); {
		case err == nil:
			blobs = append(blobs, b)
		case !errors.Is(err, errNoCopy):
			return fmt.Errorf("brain %s lacks images: %w", r.name, err)
		}
	}

	for _, b := range brains {
		if b.Name == r.name || len(blobs) == 0 {
			continue
		}
		if err := r.askToCopy(ctx, b, blobs); err != nil {
			return fmt.Errorf("copy images: %w", err)
		}
	}
	return nil
}

// An imageList lists the images that the leader wants on the disks of the other brains.
type imageList struct {
	Version  string               `json:"version"` // changes whenever the other fields do
	Own      imageSet             `json:"own"`     // the catalog
	Pending  []digest.Digest      `json:"pending"` // blobs of pushes that are in progress
	Needed   []string             `json:"needed"`  // ImageKeys of the cached images that apps run or projects have tags for
	Cached   imageSet             `json:"cached"`  // the images of Needed that the leader has
	LastUsed map[string]time.Time `json:"lastUsed"`
}

// serveList sends the imageList. If the parameter "after" is the current version, serveList waits a while for a change.
func (r *Registry) serveList(w http.ResponseWriter, req *http.Request) {
	ctx := req.Context()
	params := req.URL.Query()
	if problem := params.Get("problem"); problem != "" { // so that it shows in ltc doctor
		r.cfg.Log.Warn("can't copy images to another brain", "host", params.Get("brain"), "err", problem)
	}

	changed := r.catalog.changed.Changed()
	list, err := r.list(ctx)
	if err == nil && list.Version == params.Get("after") {
		select {
		case <-changed:
		case <-time.After(listInterval):
		case <-r.baseCtx.Done():
		case <-ctx.Done():
			return
		}
		list, err = r.list(ctx)
	}
	if err == nil { // the other brain deletes what isn't listed
		unconfirmed := r.cfg.Store.Confirm(ctx)
		err = cmp.Or(r.baseCtx.Err(), unconfirmed)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(list) // the other brain may be gone
}

func (r *Registry) list(ctx context.Context) (imageList, error) {
	// Read these in the order of a blob's life, so that no blob can slip between two lists.
	list := imageList{Pending: slices.Concat(r.recentlyPushed(), r.heldBlobs()), Cached: newImageSet()}
	list.Own = r.catalog.snapshot()
	slices.Sort(list.Pending)
	needed := r.taggedIn()
	maps.Copy(needed, r.cfg.InUse())

	for _, key := range slices.Sorted(maps.Keys(needed)) {
		if repo, dgst := splitImageKey(key); isCache(repo) && dgst.Validate() == nil {
			list.Needed = append(list.Needed, key)
			r.addCached(ctx, list.Cached, repo, dgst)
		}
	}

	data, err := json.Marshal(list)
	list.Version = digest.FromBytes(data).Encoded()
	r.stateMu.Lock()
	defer r.stateMu.Unlock()
	list.LastUsed = maps.Clone(r.lastUsed)
	return list, err
}

// addCached adds what this brain has of a cached image to set.
func (r *Registry) addCached(ctx context.Context, set imageSet, repo string, top digest.Digest) {
	next := []digest.Digest{top}
	for i := 0; i < min(len(next), maxManifests); i++ {
		if image, err := r.driver.describe(repo, next[i]); err == nil && r.driver.hasLink(repo, revisionsDir, next[i]) {
			set.Images[link{repo: repo, digest: next[i]}.key()] = image
			next = append(next, image.Children...)
		}
	}

	if stored, err := r.repository(ctx, repo); err == nil {
		tags, _ := r.tagsByDigest(ctx, stored) // they only matter while their registry is down
		for _, tag := range tags[top] {
			set.Tags[link{repo: repo, tag: tag}.key()] = top
		}
	}
}
