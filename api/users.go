package api

import (
	"slices"
	"time"

	"lattice/app"
)

// A UserStatus is a user account.
type UserStatus struct {
	ID        string    `json:"id,omitempty"` // never reused, even if the name is
	Name      string    `json:"name"`
	Role      string    `json:"role"`               // admin, editor or viewer
	Projects  []string  `json:"projects,omitempty"` // the only projects that the user has access to; empty: all
	Password  bool      `json:"password"`           // has a password, not only a token
	CreatedAt time.Time `json:"created_at"`
	ChangedAt time.Time `json:"changed_at"` // last change of password, token or rights

	InvitedUntil time.Time `json:"invited_until,omitzero"` // when the user's unused invitation expires
	Pending      bool      `json:"pending,omitempty"`      // the user has yet to accept an invitation, and can't log in
}

// A UserRequest creates a user.
type UserRequest struct {
	Name     string   `json:"name"`
	Role     string   `json:"role"`               // admin, editor or viewer
	Projects []string `json:"projects,omitempty"` // as in UserStatus
	Password string   `json:"password,omitempty"` // empty: only a token
}

// An InvitationRequest invites a new user, or an existing one again.
type InvitationRequest struct {
	Owner app.Owner `json:"-"` // set by the server to the calling user

	Name     string   `json:"name"`
	Role     string   `json:"role,omitempty"`     // admin, editor or viewer; empty: viewer, or editor with Projects
	Projects []string `json:"projects,omitempty"` // as in UserStatus
	Reset    bool     `json:"reset,omitempty"`    // the user exists, and accepting replaces their token and password
}

// DefaultRole returns the role of a new user if r has none.
func (r InvitationRequest) DefaultRole() string {
	if len(r.Projects) > 0 {
		return string(app.RoleEditor)
	}
	return string(app.RoleViewer)
}

// Keeps reports whether r asks for no other rights than u has.
func (r InvitationRequest) Keeps(u UserStatus) bool {
	sameProjects := slices.Equal(slices.Compact(slices.Sorted(slices.Values(r.Projects))), u.Projects)
	return (r.Role == "" || r.Role == u.Role) && (len(r.Projects) == 0 || sameProjects)
}

// An Invitation lets somebody become a user, once. It works in 'ltc login', and at DASHBOARD/#invite=CODE.
type Invitation struct {
	UserStatus
	Code string `json:"code"` // a secret, with the hash of the brain's CA, as in a token
}

// An Acceptance accepts an Invitation.
type Acceptance struct {
	Code     string `json:"code"`               // the invitation's
	Password string `json:"password,omitempty"` // empty: none yet
}

// An AccountChange changes the caller's own password or token. It sets exactly one of Password and NewToken.
type AccountChange struct {
	Password string `json:"password,omitempty"`  // the new password
	NewToken bool   `json:"new_token,omitempty"` // replace the token

	CurrentPassword string `json:"current_password,omitempty"` // needed in a browser's session, if the user has a password
}

// A NamedTokenRequest creates a named token for the caller.
type NamedTokenRequest struct {
	Name     string       `json:"name"`
	Role     app.Role     `json:"role,omitempty"`     // editor or viewer; empty: the caller's, but at most editor
	Projects []string     `json:"projects,omitempty"` // the only projects that it has access to; empty: the caller's
	TTL      app.Duration `json:"ttl,omitzero"`       // how long it works; 0: until it is removed

	Previews bool `json:"previews,omitempty"` // it only has the previews of Projects, which it can also create and remove
}

// A NewNamedToken is a named token with its secret, which can't be retrieved again.
type NewNamedToken struct {
	app.NamedToken
	Token string `json:"token"` // a secret, with the hash of the brain's CA
}

// A UserChange changes the rights of a user if Rights is set, or else the password. If the password is empty too, a new
// token is created.
type UserChange struct {
	Rights   *UserRights `json:"rights,omitempty"`
	Password string      `json:"password,omitempty"` // the new password
}

// UserRights replace a user's rights.
type UserRights struct {
	Role     string   `json:"role"`     // admin, editor or viewer; empty: unchanged
	Projects []string `json:"projects"` // as in UserStatus; nil: unchanged
}

// A NewUser is a user with their token, which can't be retrieved again.
type NewUser struct {
	UserStatus
	Token string `json:"token,omitempty"` // empty if the token hasn't changed

	Work []app.Work `json:"work,omitempty"` // work that the user set up, and no longer has the rights for
}

// A RemovedUser describes the effects of removing a user.
type RemovedUser struct {
	Name string     `json:"name"`
	Work []app.Work `json:"work"` // the work that the user set up
}

// A LoginRequest logs in with a token, with name and password, or with the
// code of a login link.
type LoginRequest struct {
	Token    string `json:"token,omitempty"`    // a user's token, or the admin token
	Name     string `json:"name,omitempty"`     // user name, with Password
	Password string `json:"password,omitempty"` // the user's password
	Code     string `json:"code,omitempty"`     // from a login link
}

// A PasswordLogin asks for a LoginToken.
type PasswordLogin struct {
	Name     string `json:"name"`     // the user's name
	Password string `json:"password"` // the user's password
}

// A LoginToken works like a user's main token, until they log out with it, or their password or main token changes.
type LoginToken struct {
	Token string `json:"token"` // a secret, with the hash of the brain's CA
}

// A LoginSession is the session of a logged-in browser.
type LoginSession struct {
	Name      string    `json:"name"`
	Role      string    `json:"role"`               // admin, editor or viewer
	Projects  []string  `json:"projects,omitempty"` // as in UserStatus
	ExpiresAt time.Time `json:"expires_at"`         // of the session or the named token; the zero time: never
	Token     string    `json:"token,omitempty"`    // the session's bearer token; only in the response to a login

	Password bool `json:"password,omitempty"` // the user has a password
}

// SessionTokenPrefix is the prefix of a LoginSession's token. Browsers can't set headers for a WebSocket, and so offer
// the token as a subprotocol, after "lattice".
const SessionTokenPrefix = "lats1."

// A LoginLink logs a browser in once, at DASHBOARD/#login=CODE.
type LoginLink struct {
	Code      string    `json:"code"` // for LoginRequest.Code
	ExpiresAt time.Time `json:"expires_at"`
}

// An SSHKey is a public key that gives access to the SSH port.
type SSHKey struct {
	Name        string    `json:"name"`
	Fingerprint string    `json:"fingerprint"` // SHA256:…
	Type        string    `json:"type"`        // such as ssh-ed25519
	User        string    `json:"user"`        // the user who added the key, and on whose behalf the key acts
	CreatedAt   time.Time `json:"created_at"`
}

// An SSHKeyRequest adds an SSH key.
type SSHKeyRequest struct {
	Name string `json:"name"`
	Key  string `json:"key"` // in the format of OpenSSH's .pub files

	Owner app.Owner `json:"-"` // set by the server to the calling user
}
