package access

import (
	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/exec/sshd"
)

// SSHUserByToken authenticates a user by token. Viewers are refused.
func (d Directory) SSHUserByToken(token string) (sshd.User, error) {
	if role, err := d.secrets.Role(token); err == nil && role == app.RoleAdmin {
		return d.SSHUserByName(app.AdminName)
	}

	user, err := d.users.ByToken(token)
	if err != nil {
		return sshd.User{}, err
	}

	g, err := d.SSHUserByName(user.Name)
	g.CheckAccess = func() error { return d.checkSSHAccess(user.Name, user) }
	return g, err
}

// SSHUserByKey returns the owner of an SSH key. Viewers are refused, and so is the key of an earlier user with the same name.
func (d Directory) SSHUserByKey(key sshd.Key) (sshd.User, error) {
	user, err := d.SSHUserByName(key.User)
	if err == nil && !key.Work().IsCoveredBy(d.Account(key.User)) {
		return sshd.User{}, app.Unauthorized("the user %s was removed", key.User)
	}
	return user, err
}

// SSHUserByName returns the user who has a name now, which may be app.AdminName. Viewers are refused.
func (d Directory) SSHUserByName(name string) (sshd.User, error) {
	if name == app.AdminName {
		return sshd.User{Name: name, CheckAccess: func() error { return nil }}, nil
	}
	user, _ := d.users.Find(name)
	g := sshd.User{Name: name, CheckAccess: func() error { return d.checkSSHAccess(name, user) }}
	return g, g.CheckAccess()
}

// checkSSHAccess returns an error if the user, who logged in as seen, is a
// viewer, was removed since, or got other rights or credentials.
func (d Directory) checkSSHAccess(name string, seen auth.User) error {
	user, ok := d.users.Find(name)
	switch {
	case !ok:
		return app.Unauthorized("the user %s was removed", name)
	case user.Role != app.RoleAdmin && user.Role != app.RoleEditor:
		return app.Unauthorized("%s has read-only access and can't open sessions: ask an admin", name)
	case !user.Changed.Equal(seen.Changed):
		return app.Unauthorized("the token, password or rights of %s have changed: log in again", name)
	}
	return nil
}

// SSHKeys implements server.SSHKeys.
type SSHKeys struct{ Keys *sshd.AuthorizedKeys }

func (k SSHKeys) SSHKeys() []api.SSHKey {
	var all []api.SSHKey
	for _, key := range k.Keys.List() {
		all = append(all, sshKey(key))
	}
	return all
}

func (k SSHKeys) AddSSHKey(r api.SSHKeyRequest) (api.SSHKey, error) {
	key, err := k.Keys.Add(r.Name, r.Owner, r.Key)
	if err != nil {
		return api.SSHKey{}, err
	}
	return sshKey(key), nil
}

func (k SSHKeys) RemoveSSHKey(name, user string) error { return k.Keys.Remove(name, user) }

func sshKey(k sshd.Key) api.SSHKey {
	return api.SSHKey{Name: k.Name, Fingerprint: k.Fingerprint(), Type: k.Type(), User: k.User, CreatedAt: k.Created}
}
