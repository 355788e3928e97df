package app

import (
	"path"
	"slices"
	"strings"
	"time"
)

// A Preview is a branch of a project that has a fork, or should have one.
type Preview struct {
	Project string `json:"project"`        // the parent
	Branch  string `json:"branch"`         // unique in the project
	Fork    string `json:"fork,omitempty"` // the fork's project; empty while there is none

	// Trigger is git or push while the brain deploys the commits of the branch. Other previews expire.
	Trigger ReleaseTrigger `json:"trigger,omitempty"`

	State   PreviewState `json:"state"`
	Problem string       `json:"problem,omitempty"` // why it has failed or was skipped, with advice and without secrets
	Commit  string       `json:"commit,omitempty"`  // the last one that was tried
	Deploy  string       `json:"deploy,omitempty"`  // the ID of the fork's newest release
	Set     string       `json:"set,omitempty"`     // the Release.Name for its deploys; only in the response to a PreviewRequest

	URLs      []string  `json:"urls"`                // of all its apps
	ExpiresAt time.Time `json:"expires_at,omitzero"` // see Fork
}

// PreviewState is the state of a Preview.
type PreviewState string

// States of previews.
const (
	PreviewWaiting   PreviewState = "waiting" // for its turn, or for its first deploy
	PreviewDeploying PreviewState = "deploying"
	PreviewReady     PreviewState = "ready"
	PreviewFailed    PreviewState = "failed"  // an earlier commit may still run
	PreviewSkipped   PreviewState = "skipped" // the project has too many previews
	PreviewRemoved   PreviewState = "removed" // the next commit brings it back
)

// A PreviewRequest asks for the fork of a branch, in order to deploy to it.
type PreviewRequest struct {
	Branch string   `json:"branch"`        // need not match a pattern, or exist in a repository
	TTL    Duration `json:"ttl,omitempty"` // from now until the preview expires; 0: 7 days after its last use

	// NeedsApps refuses the request unless the preview starts with its parent's apps, because no files will be deployed.
	NeedsApps bool `json:"needs_apps,omitempty"`
}

// IsBranchName reports whether Lattice accepts the name of a branch.
func IsBranchName(name string) bool {
	isPrintable := strings.ToValidUTF8(name, "") == name && !strings.ContainsFunc(name, isControl)
	return name != "" && len(name) <= 250 && isPrintable && !badBranch().MatchString(name)
}

// Matches reports whether a branch matches one of the patterns. As in Git, a wildcard also matches slashes.
func (s PreviewSettings) Matches(branch string) bool {
	flat := func(text string) string { return strings.ReplaceAll(text, "/", "\x00") }
	return IsBranchName(branch) && slices.ContainsFunc(s.Branches, func(pattern string) bool {
		matches, _ := path.Match(flat(pattern), flat(branch)) // a malformed pattern matches nothing
		return matches
	})
}

// Limit returns how many previews can exist at once.
func (s PreviewSettings) Limit() int {
	if s.Max == 0 {
		return DefaultMaxPreviews
	}
	return s.Max
}
