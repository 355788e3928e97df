package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
)

// listPause is the least time between two lists, because a push changes the list several times.
const listPause = 250 * time.Millisecond

// A follower is the state that a brain keeps between two lists from the leader.
type follower struct {
	applied string // the version of the list that was last applied
	swept   string // the version of the list for which nothing is left to delete
	problem error  // why the last list wasn't applied
}

// Run keeps the disk in sync with the leader's while another brain leads, until ctx is done. Run copies everything that
// was pushed or built, and the cached images that are needed, and deletes the rest.
func (s *Storage) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		round, cancel := context.WithCancel(ctx)
		s.stateMu.Lock()
		s.stopFollowing = cancel
		s.stateMu.Unlock()

		var following sync.WaitGroup
		leader, changed := s.otherLeader()
		if leader.Name != "" {
			following.Go(func() { s.follow(round, leader) })
		}

		for now := leader; now == leader && round.Err() == nil; now, changed = s.otherLeader() {
			select {
			case <-changed:
			case <-round.Done():
			}
		}
		cancel()
		following.Wait()
	}

	return nil
}

// otherLeader returns the name and address of the leader. Both are empty if there is no leader, or if this brain leads.
func (s *Storage) otherLeader() (app.Brain, <-chan struct{}) {
	brains, changed := s.brains()
	for _, b := range brains {
		if b.Role == app.BrainLeader && b.Name != s.name {
			return app.Brain{Name: b.Name, API: b.API}, changed
		}
	}
	return app.Brain{}, changed
}

// follow applies the lists of a leader until ctx is done.
func (s *Storage) follow(ctx context.Context, leader app.Brain) {
	var f follower
	retry := backoff.Backoff{First: listPause, Longest: 20 * time.Second}
	for ctx.Err() == nil {
		s.requested.Clear() // the list includes any earlier requests of the leader that still matter
		list, err := s.askForList(ctx, leader, &f)
		if err != nil {
			s.log.Debug("no list of images from the leader", "err", err)
		} else if err = s.apply(ctx, list, &f); err != nil && !errors.Is(err, context.Canceled) {
			f.problem = err
			s.log.Warn("can't copy images from the leader", "err", err)
		}
		if err != nil {
			f.applied = ""
			retry.Sleep(ctx)
			continue
		}

		f.applied = list.Version
		f.problem = nil
		retry.Reset()
		backoff.Sleep(ctx, listPause)
	}
}

// apply makes the disk match a list. It deletes first, to make room.
func (s *Storage) apply(ctx context.Context, list imageList, f *follower) error {
	s.setLastUsed(list.LastUsed)
	var deleteErr error
	if list.Version != f.swept {
		var complete bool
		if complete, deleteErr = s.deleteUnlisted(ctx, list); complete && deleteErr == nil {
			f.swept = list.Version
		}
	}
	if err := s.copyListed(ctx, list.Own); err != nil && !errors.Is(err, errNoCopy) { // the leader reports that itself
		return err
	}

	if s.hasRoomFor(list.Cached) {
		if err := s.copyListed(ctx, list.Cached); err != nil {
			s.log.Debug("cached images not copied", "err", err)
		}
	}
	return deleteErr
}

func (s *Storage) askForList(ctx context.Context, leader app.Brain, f *follower) (list imageList, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*listInterval)
	defer cancel()

	params := url.Values{"after": {f.applied}, "brain": {s.name}}
	if f.problem != nil {
		params.Set("problem", f.problem.Error())
	}

	resp, err := s.ask(ctx, leader, http.MethodGet, "list?"+params.Encode(), nil)
	if err != nil {
		return list, err
	}
	defer resp.Body.Close()

	if err := json.NewDecoder(io.LimitReader(resp.Body, maxPeerMessage)).Decode(&list); err != nil {
		return list, err
	}
	return list, errors.Join(list.Own.validate(), list.Cached.validate())
}

// whileFollowing calls change with gcLock held, unless this brain has begun to lead since ctx was made.
func (s *Storage) whileFollowing(ctx context.Context, change func() error) error {
	s.gcLock.Lock()
	defer s.gcLock.Unlock()
	if s.term.Load() != nil {
		return context.Canceled
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return change()
}

// deleteUnlisted deletes all that isn't in the list. complete is false if it has spared blobs that are newer than the list.
func (s *Storage) deleteUnlisted(ctx context.Context, list imageList) (complete bool, err error) {
	err = s.whileFollowing(ctx, func() error {
		onDisk, err := s.driver.scan()
		if err != nil {
			return err
		}
		if err := s.driver.unlink(onDisk, list.Own); err != nil {
			return err
		}

		needed := map[string][]string{}
		for _, key := range list.Needed {
			needed[key] = []string{"the leader"}
		}

		cached, err := s.cachedImages(ctx, needed, s.statBlob)
		if err != nil {
			return err
		}

		for _, image := range unusedImages(cached, PruneOptions{UnusedFor: math.MinInt64}, time.Now()) { // whatever the clocks say
			if err := s.deleteImage(ctx, image); err != nil {
				return err
			}
		}

		spared := list.Pending
		for dgst := range s.requested.Range {
			spared = append(spared, dgst.(digest.Digest))
		}

		complete = len(spared) == len(list.Pending)
		return s.sweep(ctx, spared, list.Own, list.Cached)
	})
	return complete, err
}

// copyListed writes the links of images, and fetches their blobs.
func (s *Storage) copyListed(ctx context.Context, set imageSet) error {
	if err := s.whileFollowing(ctx, func() error { return s.driver.link(set) }); err != nil {
		return err
	}
	return s.fetchAll(ctx, set.blobs())
}

// hasRoomFor reports whether a twentieth of the disk, besides its reserve, stays free if images are copied that could
// also be downloaded again.
func (s *Storage) hasRoomFor(cached imageSet) bool {
	space := diskspace.Measure(s.dir)
	needed := space.Total / 20
	for _, b := range cached.blobs() {
		if !s.driver.hasFile(b.Digest) {
			needed += b.Size
		}
	}
	return needed <= space.Room()
}

// validate returns an error unless all names and digests are safe to make paths of.
func (set imageSet) validate() error {
	for key, image := range set.Images {
		repo, dgst := splitImageKey(key)
		if !isRepoName(repo) || dgst.Validate() != nil || slices.ContainsFunc(image.Parts, func(b blob) bool {
			return b.Digest.Validate() != nil || (b.Alias != "" && b.Alias.Validate() != nil)
		}) {
			return fmt.Errorf("the leader lists the invalid image %.200q", key)
		}
	}

	for key, dgst := range set.Tags {
		repo, tag, _ := strings.Cut(key, ":")
		if !isRepoName(repo) || tag == "" || reference.TagRegexp.FindString(tag) != tag || dgst.Validate() != nil {
			return fmt.Errorf("the leader lists the invalid tag %.200q", key)
		}
	}
	return nil
}
