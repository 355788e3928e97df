package registry

import (
	"strings"
	"time"

	"lattice/app"
)

// recordBuildInfo records how a manifest that a build has pushed was built. The image is stored by then, so a failure is
// logged and nothing else.
func (r *Registry) recordBuildInfo(repo, dgst string, by Caller) {
	b := by.Build
	how := app.BuildInfo{
		At:         time.Now().UTC(),
		BuiltWith:  b.BuiltWith(),
		Buildpacks: b.Builder != "",
		Source:     b.Source,
		Task:       by.Name,
		Named:      b.Named,
	}
	if err := r.buildInfo.Put(repo+"@"+dgst, how); err != nil {
		r.cfg.Log.Warn("build info of an image not saved", "err", err)
	}
}

// buildInfoOf returns nil if the image with an ImageKey wasn't built here.
func (r *Registry) buildInfoOf(key string) *app.BuildInfo {
	if how, ok := r.buildInfo.Get(key); ok {
		return &how
	}
	return nil
}

// hasBuilds reports whether a build has pushed to a repository, whose blobs can therefore contain build arguments.
func (r *Registry) hasBuilds(repo string) bool {
	for key := range r.buildInfo.Each {
		if strings.HasPrefix(key, repo+"@") {
			return true
		}
	}
	_, built := r.builtRepos.Load(repo)
	return built
}
