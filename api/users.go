package api

import (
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
}

// A UserRequest creates a user.
type UserRequest struct {
	Name     string   `json:"name"`
	Role     string   `json:"role"`               // admin, editor or viewer
	Projects []string `json:"projects,omitempty"` // as in UserStatus
	Password string   `json:"password,omitempty"` // empty: only a token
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

// A LoginSession is the session of a logged-in browser.
type LoginSession struct {
	Name      string    `json:"name"`
	Role      string    `json:"role"`               // admin, editor or viewer
	Projects  []string  `json:"projects,omitempty"` // as in UserStatus
	ExpiresAt time.Time `json:"expires_at"`
	Token     string    `json:"token,omitempty"` // the session's bearer token; only in the response to a login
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
