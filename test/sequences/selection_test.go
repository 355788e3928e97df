package sequences

import (
	"errors"
	"strings"

	"lattice/app"
)

// chooseFile names the project's file in one way to deploy, or goes back to the default. The choice has to outlast a typing mistake and
// a deploy in another way, and stays for the later steps.
func (r *run) chooseFile(way string) error {
	if err := r.deploy(way, r.source); err != nil {
		return err
	}

	want := ""
	if r.chosenFiles() == "" {
		want = r.source.fileName()
	}
	if err := r.sendChoice(way, "file", want); err != nil {
		return mustSucceed(err)
	}
	r.recordRelease()
	if err := r.sendChoice(way, "file", "typo.yaml"); !errors.Is(err, errRefused) {
		return violated(wrongRelease, "a file that doesn't exist was chosen: %v", err)
	}

	other := "deploy"
	if way == other {
		other = "push"
	}
	if err := r.deploy(other, r.source); err != nil {
		return err
	}
	if got := r.chosenFiles(); got != want {
		return violated(settingLost, "the project has chosen the files %q, want %q", got, want)
	}
	return nil
}

// dropProfile moves the service into a profile, deploys without that profile, and then with it. The service has to come back with all its
// records, also with those in an anonymous volume.
func (r *run) dropProfile(way string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if err := r.deploy(way, r.source); err != nil {
		return err
	}

	inProfile := r.source
	inProfile.profile = "jobs"
	r.write(inProfile)
	must(r.t, r.sh("git add compose.yaml"))
	for _, profile := range []string{"jobs", "", "jobs"} {
		if err := r.sendChoice(way, "profile", profile); err != nil {
			return mustSucceed(err)
		}
		if exists := r.status().App.Image != ""; exists != (profile != "") {
			return violated(wrongRelease, "with the profile %q, the service exists: %t", profile, exists)
		}
	}

	// What was set by hand has gone with the service.
	delete(r.settings, "domain")
	delete(r.settings, "memory")
	r.write(r.source)
	must(r.t, r.sh("git add compose.yaml"))
	if err := r.sendChoice(way, "profile", ""); err != nil {
		return mustSucceed(err)
	}
	r.recordRelease()
	return nil
}

// sendChoice deploys the files as they are, and chooses a file or a profile. An empty value is the default.
func (r *run) sendChoice(way, option, value string) error {
	project := r.source.project
	switch way {
	case "push":
		return r.sh("git commit -q --allow-empty -m Choose; git push -q -o %s=%s ssh://git@127.0.0.1:2222/%s/%[3]s main",
			option, value, project)
	case "follow":
		return r.sh("ltc apply --git %s --project %s --%s=%s", r.repo.URL, project, option, value)
	}
	return r.sh("ltc deploy --name %s --project %[1]s --%s=%s", project, option, value)
}

func (r *run) chosenFiles() string {
	releases, err := r.api.Releases(r.ctx)
	must(r.t, err)
	selection, _ := app.SelectionOf(releases, app.Project{Name: r.source.project}, r.source.project)
	return strings.Join(selection.Files, " ")
}
