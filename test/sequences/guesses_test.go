package sequences

import (
	"errors"
	"slices"

	"lattice/app"
)

// deployFromCopy pushes a change, and then runs 'ltc deploy' in a clone with another name, as a colleague or a CI job would.
func (r *run) deployFromCopy(variant string) error {
	if err := r.recover(); err != nil {
		return err
	}
	r.repo.Git("commit", "--quiet", "--allow-empty", "--message", "Before the push")
	if err := r.changeVariable("push"); err != nil {
		return err
	}

	must(r.t, r.sh("rm -rf ../workspace; git clone -q . ../workspace"))
	switch variant {
	case "behind":
		must(r.t, r.sh("git -C ../workspace reset -q --hard HEAD~"))
		return r.expectRefusalOfCopy("a checkout that is behind")
	case "blank":
		must(r.t, r.sh("sed -i 's/FORK: none/FORK: none, KEY: \"${NEVER_SET}\"/' ../workspace/%s", r.source.fileName()))
		return r.expectRefusalOfCopy("a file with a variable that has no value")
	}

	before := r.appSets()
	if err := r.deployCopy(); err != nil {
		return err
	}
	if after := r.appSets(); !slices.Equal(after, before) {
		return violated(wrongRelease, "a checkout with another name has changed the project's sources from %v to %v", before, after)
	}
	r.way = "deploy"
	r.recordRelease()
	return nil
}

func (r *run) deployCopy() error {
	return r.granting(func() error { return r.sh("cd ../workspace; ltc deploy --project %s", r.source.project) })
}

func (r *run) expectRefusalOfCopy(what string) error {
	if err := r.settle(); err != nil {
		return err
	}

	before := r.configuration()
	err := r.deployCopy()
	if err == nil {
		return violated(wrongRelease, "%s was deployed", what)
	}
	if !errors.Is(err, errRefused) {
		return err
	}
	return r.checkUnchanged(before)
}

// appSets returns the names of the sources that the project's apps come from.
func (r *run) appSets() (sets []string) {
	apps, err := r.api.Apps(r.ctx)
	must(r.t, err)
	for _, st := range apps {
		if app.ProjectOf(st.App.Name) == r.source.project {
			sets = append(sets, st.App.ApplySet)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(sets)))
}
