// Package access says who a token, a password, a certificate or an SSH key belongs to, in the terms of the API, the
// registry and the SSH server.
package access

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
)

// A Directory implements server.Auth, and holds the accounts for server.Users. A Directory is safe for concurrent use.
type Directory struct {
	secrets *auth.Secrets
	users   *auth.Users
	ca      *auth.CA

	Forks *app.ForkIndex // for all principals; the scheduler fills it
}

// New returns the directory of a cluster's tokens, cells and users.
func New(secrets *auth.Secrets, users *auth.Users, ca *auth.CA) Directory {
	return Directory{secrets, users, ca, &app.ForkIndex{}}
}

// Caller returns the user with a name, which may be app.AdminName.
func (d Directory) Caller(name string) (app.Principal, bool) {
	who := d.Account(name)
	return who, who.Name != ""
}

// Account returns the user or named token with a name, which may be app.AdminName, or the zero value.
func (d Directory) Account(name string) app.Principal {
	if name == app.AdminName {
		admin := app.AdminToken()
		admin.Forks = d.Forks
		admin.CredentialsSince = d.secrets.AdminSince()
		return admin
	}
	if t, isToken := d.users.FindToken(name); isToken && t.FullName() == name {
		return t.Principal(d.Account(t.User), time.Now())
	}
	user, _ := d.users.Find(name)
	return d.toCaller(user)
}

// IsDamaged reports whether a user's record can't be read.
func (d Directory) IsDamaged(name string) bool { return d.users.IsDamaged(name) }

// Resolve returns the rights that the owner of a record has now. See app.Owner.Principal.
func (d Directory) Resolve(o app.Owner) app.Principal {
	return o.Principal(d.Account(o.Name))
}

// Accounts returns all users, and the named tokens that work.
func (d Directory) Accounts() (all []app.Principal) {
	for _, user := range d.users.List() {
		all = append(all, d.toCaller(user))
	}
	for _, t := range d.users.Tokens() {
		if who, works := d.Caller(t.FullName()); works {
			all = append(all, who)
		}
	}
	return all
}

// EditedProjects returns the projects to which editors, and tokens with their role, are limited.
func (d Directory) EditedProjects() []string {
	var all []string
	for _, who := range d.Accounts() {
		if who.Role == app.RoleEditor {
			all = append(all, who.Projects...)
		}
	}
	return all
}

func (d Directory) Role(token string) (app.Role, error) {
	return d.secrets.Role(token)
}

func (d Directory) Cell(cert *x509.Certificate) (string, context.Context, error) {
	return d.secrets.Cell(cert)
}

func (d Directory) Users() []api.UserStatus {
	var all []api.UserStatus
	for _, user := range d.users.List() {
		all = append(all, userStatus(user))
	}
	return all
}

func userStatus(u auth.User) api.UserStatus {
	return api.UserStatus{
		ID:           u.ID,
		Name:         u.Name,
		Role:         string(u.Role),
		Projects:     u.Projects,
		Password:     u.Password,
		CreatedAt:    u.Created,
		ChangedAt:    u.Changed,
		InvitedUntil: u.InvitedUntil,
		Pending:      !u.HasToken && !u.Password,
	}
}

func (d Directory) AddUser(r api.UserRequest) (api.NewUser, error) {
	user, secret, err := d.users.Add(r.Name, app.Role(r.Role), r.Projects, auth.Secret(r.Password))
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: d.fullToken(secret)}, nil
}

// fullToken returns the text of a token with this secret.
func (d Directory) fullToken(secret auth.Secret) string {
	return auth.Token{CA: d.ca.Hash(), Secret: secret}.Reveal()
}

// PlanChange returns a user with the rights that would result from ChangeUser. The error is app.ErrNotFound or
// app.ErrInvalid.
func (d Directory) PlanChange(name string, r api.UserChange) (app.Principal, api.UserStatus, error) {
	user, exists := d.users.Find(name)
	if !exists {
		return app.Principal{}, api.UserStatus{}, fmt.Errorf("user %.100q %w", name, app.ErrNotFound)
	}
	if r.Rights == nil {
		return d.toCaller(user), userStatus(user), nil
	}

	role := cmp.Or(app.Role(r.Rights.Role), user.Role)
	projects := r.Rights.Projects
	if projects == nil && role != app.RoleAdmin {
		projects = user.Projects
	}
	user, err := user.WithRights(role, projects)
	return d.toCaller(user), userStatus(user), err
}

func (d Directory) ChangeUser(name string, r api.UserChange) (api.NewUser, error) {
	if r.Rights != nil {
		after, _, err := d.PlanChange(name, r)
		if err != nil {
			return api.NewUser{}, err
		}
		user, err := d.users.SetRights(name, after.Role, after.Projects)
		return api.NewUser{UserStatus: userStatus(user)}, err
	}

	if r.Password != "" {
		user, err := d.users.SetPassword(name, auth.Secret(r.Password))
		return api.NewUser{UserStatus: userStatus(user)}, err
	}

	user, secret, err := d.users.NewToken(name)
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: d.fullToken(secret)}, nil
}

func (d Directory) RemoveUser(name string) error { return d.users.Remove(name) }

func (d Directory) Login(name, password string) (app.Principal, error) {
	user, err := d.users.Login(name, password)
	return d.toCaller(user), err
}

func (d Directory) AddLogin(who app.Principal) (string, error) {
	secret, err := d.users.AddLogin(who.Name, who.CredentialsSince)
	return d.fullToken(secret), err
}

func (d Directory) EndLogin(who app.Principal, token string) error {
	return d.users.EndLogin(who.Name, token)
}

func (d Directory) UserByToken(token string) (app.Principal, error) {
	user, err := d.users.ByToken(token)
	t, isNamed := d.users.TokenBySecret(token)
	if !isNamed {
		return d.toCaller(user), err
	}

	who, works := d.Caller(t.FullName())
	switch {
	case works:
		return who, nil
	case t.HasExpired(time.Now()):
		return who, fmt.Errorf("%w: it expired at %s, and %s can create a new one with 'ltc token add %s'",
			app.ErrTokenEnded, t.ExpiresAt.Format(time.RFC3339), t.User, t.Name)
	}
	return who, fmt.Errorf("%w: %s has lost access to its projects", app.ErrTokenEnded, t.User)
}

func (d Directory) UserByName(name string) (app.Principal, bool) { return d.Caller(name) }

// Invite adds a user with an invitation. An existing user only gets one if they have never logged in, or on request.
func (d Directory) Invite(r api.InvitationRequest) (api.Invitation, error) {
	user, exists := d.users.Find(r.Name)
	var secret auth.Secret
	var err error
	switch {
	case !exists && r.Reset:
		err = fmt.Errorf("user %.100q %w", r.Name, app.ErrNotFound)
	case !exists:
		user, secret, err = d.users.Invite(r.Owner, r.Name, app.Role(cmp.Or(r.Role, r.DefaultRole())), r.Projects)
	case !r.Reset && !userStatus(user).Pending:
		err = app.Conflict("there is already a user %s: choose another name, or, if they have lost their token and password, "+
			"run 'ltc user invite %[1]s --reset'", r.Name)
	case !r.Keeps(userStatus(user)):
		err = app.Conflict("%s has other rights, which an invitation doesn't change: use 'ltc user update %[1]s' for that", r.Name)
	default:
		user, secret, err = d.users.InviteAgain(r.Owner, r.Name)
	}
	if err != nil {
		return api.Invitation{}, err
	}
	return api.Invitation{UserStatus: userStatus(user), Code: d.fullToken(secret)}, nil
}

// Invitations returns the invitations that still work.
func (d Directory) Invitations() []app.Work { return d.users.Invitations() }

// EndInvitation ends a user's invitation.
func (d Directory) EndInvitation(name string) error { return d.users.EndInvitation(name) }

func (d Directory) Invited(code string) (app.Principal, error) {
	user, err := d.users.Invited(code)
	return d.toCaller(user), err
}

func (d Directory) AcceptInvitation(r api.Acceptance) (api.NewUser, error) {
	user, secret, err := d.users.Accept(r.Code, auth.Secret(r.Password))
	if err != nil {
		return api.NewUser{}, err
	}
	return api.NewUser{UserStatus: userStatus(user), Token: d.fullToken(secret)}, nil
}

func (d Directory) NamedTokens() []app.NamedToken { return d.users.Tokens() }

// EndingTokens returns the named tokens of a user that would stop working if their rights became after, which is zero for a removal.
func (d Directory) EndingTokens(name string, after app.Principal) []app.Work {
	var ending []app.Work
	for _, t := range d.users.Tokens() {
		_, works := d.Caller(t.FullName())
		if t.User != name || !works || t.Principal(after, time.Now()).CanView() {
			continue
		}

		ending = append(ending, app.Work{
			Kind:    app.WorkToken,
			Name:    t.FullName(),
			Owner:   app.Owner{ID: t.UserID, Name: t.User},
			Since:   t.CreatedAt,
			Outcome: app.OutcomeEnds,
		})
	}
	return ending
}

func (d Directory) AddNamedToken(user app.Principal, r api.NamedTokenRequest) (api.NewNamedToken, error) {
	if r.Previews && len(r.Projects) == 0 {
		return api.NewNamedToken{}, app.Invalid("a token for previews needs the project that they belong to: add --project")
	}

	t := app.NamedToken{Name: r.Name, Role: r.Role}
	for _, project := range r.Projects {
		if r.Previews {
			project = app.PreviewsOf(project)
		}
		t.Projects = append(t.Projects, project)
	}
	if r.TTL != 0 {
		t.ExpiresAt = time.Now().UTC().Add(time.Duration(r.TTL))
	}

	t, secret, err := d.users.AddToken(user, t)
	if err != nil {
		return api.NewNamedToken{}, err
	}
	return api.NewNamedToken{NamedToken: t, Token: d.fullToken(secret)}, nil
}

func (d Directory) RemoveNamedToken(id string) error { return d.users.RemoveToken(id) }

// AdminToken returns the admin token, with the hash of the CA.
func (d Directory) AdminToken() string { return d.fullToken(d.secrets.Admin()) }

func (d Directory) ReplaceAdminToken() (api.NewUser, error) {
	secret, err := d.secrets.ReplaceAdmin()
	if err != nil {
		return api.NewUser{}, err
	}

	status := api.UserStatus{ID: app.AdminName, Name: app.AdminName, Role: string(app.RoleAdmin), ChangedAt: d.secrets.AdminSince()}
	return api.NewUser{UserStatus: status, Token: d.fullToken(secret)}, nil
}

func (d Directory) toCaller(u auth.User) app.Principal {
	return app.Principal{ID: u.ID, Name: u.Name, Role: u.Role, Projects: u.Projects, CredentialsSince: u.Changed, Forks: d.Forks}
}
