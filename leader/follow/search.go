package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/imagetag"
	"lattice/apply/database"
	"lattice/registry"
)

// maxCandidates is how many tags a search looks into. Registries count each as a pull.
const maxCandidates = 10

// A search finds the answer to a question.
type search struct {
	question
	registry *registry.Registry
	project  string

	// The contents by digest, of the previous search and of this search. Digests never change, so a search that finds
	// nothing new downloads nothing.
	known, seen map[string]registry.Contents

	skipped string // see app.FollowStatus.Skipped
}

// newest returns the version that the app should have, which is the running version if there is no better one.
func (s *search) newest(ctx context.Context) (app.ImageVersion, error) {
	if s.pattern == "" {
		v, _, err := s.try(ctx, s.running.Image)
		return v, err
	}

	tags, err := s.registry.TagsToFollow(ctx, s.project, s.running.Image, s.pattern)
	if err != nil {
		return s.running, err
	}

	repository, current := imagetag.Split(s.running.Image)
	for range maxCandidates {
		tag := imagetag.Newest(s.pattern, current, tags)
		image := repository + ":" + tag
		switch tag {
		case "":
			return s.running, nil
		case current:
			image = s.running.Image
		}

		v, suitable, err := s.try(ctx, image)
		if err != nil || suitable {
			if other := imagetag.LeftOut(s.pattern, tag, tags); other != "" {
				s.skip(repository+":"+other, "its suffix is different")
			}
			return v, err
		}
		tags = s.withoutOtherMajors(imagetag.Without(tags, tag, current))
	}
	return s.running, fmt.Errorf("none of the %d highest tags that match %s is suitable (%s): use a narrower pattern",
		maxCandidates, s.pattern, s.skipped)
}

// try returns the version that a tag points to. If that version is unsuitable, or is nothing new for the cluster's
// platforms, the result is the running version.
func (s *search) try(ctx context.Context, image string) (_ app.ImageVersion, suitable bool, _ error) {
	v, err := s.registry.CurrentVersion(ctx, s.project, image)
	if err != nil || v.Digest == s.running.Digest || v.Digest == s.rejected.Digest {
		return v, true, err
	}

	now, err := s.inspect(ctx, s.running)
	if err != nil {
		return v, false, err
	}
	next, err := s.inspect(ctx, v)
	if err != nil {
		return v, false, err
	}

	sameTag := image == s.running.Image
	switch {
	case len(next.Manifests) == 0 && !sameTag: // with its own tag, the update fails and raises an alert
		s.skip(image, "it has no image for the cluster's platforms")
		return s.running, false, nil
	case isAncient(next.Created, now.Created, time.Now()):
		s.skip(v.String(), fmt.Sprintf("it was built on %s, long before the running image (%s)",
			next.Created.Format(time.DateOnly), now.Created.Format(time.DateOnly)))
		return s.running, false, nil
	case sameTag && slices.Equal(next.Manifests, now.Manifests):
		return s.running, true, nil
	}

	if why := s.majorChange(database.Image{Name: image, Env: next.Env}); why != "" && len(next.Manifests) > 0 {
		s.skip(v.String(), why)
		return s.running, false, nil
	}
	if image == s.rejected.Image {
		failed, err := s.inspect(ctx, s.rejected) // an error must not keep a fix away: the failed version may have been deleted
		if err == nil && slices.Equal(next.Manifests, failed.Manifests) {
			return s.running, true, nil
		}
	}
	return v, true, nil
}

// majorChange is database.MajorChange from the running image.
func (s *search) majorChange(to database.Image) string {
	asked := s.pattern
	if s.isService {
		asked = ""
	}
	return database.MajorChange(database.Image{Name: s.running.Image, Env: s.seen[s.running.Digest].Env}, to, asked)
}

// withoutOtherMajors drops the tags that plainly name another major version of a database. There can be more than maxCandidates.
func (s *search) withoutOtherMajors(tags []string) []string {
	repository, _ := imagetag.Split(s.running.Image)
	t := database.ForImage(database.Image{Name: s.running.Image})
	return slices.DeleteFunc(tags, func(tag string) bool {
		image := database.Image{Name: repository + ":" + tag}
		return t != nil && t.Major(image) != "" && s.majorChange(image) != ""
	})
}

// skip records why a version is left out, unless a higher version has been.
func (s *search) skip(version, why string) {
	s.skipped = cmp.Or(s.skipped, fmt.Sprintf("%.500s is left out, because %s", version, why))
}

// inspect is Registry.Inspect with a cache.
func (s *search) inspect(ctx context.Context, v app.ImageVersion) (c registry.Contents, err error) {
	c, found := s.seen[v.Digest]
	if !found {
		c, found = s.known[v.Digest]
	}
	if !found {
		c, err = s.registry.Inspect(ctx, s.project, v, strings.Fields(s.platforms))
	}
	if err == nil {
		s.seen[v.Digest] = c
	}
	return c, err
}
