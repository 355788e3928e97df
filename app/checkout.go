package app

import (
	"cmp"
	"strings"
)

// A Checkout is the commit that was checked out in the directory of a release. The user's machine reports it, so unlike Release.Commit,
// it's only for people to read, and decides nothing. The zero value means that it's unknown.
type Checkout struct {
	Commit   string `json:"commit"`             // the full hash
	Subject  string `json:"subject,omitempty"`  // the first line of the commit's message
	Modified bool   `json:"modified,omitempty"` // files that Git tracks had uncommitted changes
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
	return Checkout{Commit: cmp.Or(d.Commit, d.Checkout.Commit), Modified: d.Checkout.Modified}
}

// Title describes d for people, as in "1a2b3c4 Add a cart (with uncommitted changes)". It's empty without a commit and a subject.
func (d Release) Title() string {
	text := strings.TrimSpace(ShortCommit(d.CodeCommit().Commit) + " " + cmp.Or(d.Checkout.Subject, d.Subject))
	if d.Checkout.Modified {
		text += " (with uncommitted changes)"
	}
	return text
}
