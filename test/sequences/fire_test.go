package sequences

import (
	"os"
	"slices"
	"strings"

	"lattice/app"
)

// canBurn leaves out data that a backup doesn't include on purpose: forks, snapshots, and volumes that a restore has replaced.
func (r *run) canBurn(string) bool {
	volumes, _ := r.api.Volumes(r.ctx)
	isLeftOut := func(v app.VolumeStatus) bool {
		return v.Replaced != nil || v.Image != nil || app.ProjectOf(v.Owner()) != r.source.project
	}
	return len(r.machines) == 1 && !slices.ContainsFunc(volumes, isLeftOut)
}

// burn backs the cluster up, deletes Lattice's data and the mounted directories, and restores everything.
func (r *run) burn(string) error {
	if err := r.recover(); err != nil {
		return err
	}

	mark := r.witness.mark()
	place, err := os.MkdirTemp(r.lab.Dir, "fire-")
	must(r.t, err)
	err = r.sh("ltc volumes backups location %[1]s/offsite; ltc volumes backups passphrase --change --save-to %[1]s/passphrase; "+
		"ltc volumes backup --cluster --max-pause 1m", place)
	if err != nil {
		return mustSucceed(err)
	}

	var mounted []string
	for _, p := range app.MountedPaths(r.allApps()) {
		mounted = append(mounted, p.Mount.Source)
	}

	m := r.machines[0]
	m.KillLattice()
	must(r.t, r.sh("lattice down --delete-data; rm -rf %s", strings.Join(mounted, " ")))
	r.witness.allowRewind(mark, func(storeKey) bool { return true })
	if err := r.sh("lattice brain restore %[1]s/offsite --passphrase-file %[1]s/passphrase --allow-path $LAB/srv", place); err != nil {
		return mustSucceed(err)
	}
	return r.switchOff(m) // so that Lattice is a process of the lab again
}

func (r *run) allApps() (apps []app.App) {
	all, err := r.api.Apps(r.ctx)
	must(r.t, err)
	for _, st := range all {
		apps = append(apps, st.App)
	}
	return apps
}
