package cloudfoundry

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// deleteKey deletes a service key. People do that to shut its holder out, but all keys and bindings of a managed service have the same
// password, so that has to change first.
func (c *call) deleteKey(s cfService, guid string) error {
	isDeleted := func(k serviceKey) bool { return k.GUID == guid }
	if s.isManaged() {
		s.Keys = slices.Clone(s.Keys)
		if err := c.revoke(s, &s.Keys[slices.IndexFunc(s.Keys, isDeleted)]); err != nil {
			return err
		}
	}

	s, err := c.service(s.GUID()) // other requests may have changed it meanwhile
	if err != nil {
		return err
	}
	s.Keys = slices.DeleteFunc(slices.Clone(s.Keys), isDeleted)
	return c.putService(s)
}

// revoke returns nil once the password of a key, which is one of s.Keys, no longer works. It leaves the change to the user if that would
// restart apps, or shut out the holders of other keys.
func (c *call) revoke(s cfService, key *serviceKey) error {
	now, err := c.lattice.Service(c.r.Context(), s.Name)
	if err != nil {
		return err
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(now.Credentials["password"]))
	if key.Revoking != "" && key.Revoking != digest {
		return nil
	}

	if len(s.UsedBy) == 0 && len(s.Keys) == 1 {
		c.release()
		_, err := c.lattice.ChangeDatabasePassword(c.r.Context(), s.Name, func(string) {})
		return err
	}

	key.Revoking = digest
	if err := c.putService(s); err != nil {
		return err
	}
	return unprocessable("The key %s would keep working, because apps or other keys have the same password. Run `ltc database password %s`, "+
		"which restarts the database and its apps, and then delete the key again. `cf delete-service` also deletes the keys.", key.Name, s.Name)
}
