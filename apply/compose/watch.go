package compose

import (
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
	"lattice/apply/manifest"
)

// watchRules returns the service's develop.watch.
func (c converter) watchRules() (rules []manifest.WatchRule) {
	if c.service.Develop == nil {
		return nil
	}

	for _, t := range c.service.Develop.Watch {
		r := manifest.WatchRule{
			Path:        t.Path,
			Include:     t.Include,
			Ignore:      t.Ignore,
			InitialSync: t.InitialSync,
			Rebuild:     t.Action == types.WatchActionRebuild,
			Restart:     strings.HasSuffix(string(t.Action), "restart"),
		}
		if strings.HasPrefix(string(t.Action), "sync") {
			r.Target = path.Join("/", t.Target)
		}

		h := t.Exec
		if t.Action == types.WatchActionSyncExec {
			r.Exec = app.Hook{Command: h.Command, User: h.User, Dir: h.WorkingDir, Env: environment(h.Environment)}
		}
		rules = append(rules, r)
	}

	return rules
}

// hiddenWatchPath begins the placeholder for the path of a rule. Its extension is an index of projectLoader.watchPaths.
const hiddenWatchPath = ".lattice-watch-"

// hideWatchPaths keeps the loader from resolving the links in the paths of develop.watch, which a service may have
// made. The loader gets placeholders instead, and adds the directory of their Compose file.
func (l *projectLoader) hideWatchPaths(o *loader.Options) {
	prefix := hiddenWatchPath + app.NewGUID() + "." // so that no link can have the name
	hide := func(text string) (any, error) {
		if text == "" {
			return text, nil // the loader refuses it
		}
		l.watchPaths = appendNew(l.watchPaths, text)
		return prefix + strconv.Itoa(slices.Index(l.watchPaths, text)), nil
	}
	o.Interpolate.TypeCastMapping["services.*.develop.watch.[].path"] = hide
	o.Interpolate.TypeCastMapping["services.*.x-develop.watch.[].path"] = hide
}

// restoreWatchPaths replaces the placeholders of hideWatchPaths.
func (l *projectLoader) restoreWatchPaths(project *types.Project) {
	for _, s := range project.Services {
		if s.Develop == nil {
			continue
		}

		for i, rule := range s.Develop.Watch {
			dir, name := filepath.Split(rule.Path)
			index, err := strconv.Atoi(strings.TrimPrefix(filepath.Ext(name), "."))
			if err == nil && strings.HasPrefix(name, hiddenWatchPath) && index >= 0 && index < len(l.watchPaths) {
				path := paths.ExpandUser(l.watchPaths[index])
				if !filepath.IsAbs(path) {
					path = filepath.Join(dir, path)
				}
				s.Develop.Watch[i].Path = path
			}
		}
	}
}
