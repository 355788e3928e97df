package brain

import (
	"context"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth/access"
	"lattice/leader/owners"
)

// usersAPI implements server.Users, by extending the directory to handle a user's stored work.
type usersAPI struct {
	access.Directory
	l *leader
}

func (u usersAPI) AddUser(r api.UserRequest) (added api.NewUser, err error) {
	err = u.add(r.Name, func() (err error) {
		added, err = u.Directory.AddUser(r)
		return err
	})
	return added, err
}

func (u usersAPI) Invite(r api.InvitationRequest) (invitation api.Invitation, err error) {
	err = u.add(r.Name, func() (err error) {
		invitation, err = u.Directory.Invite(r)
		return err
	})
	return invitation, err
}

func (u usersAPI) AddNamedToken(user app.Principal, r api.NamedTokenRequest) (added api.NewNamedToken, err error) {
	err = u.add(app.NamedToken{User: user.Name, Name: r.Name}.FullName(), func() (err error) {
		added, err = u.Directory.AddNamedToken(user, r)
		return err
	})
	return added, err
}

// add calls create, after deleting any leftovers of an earlier user or token with that name, such as roles in Cloud Foundry's API.
func (u usersAPI) add(name string, create func() error) error {
	return u.l.owners.Change(context.Background(), app.UserOf(name), func() error {
		_, exists := u.Caller(name)
		if cf := u.l.cloudFoundry.Load(); cf != nil && !exists {
			if err := cf.ForgetUser(name); err != nil {
				return err
			}
		}
		return create()
	})
}

func (u usersAPI) RemoveNamedToken(ctx context.Context, t app.NamedToken) error {
	return u.l.owners.Change(ctx, t.User, func() error { return u.Directory.RemoveNamedToken(t.ID) })
}

func (u usersAPI) ChangeUser(ctx context.Context, name string, r api.UserChange, dryRun bool) (api.NewUser, error) {
	after, status, err := u.PlanChange(name, r)
	if err != nil {
		return api.NewUser{}, err
	}
	affected := u.affected(name, after)

	changed := api.NewUser{UserStatus: status}
	if !dryRun {
		err = u.l.owners.Change(ctx, name, func() (err error) {
			changed, err = u.Directory.ChangeUser(name, r)
			return err
		})
	}
	changed.Work = affected
	return changed, err
}

// ReplaceAdminToken first ends what the old token's holders could use to come back, so that a failure leaves a token to try again with.
func (u usersAPI) ReplaceAdminToken(ctx context.Context) (api.NewUser, error) {
	if err := u.l.owners.ReleaseSecrets(ctx, app.AdminName); err != nil {
		return api.NewUser{}, err
	}
	return u.Directory.ReplaceAdminToken()
}

func (u usersAPI) RemoveUser(ctx context.Context, name string) error {
	return u.l.owners.Change(ctx, name, func() error { return u.Directory.RemoveUser(name) })
}

func (u usersAPI) DryRunRemoveUser(name string) (api.RemovedUser, error) {
	_, _, err := u.PlanChange(name, api.UserChange{})
	return api.RemovedUser{Name: name, Work: u.affected(name, app.Principal{})}, err
}

// affected returns all that a user would lose if their account became after.
func (u usersAPI) affected(name string, after app.Principal) []app.Work {
	return append(u.l.owners.Affected(name, after), u.EndingTokens(name, after)...)
}

// noteWrongPassword is server.Config.OnWrongPassword.
func (l *leader) noteWrongPassword(name, ip string) {
	if _, exists := l.directory.Caller(name); exists {
		l.failedLogins.Add(name, ip, time.Now())
	}
}

// newOwners returns the keeper of all stored work. It needs everything that has some.
func (l *leader) newOwners() *owners.Keeper {
	removeKey := func(_ context.Context, w app.Work) error {
		user, name, _ := strings.Cut(w.Name, ":")
		return l.ssh.keys.Remove(name, user)
	}

	return &owners.Keeper{
		Account:   l.directory.Account,
		IsDamaged: l.directory.IsDamaged,
		Emit:      l.journal.Emit,
		Log:       l.log.With("part", "owners"),
		Sources: []owners.Source{
			{List: l.ssh.keys.Work, Release: removeKey},
			{List: l.joinTokenWork, Release: func(_ context.Context, w app.Work) error { return l.secrets.RevokeToken(w.Name) }},
			{List: l.alerts.Work, Release: func(_ context.Context, w app.Work) error { return l.alerts.RemoveReceiver(w.Name) }},
			{List: l.drains.Work, Release: func(ctx context.Context, w app.Work) error { return l.drains.RemoveLogDrain(ctx, w.Name) }},
			{List: l.sched.TaskWork, Release: l.sched.ReleaseTaskWork},
			{List: l.directory.Invitations, Release: func(_ context.Context, w app.Work) error { return l.directory.EndInvitation(w.Name) }},
			{List: l.forks.Work, Release: l.forks.ReleaseWork},
			{List: l.sched.FollowWork},
			{List: l.repositories.Work},
		},
	}
}

// joinTokenWork returns the join tokens that still work.
func (l *leader) joinTokenWork() []app.Work {
	var all []app.Work
	for _, t := range l.secrets.Tokens() {
		if t.State(time.Now()) == "valid" {
			all = append(all, app.Work{Kind: app.WorkJoinToken, Name: t.ID, Owner: t.Owner, Since: t.Created, NeedsAdmin: true})
		}
	}
	return all
}
