package registry

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/salvage"
)

func (r *Registry) buildInfoPath() string { return filepath.Join(r.cfg.Dir, "built.json") }

// loadBuildInfo reads the build info of all images. It is only shown to people, so a damaged file
// counts as empty.
func (r *Registry) loadBuildInfo() error {
	var all salvage.Map[app.BuildInfo]
	err := atomicfile.ReadJSON(r.buildInfoPath(), &all)
	if err != nil && !errors.Is(err, atomicfile.ErrDamaged) {
		return fmt.Errorf("read the build info of images: %w", err)
	}
	if err != nil || len(all.Damaged) > 0 {
		r.cfg.Log.Warn("build info of images is damaged", "file", r.buildInfoPath(), "err", err)
	}
	maps.Copy(r.buildInfo, all.All)
	return nil
}

// recordBuildInfo records how a manifest that a build has pushed was built.
func (r *Registry) recordBuildInfo(repo, dgst string, by Caller) {
	b := by.Build
	how := app.BuildInfo{At: time.Now().UTC(), BuiltWith: b.BuiltWith(), Buildpacks: b.Builder != "", Source: b.Source, Task: by.Name}
	r.updateBuildInfo(func(all map[string]app.BuildInfo) { all[repo+"@"+dgst] = how })
}

func (r *Registry) buildInfoOf(repo, dgst string) *app.BuildInfo {
	r.mu.Lock()
	defer r.mu.Unlock()
	if how, ok := r.buildInfo[repo+"@"+dgst]; ok {
		return &how
	}
	return nil
}

func (r *Registry) deleteBuildInfo(repo, dgst string) {
	if r.buildInfoOf(repo, dgst) != nil {
		r.updateBuildInfo(func(all map[string]app.BuildInfo) { delete(all, repo+"@"+dgst) })
	}
}

// updateBuildInfo lets fn change the build info and saves it. It is only shown to people,
// so a failure is logged and nothing else.
func (r *Registry) updateBuildInfo(fn func(map[string]app.BuildInfo)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := maps.Clone(r.buildInfo)
	fn(next)
	r.buildInfo = next
	if err := atomicfile.WriteJSON(r.buildInfoPath(), next); err != nil {
		r.cfg.Log.Warn("build info of an image not saved", "err", err)
	}
}
