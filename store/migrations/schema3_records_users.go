package migrations

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Before 0.3.0, users had no IDs, and records named their owners by name alone. This file gives them the IDs, so that no later user of
// the same name inherits a record.

const (
	adminTokenUser = "admin"   // both the name and the ID
	removedUserID  = "removed" // no user has this ID, so a record with it has nobody's rights
)

// usersBeforeIDs has the users that were stored without an ID, by name. Only they can own a record that has none.
type usersBeforeIDs map[string]Object

// identifyUsers stores the IDs that 0.3.0 and 0.4.0 derived at each start, and have written into other records.
func identifyUsers(d *Data) usersBeforeIDs {
	users := usersBeforeIDs{}
	for name, user := range d.Each("users") {
		if user.Text("id") != "" || user.Text("name") == "" {
			continue
		}

		sum := sha256.Sum256(fmt.Append(nil, user.Text("name"), " ", timeIn(user, "created_at").UnixNano()))
		user["id"] = hex.EncodeToString(sum[:16])
		users[name] = user
	}
	return users
}

// idOf returns the ID for a record that only has its owner's name. since is when the record was stored, or zero if that is unknown.
func (users usersBeforeIDs) idOf(name string, since time.Time) string {
	if name == adminTokenUser {
		return adminTokenUser
	}

	// The times of SSH keys only have seconds.
	user := users[name]
	isOlderThanUser := !since.IsZero() && since.Before(timeIn(user, "created_at").Truncate(time.Second))
	if user == nil || isOlderThanUser {
		return removedUserID
	}
	return user.Text("id")
}

// isAdminUser reports whether the user with a name and an ID is an admin.
func isAdminUser(d *Data, name, id string) bool {
	user := d.Get("users", name)
	return id == adminTokenUser || (user.Text("id") == id && user.Text("role") == "admin")
}

// dateLogins lets the logins of 0.4.0, which have no last use, count as used now. They end if nobody uses them for 30 days.
func dateLogins(d *Data) {
	for _, user := range d.Each("users") {
		for _, login := range textsIn(user, "logins") {
			hash, err := base64.StdEncoding.DecodeString(login)
			key := hex.EncodeToString(hash)
			if err == nil && timeIn(user.Object("logins_used"), key).IsZero() {
				ensureObject(user, "logins_used")[key] = d.Now.UTC()
			}
		}
	}
}

// deleteCookieSessions deletes the browsers' sessions of 0.2.0, whose users have no ID. Their secrets were cookies, which browsers have
// also sent to apps, so no later version accepts them.
func deleteCookieSessions(d *Data) {
	for name, session := range d.Each("logins") {
		caller := session.Object("caller")
		if _, hasID := caller["ID"]; caller != nil && !hasID {
			d.Delete("logins", name)
		}
	}
}

// identifyKeyOwners adds the user's ID to the SSH keys that are stored as "TYPE KEY NAME USER TIME".
func identifyKeyOwners(d *Data, users usersBeforeIDs) {
	for _, name := range d.Names("ssh-keys") {
		var line string
		if json.Unmarshal(d.Rows["ssh-keys/"+name], &line) != nil {
			continue
		}
		fields := strings.Fields(line)
		if len(fields) != 5 {
			continue
		}

		if added, err := time.Parse(time.RFC3339, fields[4]); err == nil {
			d.Put("ssh-keys", name, line+" "+users.idOf(fields[3], added))
		}
	}
}

// identifyReceiverOwners gives an owner to the alert receivers of editors. Those of admins didn't even record a name.
func identifyReceiverOwners(d *Data, users usersBeforeIDs) {
	for _, receiver := range d.Each("alert-receiver") {
		if name := receiver.Text("user"); name != "" && len(receiver.Object("owner")) == 0 {
			receiver["owner"] = Object{"id": users.idOf(name, time.Time{}), "name": name}
		}
	}
}

// identifyFollowOwners gives an owner to the settings of automatic updates. Projects and apps have them, and so has each copy of an app
// that a rollback can bring back.
func identifyFollowOwners(d *Data, users usersBeforeIDs) {
	for key, data := range d.Rows {
		if !bytes.Contains(data, []byte(`"by"`)) {
			continue
		}

		if row := parseValue(data); users.identifyFollowsIn(row) {
			kind, name, _ := strings.Cut(key, "/")
			d.Put(kind, name, row)
		}
	}
}

// identifyFollowsIn is identifyFollowOwners for a value at any depth, and reports whether it has changed that.
func (users usersBeforeIDs) identifyFollowsIn(value any) (isChanged bool) {
	list, _ := value.([]any)
	for _, item := range list {
		isChanged = users.identifyFollowsIn(item) || isChanged
	}

	for field, child := range asObject(value) {
		follow := asObject(child)
		isFollow := (field == "follow" || field == "inherited") && follow.Text("tags") != ""
		if name := follow.Text("by"); isFollow && name != "" && len(follow.Object("owner")) == 0 {
			follow["owner"] = Object{"id": users.idOf(name, timeIn(follow, "since")), "name": name}
			isChanged = true
		}
		isChanged = users.identifyFollowsIn(child) || isChanged
	}
	return isChanged
}

// assumeForkPasswordsKnown lists who may have seen the password of a fork of 0.3.0: everybody who can edit the fork. The password is then
// replaced when one of them leaves. Naming anybody else would replace it at once.
func assumeForkPasswordsKnown(d *Data) {
	for name, record := range d.Each("forks") {
		fork := d.Get("projects", name).Object("fork")
		if record["known_to"] != nil || fork == nil {
			continue
		}

		known := []Object{{"id": adminTokenUser, "name": adminTokenUser}}
		for _, user := range d.Each("users") {
			if userEdits(user, name, fork.Text("parent")) {
				known = append(known, Object{"id": user.Text("id"), "name": user.Text("name")})
			}
		}
		for _, token := range d.Each("named-tokens") {
			if tokenEditsFork(d, token, name, fork) {
				known = append(known, Object{"id": token.Text("id"), "name": token.Text("user") + "/" + token.Text("name")})
			}
		}
		record["known_to"] = known
	}
}

// userEdits reports whether a user may change any of the projects.
func userEdits(user Object, projects ...string) bool {
	own := textsIn(user, "projects")
	hasProject := len(own) == 0 || slices.ContainsFunc(projects, func(p string) bool { return slices.Contains(own, p) })
	return hasProject && (user.Text("role") == "admin" || user.Text("role") == "editor")
}

// tokenEditsFork reports whether a named token may change the fork with a name. A token has no right that its user lacks.
func tokenEditsFork(d *Data, token Object, name string, fork Object) bool {
	user := d.Get("users", token.Text("user"))
	if token.Text("user") == adminTokenUser {
		user = Object{"id": adminTokenUser, "role": "admin"}
	}

	expiry := timeIn(token, "expires_at")
	hasExpired := !expiry.IsZero() && !d.Now.Before(expiry)
	if hasExpired || token.Text("role") == "viewer" || token.Text("user_id") != user.Text("id") {
		return false
	}

	parent := fork.Text("parent")
	limits := textsIn(token, "projects")
	if len(limits) == 0 || slices.Contains(limits, name) {
		return userEdits(user, name, parent)
	}
	isForItsPreviews := fork.Text("purpose") == "preview" && slices.Contains(limits, "previews of "+parent)
	return (isForItsPreviews || slices.Contains(limits, parent)) && userEdits(user, parent)
}
