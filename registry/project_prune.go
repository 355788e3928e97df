package registry

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"lattice/app"
)

// PruneProject is Prune for the images that count for a project. The project's unfinished pushes are discarded, too,
// unless rule names an image. Cached images and files that other projects have stay available to these projects. The
// result says nothing about other projects.
func (r *Registry) PruneProject(ctx context.Context, project string, rule PruneOptions) (app.PruneResult, error) {
	result := app.PruneResult{Images: []app.StoredImage{}, Cells: []string{}}
	all, err := r.allImages(ctx)
	if err != nil {
		return result, fmt.Errorf("look for unused images: %w", err)
	}

	released := map[string]bool{}
	for _, s := range unusedImages(r.asSeenBy(project, all), rule, time.Now()) {
		released[s.key()] = true
		result.Bytes += s.size
		if !s.isPart && !app.IsFilesRepo(s.repo) {
			image := s.StoredImage
			image.TaggedIn = nil
			result.Images = append(result.Images, image)
		}
	}
	if rule.DryRun {
		return result, nil
	}

	if err := r.revokeGrants(project, released); err != nil {
		return result, err
	}
	if rule.Name == "" {
		r.abandonPushes(project, rule.UnusedFor)
	}
	rule.only = func(s *imageInfo) bool {
		g, _ := r.grants.Get(s.key())
		taggedByOthers := slices.ContainsFunc(s.TaggedIn, func(p string) bool { return p != project })
		return released[s.key()] && len(g.Projects) == 0 && !taggedByOthers
	}
	_, err = r.Prune(ctx, rule)
	return result, err
}

func (s *imageInfo) key() string { return s.repo + "@" + s.Digest }

// asSeenBy returns the images that count for a project, with their parts. The images are modified: other projects' use
// of a cached image is no reason for this project to keep the image, but their tags for an image of this project are.
func (r *Registry) asSeenBy(project string, all []*imageInfo) []*imageInfo {
	counted := r.imagesByProject()[project]
	inUse := r.cfg.InUse()
	for _, s := range all {
		if counted[s.key()] {
			for _, part := range s.parts {
				counted[part.key()] = true
			}
		}
	}

	isOther := func(p string) bool { return p != project }
	all = slices.DeleteFunc(all, func(s *imageInfo) bool { return !counted[s.key()] })
	for _, s := range all {
		switch {
		case s.Cached:
			s.UsedBy = slices.DeleteFunc(slices.Clone(s.UsedBy), func(name string) bool { return isOther(app.ProjectOf(name)) })
			s.TaggedIn = slices.DeleteFunc(slices.Clone(s.TaggedIn), isOther)
		case app.IsFilesRepo(s.repo) && anyInProject(inUse[app.FilesRepo+"@"+s.Digest], project):
			s.UsedBy = inUse[app.FilesRepo+"@"+s.Digest]
		case slices.ContainsFunc(s.TaggedIn, isOther):
			s.UsedBy = s.TaggedIn
		}
	}
	return all
}

// revokeGrants removes a project from the grants of images, by their ImageKeys.
func (r *Registry) revokeGrants(project string, images map[string]bool) error {
	for key := range images {
		if err := r.grants.Change(func(changes map[string]*grant) error {
			g, _ := r.grants.Get(key)
			if i := slices.Index(g.Projects, project); i >= 0 {
				g.Projects = slices.Delete(slices.Clone(g.Projects), i, i+1)
				changes[key] = &g
			}
			return nil
		}); err != nil {
			return err
		}
	}

	return nil
}

// abandonPushes stops keeping what a project has uploaded without a manifest, at least so long ago.
func (r *Registry) abandonPushes(project string, age time.Duration) {
	for dgst, value := range r.unclaimed.Range {
		if part := value.(pushedPart); part.project == project && time.Since(part.at) >= age {
			r.unclaimed.Delete(dgst)
		}
	}

	_, a := r.accountOf(project)
	if a == nil || r.isFork(project) { // a fork's account has its parent's uploads
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	for dir := range a.uploads {
		release, idle := r.openUploads.TryAcquire(dir) // an open file would keep its space
		if !idle {
			continue
		}
		if info, err := os.Stat(dir); err == nil && time.Since(info.ModTime()) >= age {
			_ = os.RemoveAll(dir) // otherwise it expires
		}
		release()
	}
}

// PruneBuilt deletes the unused images that were built for a project's services, and those with the given digests. Images that were
// pushed stay, because they may exist nowhere else.
func (r *Registry) PruneBuilt(ctx context.Context, project string, digests []string) (app.PruneResult, error) {
	digests = slices.Clone(digests)
	for _, t := range r.tags.All() {
		if t.Project == project && t.By != "" {
			digests = append(digests, t.Digest)
		}
	}
	if len(digests) == 0 { // a collection holds up pushes
		return app.PruneResult{}, nil
	}

	isBuilt := func(s *imageInfo) bool { return s.isPart || slices.Contains(digests, s.Digest) }
	return r.PruneProject(ctx, project, PruneOptions{IncludePushed: true, only: isBuilt})
}
