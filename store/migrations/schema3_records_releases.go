package migrations

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// convertReleases converts the records of deploys. Those of 0.2.0 keep the number 0: they have no content to go back to, and numbering
// them would change the numbers of later releases, which users know.
func convertReleases(d *Data, users usersBeforeIDs) {
	for id, release := range d.Each("deploys") {
		if name := release.Text("user"); name != "" && release.Int("number") == 0 && release.Text("user_id") == "" {
			release["user_id"] = users.idOf(name, timeIn(release, "created_at"))
		}

		// An unfinished deploy of 0.2.0 has a list of its apps' former states, from which the next leader undoes it.
		for i, former := range release.Objects("before") {
			entry := Object{"type": "app", "name": former.Text("name"), "position": i, "before": former}
			delete(former, "name")
			d.Put("release/"+id, fmt.Sprint("entry-", i), entry)
		}
		delete(release, "before")

		// Version 0.3.0 didn't record which apps could change the data of a snapshot, so all that the release has changed count.
		if release.Object("snapshot").Text("name") != "" && release["data_users"] == nil && release["apps"] != nil {
			release["data_users"] = release["apps"]
		}

		// Version 0.4.0 checked some pages after the end of a release.
		if release.Bool("has_unchecked_pages") {
			delete(release, "has_unchecked_pages")
			delete(release, "pages")
		}
	}
}

// convertRepositories converts the records of followed repositories.
func convertRepositories(d *Data, users usersBeforeIDs) {
	for project, repository := range d.Each("repositories") {
		// A record of 0.2.0 is orphaned if somebody else has got the name of its user.
		if repository.Bool("orphaned") {
			repository["user_id"] = removedUserID
		}
		if repository.Text("user_id") == "" {
			repository["user_id"] = users.idOf(repository.Text("user"), time.Time{})
		}

		moveRepositoryVariables(d, project, repository)
		selectRepositoryPath(d, project, repository)
		for _, field := range []string{"orphaned", "variables_moved", "path", "is_in_releases", "selects"} {
			delete(repository, field)
		}
	}

	// Later versions have moved the variables of a user who had left, too, and without an ID.
	for _, row := range d.Each("variables") {
		for _, value := range row.Object("values") {
			if v := asObject(value); v.Text("repository") != "" && v.Text("user_id") == "" {
				v["user_id"] = users.idOf(v.Text("user"), time.Time{})
			}
		}
	}
}

// moveRepositoryVariables takes the variables out of a repository's secrets. In 0.2.0 they were only there, and 0.3.0 kept a copy of the
// project's. If the secrets can't be read, they stay as they are, and the repository's next deploy says so.
func moveRepositoryVariables(d *Data, project string, repository Object) {
	sealName := "repository " + project
	plain, err := d.SecretsKey.Decrypt(repository.Bytes("sealed"), sealName)
	secrets := parse(plain)
	values := secrets.Object("variables")
	if err != nil || values == nil {
		return
	}

	if !repository.Bool("variables_moved") && len(values) > 0 {
		addRepositoryVariables(d, project, repository, values)
	}

	// What was JSON can be encoded.
	delete(secrets, "variables")
	plain, _ = json.Marshal(secrets)
	repository["sealed"] = d.SecretsKey.Encrypt(plain, sealName)
}

// addRepositoryVariables gives values to a project. They stay limited to the repository, because its user has shared them with nobody.
func addRepositoryVariables(d *Data, project string, repository, values Object) {
	row := Object{}
	maps.Copy(row, d.Get("variables", project))
	user, userID := repository.Text("user"), repository.Text("user_id")

	stored := ensureObject(row, "values")
	for name := range values {
		if had := stored.Object(name); had != nil && had.Text("value") == values.Text(name) {
			continue
		}
		stored[name] = Object{
			"name":       name,
			"value":      values.Text(name),
			"user":       user,
			"user_id":    userID,
			"updated_at": d.Now.UTC(),
			"repository": repository.Text("url"),
		}
		delete(row.Object("removed"), name)
	}

	// A failure of the release that made the last change would otherwise take these values back, too.
	delete(row, "release")
	delete(row, "before")
	if isAdminUser(d, user, userID) {
		row["had_admin_value"] = true
	}
	d.Put("variables", project, row)
}

// selectRepositoryPath makes the next commit deploy the directory that a repository names. Today the newest successful release of a set
// says which files those are, and up to 0.4.0, releases didn't record that.
func selectRepositoryPath(d *Data, project string, repository Object) {
	path := repository.Text("path")
	if path == "" {
		return
	}
	ensureObject(repository, "selection")["path"] = path
	if repository.Bool("is_in_releases") || repository.Bool("is_first") {
		return
	}

	for _, release := range releasesOfSet(d, project, cmp.Or(repository.Text("set"), project)) {
		hasSelection := len(release.Object("selection")) > 0
		isOfPush := release.Text("trigger") == "push"
		if !hasSelection && !isOfPush {
			release["selection"] = Object{"path": path}
			d.Put("deploys", release.Text("id"), release)
		}

		// A push has deployed the top of its repository, so its release can't speak for this one.
		if release.Text("state") == "succeeded" {
			if hasSelection || !isOfPush {
				return
			}
			break
		}
	}

	// The repository's own selection counts until one of its commits has succeeded.
	repository["is_first"] = true
}

// releasesOfSet returns copies of the releases that a source has made of a set of apps, newest first.
func releasesOfSet(d *Data, project, set string) []Object {
	var all []Object
	for id, release := range d.Each("deploys") {
		isOfSet := release.Text("project") == project && release.Text("name") == set
		if isOfSet && release.Text("id") == id && !release.Bool("by_hand") && !release.Bool("project_removed") {
			all = append(all, release)
		}
	}

	slices.SortStableFunc(all, func(a, b Object) int {
		return cmp.Or(timeIn(b, "created_at").Compare(timeIn(a, "created_at")), cmp.Compare(b.Int("number"), a.Int("number")))
	})
	return all
}
