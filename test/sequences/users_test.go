package sequences

import (
	"fmt"
	"slices"

	"lattice/api"
	"lattice/app"
)

// colleagueLeaves has an editor set up work in the project, and then removes or demotes them. A removed one gets a namesake.
func (r *run) colleagueLeaves(how string) error {
	project := r.source.project
	name := "ann-" + project
	err := r.sh(`rm -f ../%[1]s ../%[1]s.pub
ssh-keygen -q -t ed25519 -N '' -C laptop -f ../%[1]s && token=$(ltc user add %[1]s --project %[2]s -q) &&
LATTICE_TOKEN=$token ltc ssh-key add ../%[1]s.pub && LATTICE_TOKEN=$token ltc schedule yearly.%[2]s @yearly lattice/hello`, name, project)
	if err != nil {
		return err
	}

	if how == "removed" {
		err = r.sh("ltc user remove %s && ltc user add %[1]s --role admin -q >/dev/null", name)
	} else {
		err = r.sh("ltc user update %s --role viewer", name)
	}
	if err != nil {
		return err
	}

	keys, err := r.api.SSHKeys(r.ctx)
	must(r.t, err)
	if slices.ContainsFunc(keys, func(k api.SSHKey) bool { return k.User == name }) {
		return violated(protectionLost, "the SSH key of %s is still there", name)
	}
	schedule, err := r.api.Schedule(r.ctx, "yearly."+project)
	if err != nil || schedule.Task.Owner != (app.Owner{Project: project}) {
		return violated(protectionLost, "the schedule hasn't passed to the project: %+v, %v", schedule.Task.Owner, err)
	}
	return r.sh("ltc schedule remove yearly.%s && ltc user remove %s", project, name)
}

// scaleWithNamedToken lets an invited colleague's token for CI scale the service, which must go on when both are gone.
func (r *run) scaleWithNamedToken(string) error {
	name := fmt.Sprint("ci", r.nextNumber(), "-", r.source.project)
	return r.sh(`invitation=$(ltc user invite %[1]s --project %[2]s -q) &&
(export LATTICE_CLI_HOME=$PWD/../%[1]s; unset LATTICE_TOKEN; $invitation </dev/null &&
LATTICE_TOKEN=$(ltc token add ci --ttl 1h -q) ltc scale %[3]s %[4]d) && ltc user remove %[1]s`,
		name, r.source.project, r.source.app(), r.source.instances)
}
