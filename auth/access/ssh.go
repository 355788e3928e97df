package access

import (
	"lattice/api"
	"lattice/app"
	"lattice/exec/sshd"
)

// SSHUserByToken authenticates a user by token. Viewers are refused.
func (d Directory) SSHUserByToken(token string) (sshd.User, error) {
	if role, err := d.secrets.Role(token); err == nil && role == app.RoleAdmin {
		return d.SSHUserByName(app.AdminName)
	}

	who, err := d.UserByToken(token)
	if err != nil {
		return sshd.User{}, err
	}
	return d.sshUser(who.Name, who)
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
	return d.sshUser(name, d.Account(name))
}

// sshUser returns a user who has logged in as seen. Their access ends if they are a viewer, are removed, or get other
// rights or credentials.
func (d Directory) sshUser(name string, seen app.Principal) (sshd.User, error) {
	check := func() error {
		switch who, ok := d.Caller(name); {
		case !ok && seen.IsNamedToken():
			return app.Unauthorized("the token %s has expired or was removed", name)
		case !ok:
			return app.Unauthorized("the user %s was removed", name)
		case !who.CanEdit():
			return app.Unauthorized("%s has read-only access and can't open sessions: ask an admin", name)
		case !who.CredentialsSince.Equal(seen.CredentialsSince):
			return app.Unauthorized("the token, password or rights of %s have changed: log in again", name)
		}
		return nil
	}
	return sshd.User{Name: name, CheckAccess: check}, check()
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
