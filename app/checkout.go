package app

import "strings"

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

// String describes c for people, as in "1a2b3c4 Add a cart (with uncommitted changes)". It's empty for the zero value.
func (c Checkout) String() string {
	text := strings.TrimSpace(ShortCommit(c.Commit) + " " + c.Subject)
	if c.Modified {
		text += " (with uncommitted changes)"
	}
	return text
}
