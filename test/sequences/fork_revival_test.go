package sequences

import (
	"slices"
	"strings"

	"lattice/app"
)

// reviveFork removes the run's fork, which it creates if necessary, and runs the command that the list of kept data has for it. The fork
// must have its records and its own values again.
func (r *run) reviveFork(string) error {
	if r.fork.name == "" {
		if err := r.useFork("create"); err != nil {
			return err
		}
	}
	if err := r.recover(); err != nil {
		return err
	}

	name := r.fork.name
	volumes, err := r.api.Volumes(r.ctx)
	must(r.t, err)
	i := slices.IndexFunc(volumes, func(v app.VolumeStatus) bool { return app.ProjectOf(v.Owner()) == name && v.IsCurrent() && !v.Removing })
	if i < 0 { // nothing would be kept
		return r.checkFork()
	}

	must(r.t, r.sh("ltc env set --project %s --no-deploy OWN=value && ltc fork update %[1]s --allow 192.0.2.7:443 --ttl never", name))
	if err := r.checkFork(); err != nil {
		return err
	}
	if err := mustSucceed(r.sh("ltc fork remove %s --yes", name)); err != nil {
		return err
	}

	kept, err := r.api.KeptData(r.ctx)
	must(r.t, err)
	j := slices.IndexFunc(kept, func(k app.KeptData) bool { return len(k.VolumeIDs) > 0 && k.VolumeIDs[0] == volumes[i].ID })
	if j < 0 {
		return violated(noWayBack, "the list of kept data lacks %s of the removed fork", volumes[i].VolumeKey)
	}
	if err := mustSucceed(r.sh("ltc %s || { ltc fork show %s; exit 1; }", strings.Join(kept[j].WayBack.Command, " "), name)); err != nil {
		return err
	}

	f, err := r.api.Fork(r.ctx, name)
	must(r.t, err)
	variables, err := r.api.VariableValues(r.ctx, name)
	must(r.t, err)
	if env := variables.Env(); env["OWN"] != "value" || env["FORK"] != "yes" || len(f.Allow) != 1 || !f.ExpiresAt.IsZero() {
		return violated(forkFailed, "it came back with the variables %v, the connections %v and the end %v", env, f.Allow, f.ExpiresAt)
	}
	return r.checkFork()
}
