package sequences

import (
	"context"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
)

// deleteAndBringBack removes a project with the volumes that it uses, and runs the commands that the list of kept data has for them.
func (r *run) deleteAndBringBack(project string) error {
	volumes, err := r.api.Volumes(r.ctx)
	must(r.t, err)

	var removal api.ProjectRemoval
	for _, v := range volumes {
		if app.ProjectOf(v.Owner()) == project && v.IsCurrent() && !v.Removing {
			removal.Volumes = append(removal.Volumes, v.ID)
		}
	}
	err = r.click("remove the project with its volumes", func(ctx context.Context) error { return r.api.RemoveProject(ctx, project, removal) })
	if err != nil {
		return err
	}

	for _, id := range removal.Volumes {
		kept, err := r.api.KeptData(r.ctx)
		must(r.t, err)

		// An earlier command may have brought it back. If it's lost instead, its records will be missing.
		i := slices.IndexFunc(kept, func(k app.KeptData) bool { return slices.Contains(k.VolumeIDs, id) })
		if i < 0 {
			continue
		}
		if err := mustSucceed(r.sh("ltc %s", strings.Join(kept[i].WayBack.Command, " "))); err != nil {
			return err
		}
	}
	return nil
}

// deleteData deploys the project again after deleteAndBringBack. The service must find all of its records.
func (r *run) deleteData(string) error {
	if err := r.recover(); err != nil {
		return err
	}

	// After this deploy, a refusal is due to the removal.
	if err := r.deploy(r.way, r.source); err != nil {
		return err
	}
	if err := r.deleteAndBringBack(r.source.project); err != nil {
		return err
	}

	clear(r.protections)
	delete(r.settings, "domain")
	delete(r.settings, "memory")
	return mustSucceed(r.deploy(r.way, r.source))
}

// deleteShop is deleteData for the shop, whose app must log in to the database that has come back.
func (s *shop) deleteShop() error {
	if err := s.deleteAndBringBack(s.project); err != nil {
		return err
	}
	s.primary = ""
	return s.deploy("ltc deploy")
}
