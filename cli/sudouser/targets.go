package sudouser

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"lattice/cli/cmdutil"
)

// add puts t among the targets, and returns its name. It only replaces the same login, or one that it has added for the same URL. The URL
// alone proves nothing: it may be a tunnel to another cluster, or the user may have logged in there as somebody else.
func add(targets map[string]cmdutil.Target, t cmdutil.Target) string {
	name := nameFor(targets, t)
	if old := targets[name]; old.CA == t.CA { // a new cluster has none of the old one's projects
		t.Project = old.Project
		t.Deployed = old.Deployed
		t.Approved = old.Approved
		t.Uploads = old.Uploads
		t.StartCommand = cmp.Or(t.StartCommand, old.StartCommand)
	}

	t.SudoDigest = digest(t.Token)
	targets[name] = t
	return name
}

func nameFor(targets map[string]cmdutil.Target, t cmdutil.Target) string {
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		old := targets[name]
		if old.URL == t.URL && (old.Token == t.Token || wasAdded(old)) {
			return name
		}
	}

	for _, name := range []string{cmdutil.DefaultTarget, "local"} {
		if _, isTaken := targets[name]; !isTaken {
			return name
		}
	}
	for n := 2; ; n++ {
		name := fmt.Sprint("local-", n)
		if _, isTaken := targets[name]; !isTaken {
			return name
		}
	}
}

// wasAdded reports whether t comes from add, and the user hasn't put another token in it since.
func wasAdded(t cmdutil.Target) bool {
	isLoggedOut := t.SudoDigest != "" && t.Token == ""
	return isLoggedOut || t.SudoDigest == digest(t.Token)
}

func digest(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:8])
}
