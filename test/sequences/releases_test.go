package sequences

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// A setting is something that no file sets, and that no deploy may take away.
type setting func(app.App) bool

// checkSettings checks that the service still has what the user has set.
func (r *run) checkSettings() error {
	a := r.status().App
	for name, isSet := range r.settings {
		if !isSet(a) {
			return violated(settingLost, "%s has lost its %s\n%s", a.Name, name, r.describe())
		}
	}
	return nil
}

// forgetRevisionSettings gives up the settings that go back with a revision.
func (r *run) forgetRevisionSettings() {
	delete(r.settings, "variable")
	delete(r.settings, "memory")
}

func (r *run) setByHand(what string) error {
	n := r.nextNumber()
	command := fmt.Sprintf("ltc update %s --memory-mb %d", r.source.app(), 500+n)
	isSet := func(a app.App) bool { return a.MemoryMB == 500+n }
	if what == "domain" {
		host := fmt.Sprintf("www%d.%s.example.com", n, r.source.project)
		command = fmt.Sprintf("ltc domain add %s %s", r.source.app(), host)
		isSet = func(a app.App) bool {
			return slices.ContainsFunc(a.Routes, func(route app.Route) bool { return route.Host == host })
		}
	}

	if err := r.sh("%s", command); err != nil {
		return err
	}
	r.settings[what] = isSet
	return nil
}

// isCompose reports whether the project has a Compose file. App files have no ${NAME}.
func (r *run) isCompose(string) bool { return !r.source.has("members") }

// setProjectVariable makes a release without the project's files.
func (r *run) setProjectVariable(string) error {
	value := fmt.Sprint("word", r.nextNumber())
	instances := r.status().App.Instances
	if err := r.sh("cd /; ltc env set --project %s WORD=%s", r.source.project, value); err != nil {
		return err
	}
	if got := r.status().App.Instances; got != instances {
		return violated(settingLost, "the service has %d instances instead of %d", got, instances)
	}
	if strings.Contains(r.printed(), "with its former variables") { // after a rollback of the service
		delete(r.settings, "variable")
		return nil
	}
	r.settings["variable"] = func(a app.App) bool { return a.Env["WORD"] == value }
	return nil
}

// recordRelease notes that the project's newest release was made from r.source.
func (r *run) recordRelease() {
	all, err := r.api.Releases(r.ctx)
	must(r.t, err)
	i := slices.IndexFunc(all, func(d app.Release) bool { return d.Project == r.source.project && !d.ByHand })
	if i >= 0 && all[i].State == app.ReleaseSucceeded {
		r.releases[all[i].Number] = r.source
	}
}

// earlierRelease returns the number of the newest release with another version of the same service, or 0.
func (r *run) earlierRelease() int {
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(r.releases))) {
		s := r.releases[n]
		if s.service != r.source.service || s.instances != r.source.instances {
			break
		}
		if s.variable != r.source.variable || s.tag != r.source.tag {
			return n
		}
	}
	return 0
}

func (r *run) rollBackProject() error {
	n := r.earlierRelease()
	if err := r.sh("ltc rollback --project %s %d", r.source.project, n); err != nil {
		return err
	}

	r.source = r.releases[n]
	if a := r.status().App; a.Image != r.source.image() || a.Env["VARIABLE"] != fmt.Sprint("v", r.source.variable) {
		return violated(wrongRelease, "the service isn't back at release %d\n%s", n, r.describe())
	}
	return nil
}

// checkFailedRelease checks the deploy of a broken version, which has returned err. The service ran as before until then.
func (r *run) checkFailedRelease(before app.App, err error) error {
	if err == nil {
		return violated(wrongRelease, "a broken version was deployed\n%s", r.describe())
	}
	if !errors.Is(err, errRefused) {
		return err
	}

	after := r.status().App
	if after.Digest != before.Digest || !maps.Equal(after.Env, before.Env) || after.AppliedFrom != before.AppliedFrom {
		return violated(wrongRelease, "the previous release isn't back\n%s", r.describe())
	}
	return nil
}

// runAsService runs a task with the service's image and variables.
func (r *run) runAsService(string) error {
	flags := ""
	service := r.status().App
	for _, v := range service.NamedVolumes() {
		if v.BelongsToInstance() {
			flags += " --leave-data " + v.Path
		}
	}

	if err := r.sh("ltc run --as %s%s --rm -- /writer variable", r.source.app(), flags); err != nil {
		return err
	}
	if want := "VARIABLE=" + r.status().App.Env["VARIABLE"]; !strings.Contains(r.printed(), want) {
		return violated(wrongRelease, "the task doesn't have %s", want)
	}
	return nil
}
