package app

import (
	"slices"
	"strings"
	"time"
)

// A NamedToken is an additional token of a user, such as one for CI. It is a principal of its own, called USER/NAME, so
// that nothing it sets up has more rights than the token, or outlasts it. It never has more rights than its user has now,
// and is at most an editor, because an admin could create other credentials.
type NamedToken struct {
	ID     string `json:"id"`      // random and never reused
	Name   string `json:"name"`    // unique among the user's tokens
	User   string `json:"user"`    // the user's name; admin for the admin token
	UserID string `json:"user_id"` // tells the user from a later one of the same name

	Role     Role     `json:"role,omitempty"`     // editor or viewer; empty: the user's, but at most editor
	Projects []string `json:"projects,omitempty"` // the only projects that it has access to, or their PreviewsOf; empty: the user's

	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at,omitzero"` // zero: never
}

// ErrUnknownToken is the ErrUnauthorized for a token that belongs to nobody.
var ErrUnknownToken = Unauthorized("this cluster doesn't know your token, which may have been replaced or removed")

// ErrTokenEnded is the ErrUnauthorized for a named token that is known, but no longer works.
var ErrTokenEnded = Unauthorized("the token no longer works")

// FullName returns USER/NAME, the name of t's principal.
func (t NamedToken) FullName() string { return t.User + "/" + t.Name }

// HasExpired reports whether t no longer works at the given time.
func (t NamedToken) HasExpired(now time.Time) bool {
	return !t.ExpiresAt.IsZero() && !now.Before(t.ExpiresAt)
}

// Principal returns the rights that t and its user have in common. user is the current user called t.User. The result is
// the zero value if t has expired, the user has left, or they have no project in common.
func (t NamedToken) Principal(user Principal, now time.Time) Principal {
	if user.ID != t.UserID || !user.CanView() || t.HasExpired(now) {
		return Principal{}
	}

	who := Principal{ID: t.ID, Name: t.FullName(), Role: user.Role, Projects: user.Projects, ExpiresAt: t.ExpiresAt}
	who.Forks = user.Forks
	who.CredentialsSince = slices.MaxFunc([]time.Time{user.CredentialsSince, t.CreatedAt}, time.Time.Compare)

	switch {
	case t.Role == RoleViewer:
		who.Role = RoleViewer
	case user.IsAdmin():
		who.Role = RoleEditor
	}
	if len(t.Projects) == 0 {
		return who
	}

	who.Projects = slices.DeleteFunc(slices.Clone(t.Projects), func(p string) bool { return !user.HasProject(ProjectOfEntry(p)) })
	if len(who.Projects) == 0 { // that would mean all
		return Principal{}
	}
	return who
}

// UserOf returns the user behind the name of a principal: ann for both ann and ann/ci. Limits are counted by this name,
// so that more tokens don't give a user more of anything.
func UserOf(name string) string {
	user, _, _ := strings.Cut(name, "/")
	return user
}

// User is UserOf for who's name.
func (who Principal) User() string { return UserOf(who.Name) }

// IsNamedToken reports whether who is a NamedToken.
func (who Principal) IsNamedToken() bool { return who.User() != who.Name }
