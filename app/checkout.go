package app

import (
	"cmp"
	"strings"
)

// A Checkout is the commit that was checked out in the directory of a release. The user's machine reports it, so it can prevent
// mistakes, but grants nothing. The zero value means that it's unknown.
type Checkout struct {
	Commit   string `json:"commit"`             // the full hash
	Subject  string `json:"subject,omitempty"`  // the first line of the commit's message
	Modified bool   `json:"modified,omitempty"` // files that Git tracks had uncommitted changes

	CommitTime int64  `json:"commit_time,omitempty"` // in seconds since 1970
	Origin     string `json:"origin,omitempty"`      // the last part of the URL of the Git remote origin, such as shop
	Path       string `json:"path,omitempty"`        // of the directory in the repository; empty: the top
}

// A Lineage is what the history of a commit says about the commit that is deployed.
type Lineage int

// Lineages. The history of a shallow clone often ends too early to tell.
const (
	LineageUnknown Lineage = iota
	LineageIncludes
	LineageLacks
)

// IsBehind reports whether deploying c would take back commits that are deployed. If the history can't tell, the times of the two do.
func (c Checkout) IsBehind(deployed Checkout, lineage Lineage) bool {
	if c.Commit == "" || deployed.Commit == "" || c.Commit == deployed.Commit {
		return false
	}
	if lineage == LineageUnknown {
		return c.CommitTime != 0 && c.CommitTime < deployed.CommitTime
	}
	return lineage == LineageLacks
}

// DeployedCode returns the release that says which commit a set of apps runs, or the zero value. A release without a commit, such as an
// edit in the dashboard, builds on the one before it. A rollback doesn't.
func DeployedCode(newestFirst []Release, project, set string) Release {
	for _, d := range newestFirst {
		isOfSet := d.Project == project && d.Name == set && d.State == ReleaseSucceeded && !d.ByHand
		if isOfSet && (d.CodeCommit().Commit != "" || d.Trigger == TriggerRollback) {
			return d
		}
	}
	return Release{}
}

// Validate returns an ErrInvalid unless c is zero or has a commit's full hash.
func (c Checkout) Validate() error {
	isHash := (len(c.Commit) == 40 || len(c.Commit) == 64) && strings.Trim(c.Commit, "0123456789abcdef") == ""
	if !isHash && c != (Checkout{}) {
		return Invalid("invalid commit %s: give its full hash", quote(c.Commit))
	}
	return nil
}

// CodeCommit returns the commit of d's code, without a subject, for a release that uses the same code. It's zero if that is unknown.
func (d Release) CodeCommit() Checkout {
	c := d.Checkout
	c.Commit = cmp.Or(d.Commit, c.Commit)
	c.Subject = ""
	return c
}

// Title describes d for people, as in "1a2b3c4 Add a cart (with uncommitted changes)". It's empty without a commit and a subject.
func (d Release) Title() string {
	text := strings.TrimSpace(ShortCommit(d.CodeCommit().Commit) + " " + cmp.Or(d.Checkout.Subject, d.Subject))
	if d.Checkout.Modified {
		text += " (with uncommitted changes)"
	}
	return text
}
