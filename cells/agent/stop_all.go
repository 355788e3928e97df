package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// StopAll stops the running containers of a cell whose agent isn't running, each with its signal and grace. An app gets its signal
// when the apps that depend on it have ended. dir is Config.Dir; containers without a readable record there get the defaults.
// killed is called for each container that didn't end in time, possibly for several at once.
func StopAll(ctx context.Context, rt cells.Runtime, dir string, killed func(c cells.Container, grace time.Duration)) error {
	all, err := rt.List(ctx)
	if err != nil {
		return err
	}

	recs, _ := recordStore{dir: dir}.load()
	byGUID := map[string]lifecycle.Record{}
	apps := []app.App{}
	for _, rec := range recs {
		byGUID[rec.GUID] = rec
		apps = append(apps, rec.Assignment.App)
	}

	running := map[string]*sync.WaitGroup{} // by app
	for _, c := range all {
		running[c.App] = cmp.Or(running[c.App], &sync.WaitGroup{})
		running[c.App].Add(1)
	}

	first := dependents(apps)
	errs := make([]error, len(all))
	var stopping sync.WaitGroup
	for i, c := range all {
		stopping.Go(func() {
			defer running[c.App].Done()
			for _, other := range first[c.App] {
				if running[other] != nil {
					running[other].Wait()
				}
			}

			rec, recorded := byGUID[c.GUID]
			grace := app.DefaultStopGrace
			if recorded {
				grace = cmp.Or(time.Duration(rec.Assignment.App.StopGrace), grace)
			}

			forced, err := rt.Stop(ctx, c.GUID, rec.StopSignal, grace)
			if err != nil {
				errs[i] = fmt.Errorf("stop %s/%d: %w", c.App, c.Index, err)
			}
			if forced {
				killed(c, grace)
			}
		})
	}
	stopping.Wait()
	return errors.Join(errs...)
}

// dependents returns, by the name of an app, the apps that have to end before it is stopped. apps may have several revisions of
// one. Apps that depend on each other, directly or not, don't wait for each other.
func dependents(apps []app.App) map[string][]string {
	direct := map[string][]string{} // by app: those that it depends on
	for _, a := range apps {
		direct[a.Name] = append(direct[a.Name], a.Dependencies()...)
		for _, c := range app.ParseClients(a.Clients) {
			for _, other := range apps {
				if c.Name == app.ClientName(other.Name) || c.Name == app.ProjectOf(other.Name) {
					direct[other.Name] = append(direct[other.Name], a.Name)
				}
			}
		}
	}

	needs := map[string]map[string]bool{} // the same, also through others
	for name := range direct {
		needs[name] = map[string]bool{}
		for queue := slices.Clone(direct[name]); len(queue) > 0; queue = queue[1:] {
			if !needs[name][queue[0]] {
				needs[name][queue[0]] = true
				queue = append(queue, direct[queue[0]]...)
			}
		}
	}

	all := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		for needed := range needs[name] {
			if !needs[needed][name] {
				all[needed] = append(all[needed], name)
			}
		}
	}
	return all
}
