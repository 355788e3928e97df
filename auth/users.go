package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/argon2"

	"lattice/app"
	"lattice/internal/table"
)

const (
	maxUsers     = 1000
	maxProjects  = 100 // of a user
	maxNameBytes = 64
	minPassword  = 10 // characters
	maxPassword  = 1024
	hashTime     = 2        // argon2id parameters recommended by OWASP, with one thread
	hashMemory   = 19 << 10 // KiB
	hashSize     = 32
	saltSize     = 16
	reservedName = "admin" // the user of the admin token
)

// A User is a person with access to the brain.
type User struct {
	ID       string    `json:"id,omitempty"` // random and never reused
	Name     string    `json:"name"`
	Role     app.Role  `json:"role"`               // app.RoleAdmin, app.RoleEditor or app.RoleViewer
	Projects []string  `json:"projects,omitempty"` // the only projects that the user has access to; empty: all
	Created  time.Time `json:"created_at"`
	Changed  time.Time `json:"changed_at"` // of the password, token or rights; sessions opened earlier are closed
	Password bool      `json:"-"`          // the user has a password
	HasToken bool      `json:"-"`          // false until the first invitation is accepted

	InvitedUntil time.Time `json:"invited_until,omitzero"` // when the unused invitation expires; zero: there is none
}

// Users stores the user accounts of a brain, which don't include the admin token. Changes are durable by the time a
// method returns. Users is safe for concurrent use.
type Users struct {
	accounts *table.Table[account]
	tokens   *table.Table[storedToken] // by tokenRow
	hashing  sync.Mutex                // one hash at a time: each takes hashMemory KiB
}

// account is a stored user. It has hashes of the credentials only.
type account struct {
	User
	Salt  []byte `json:"salt,omitempty"`
	Hash  []byte `json:"hash,omitempty"`  // the password's hash; nil if there is no password
	Token []byte `json:"token,omitempty"` // SHA-256 of the token's secret

	Logins [][]byte `json:"logins,omitempty"` // the same for the tokens from AddLogin, the oldest first

	// LoginsUsed has the last use of the Logins, by their hashes in hexadecimal.
	LoginsUsed map[string]time.Time `json:"logins_used,omitempty"`

	Invitation []byte    `json:"invitation,omitempty"` // SHA-256 of the unused invitation's secret
	InvitedBy  app.Owner `json:"invited_by,omitzero"`
}

// OpenUsers returns the users in the store.
func OpenUsers(store table.Store) (*Users, error) {
	accounts, err := table.Open[account](store, kindUsers)
	if err != nil {
		return nil, fmt.Errorf("read the users: %w", err)
	}

	tokens, err := table.Open[storedToken](store, kindNamedTokens)
	if err != nil {
		return nil, fmt.Errorf("read the users' tokens: %w", err)
	}
	return &Users{accounts: accounts, tokens: tokens}, nil
}

// Damaged returns an error if some users could not be read. The affected users have no access.
func (u *Users) Damaged() (err error) {
	for _, name := range u.accounts.Damaged() {
		err = errors.Join(err, fmt.Errorf("the record of user %s can't be read: run 'ltc user add %[1]s' or 'ltc user remove %[1]s'", name))
	}
	for _, row := range u.tokens.Damaged() {
		user, name, _ := strings.Cut(row, ":")
		err = errors.Join(err, fmt.Errorf("the token %s of %s can't be read: they can replace it with 'ltc token add %[1]s'", name, user))
	}
	return err
}

// IsDamaged reports whether the record of a user or a named token can't be read.
func (u *Users) IsDamaged(name string) bool {
	return slices.Contains(u.accounts.Damaged(), app.UserOf(name)) || slices.Contains(u.tokens.Damaged(), tokenRow(name))
}

// List returns the users, sorted by name.
func (u *Users) List() []User {
	var list []User
	for _, a := range u.accounts.Each {
		list = append(list, a.user())
	}
	slices.SortFunc(list, func(a, b User) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func (a account) user() User {
	a.User.Password = len(a.Hash) > 0
	a.HasToken = len(a.Token) > 0
	return a.User
}

// Add creates a user with a token, and with a password unless that is empty.
// The token can't be retrieved later.
func (u *Users) Add(name string, role app.Role, projects []string, password Secret) (User, Secret, error) {
	if err := validPassword(name, password); err != nil {
		return User{}, "", err
	}

	secret := newSecret()
	user, err := u.add(name, role, projects, func(a *account) {
		a.Token = digest(secret)
		u.setPassword(a, password)
	})
	return user, Secret(secret), err
}

// add creates a user, whose credentials are set by authorize.
func (u *Users) add(name string, role app.Role, projects []string, authorize func(*account)) (User, error) {
	projects = normalProjects(projects)
	if err := errors.Join(validName(name), validRights(role, projects)); err != nil {
		return User{}, err
	}

	now := time.Now().UTC()
	a := account{User: User{ID: newID(), Name: name, Role: role, Projects: projects, Created: now, Changed: now}}
	authorize(&a)

	err := u.accounts.Change(func(changes map[string]*account) error {
		if _, taken := u.accounts.Get(name); taken {
			return fmt.Errorf("user %s %w", name, app.ErrExists)
		}
		if len(u.accounts.All()) >= maxUsers {
			return app.Invalid("the limit of %d users is reached: remove some first", maxUsers)
		}
		changes[name] = &a
		return nil
	})
	return a.user(), err
}

func newID() string { return strings.ReplaceAll(app.NewGUID(), "-", "") }

// Remove deletes a user, along with the password and tokens.
func (u *Users) Remove(name string) error {
	err := u.accounts.Change(func(changes map[string]*account) error {
		if _, ok := u.accounts.Get(name); !ok && !slices.Contains(u.accounts.Damaged(), name) {
			return fmt.Errorf("user %.100q %w", name, app.ErrNotFound)
		}
		changes[name] = nil
		return nil
	})
	if err != nil {
		return err
	}
	return u.removeTokensOf(name) // they are worthless by now
}

// SetPassword changes the password of a user, and ends their invitation and logins.
func (u *Users) SetPassword(name string, password Secret) (User, error) {
	if password == "" {
		return User{}, app.Invalid("the password can't be empty")
	}
	if err := validPassword(name, password); err != nil {
		return User{}, err
	}
	return u.updateOne(name, func(a *account) error {
		u.setPassword(a, password)
		a.Logins = nil
		a.endInvitation()
		return nil
	})
}

// WithRights returns the user that SetRights would store, or an app.ErrInvalid.
func (u User) WithRights(role app.Role, projects []string) (User, error) {
	u.Role = role
	u.Projects = normalProjects(projects)
	return u, validRights(u.Role, u.Projects)
}

// SetRights changes the role and the projects of a user.
func (u *Users) SetRights(name string, role app.Role, projects []string) (User, error) {
	projects = normalProjects(projects)
	if err := validRights(role, projects); err != nil {
		return User{}, err
	}
	return u.updateOne(name, func(a *account) error {
		a.Role, a.Projects = role, projects
		return nil
	})
}

// NewToken replaces the token of a user, and ends their invitation and logins. The new token can't be retrieved later.
func (u *Users) NewToken(name string) (User, Secret, error) {
	secret := newSecret()
	user, err := u.updateOne(name, func(a *account) error {
		a.Token = digest(secret)
		a.Logins = nil
		a.endInvitation()
		return nil
	})
	return user, Secret(secret), err
}

// Login returns the named user if the password is correct, and app.ErrUnauthorized if not. The check takes equally long
// for names that don't exist.
func (u *Users) Login(name, password string) (User, error) {
	a, _ := u.accounts.Get(name)
	if len(a.Hash) == 0 {
		a = account{Salt: make([]byte, saltSize), Hash: make([]byte, hashSize)}
	}
	if len(password) > maxPassword {
		password = password[:maxPassword+1] // too long to be correct
	}

	right := subtle.ConstantTimeCompare(u.hash(password, a.Salt), a.Hash) == 1
	if !right || a.Name == "" {
		return User{}, app.Unauthorized("the name or the password is wrong")
	}
	return a.user(), nil
}

// ByToken returns the owner of a complete token or a bare secret, or app.ErrUnauthorized if the token is unknown or has
// ended. The call counts as a use of a login.
func (u *Users) ByToken(token string) (User, error) {
	hash := digest(secretOf(token))
	var found account
	for _, a := range u.accounts.Each {
		if subtle.ConstantTimeCompare(hash, a.Token) == 1 || a.hasLogin(hash) {
			found = a
		}
	}
	if found.Name == "" {
		return User{}, app.ErrUnknownToken
	}
	if found.hasLogin(hash) {
		if err := u.useLogin(found, hash); err != nil {
			return User{}, err
		}
	}
	return found.user(), nil
}

// Find returns the user with the given name.
func (u *Users) Find(name string) (User, bool) {
	a, ok := u.accounts.Get(name)
	return a.user(), ok
}

// setPassword sets the password of a, unless it is empty.
func (u *Users) setPassword(a *account, password Secret) {
	if password == "" {
		return
	}
	a.Salt = make([]byte, saltSize)
	rand.Read(a.Salt) // never fails
	a.Hash = u.hash(string(password), a.Salt)
}

func (u *Users) hash(password string, salt []byte) []byte {
	u.hashing.Lock()
	defer u.hashing.Unlock()
	return argon2.IDKey([]byte(password), salt, hashTime, hashMemory, 1, hashSize)
}

// updateOne applies fn to the named user and updates the time of the last change. An error of fn changes nothing.
func (u *Users) updateOne(name string, fn func(*account) error) (user User, err error) {
	err = u.accounts.Change(func(changes map[string]*account) error {
		a, ok := u.accounts.Get(name)
		if !ok {
			return fmt.Errorf("user %.100q %w", name, app.ErrNotFound)
		}
		if err := fn(&a); err != nil {
			return err
		}

		// Sessions end when this time changes, so it must advance even if the clock doesn't.
		if now := time.Now().UTC(); now.After(a.Changed) {
			a.Changed = now
		} else {
			a.Changed = a.Changed.Add(time.Nanosecond)
		}
		user = a.user()
		changes[name] = &a
		return nil
	})
	return user, err
}

func digest(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

const nameAdvice = "use 1 to 64 characters of a-z, 0-9 and ._@+-"

// isName reports whether a user or a token can have a name.
func isName(name string) bool {
	odd := func(r rune) bool {
		return !((r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') || strings.ContainsRune("._@+-", r))
	}
	return name != "" && len(name) <= maxNameBytes && !strings.ContainsFunc(name, odd)
}

func validName(name string) error {
	switch {
	case !isName(name):
		return app.Invalid("%.100q is not a valid user name: %s", name, nameAdvice)
	case name == reservedName:
		return app.Invalid("name %s is reserved for the admin token: choose another one", name)
	}
	return nil
}

// normalProjects returns names in order, without duplicates.
func normalProjects(names []string) []string {
	names = slices.Clone(names)
	slices.Sort(names)
	return slices.Compact(names)
}

func validRights(role app.Role, projects []string) error {
	switch {
	case role != app.RoleAdmin && role != app.RoleEditor && role != app.RoleViewer:
		return app.Invalid("unknown role %.40q: use %s, %s or %s", role, app.RoleAdmin, app.RoleEditor, app.RoleViewer)
	case role == app.RoleAdmin && len(projects) > 0:
		return app.Invalid("admins have access to all projects: use the role %s or %s to limit a user to some", app.RoleEditor, app.RoleViewer)
	case len(projects) > maxProjects:
		return app.Invalid("a user can be limited to at most %d projects, not %d", maxProjects, len(projects))
	}

	for _, name := range projects {
		if err := (app.Project{Name: name}).Validate(); err != nil {
			return err
		}
	}
	return nil
}

// validPassword accepts the empty password, which means none.
func validPassword(user string, password Secret) error {
	if n := len([]rune(string(password))); (password != "" && n < minPassword) || len(password) > maxPassword {
		return app.Invalid("a password needs %d to %d characters, this one has %d", minPassword, maxPassword, n)
	}
	if password != "" && isCommonPassword(string(password), user) {
		return app.Invalid("this password is among the first that an attacker would try: use a few unrelated words, or a password manager")
	}
	return nil
}
