// Package grants decides which files and directories of Compose projects a cell mounts without --allow-path.
//
// ltc asks on a local socket, where the kernel says who is calling (serve_linux.go). The cell tries the path with that
// user's rights, and signs the result as an app.Grant. The cell keeps no record, so callers can't fill anything up. For
// each container, Issuer.Open checks the signature and opens the path again, following no link and only below the very
// directory that was signed. So whatever is swapped in meanwhile, a container gets nothing from outside of the
// project's directory, and acts only as the user named in the grant. The container's access to the directory is
// restricted in cells/containerd/granted_mounts.go.
//
// An Issuer is safe for concurrent use.
package grants

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells"
)

// systemTrees belong to the system with all that is in them.
var systemTrees = strings.Fields(`/bin /boot /dev /efi /etc /lib /lib32 /lib64 /libx32 /nix /proc /run /sbin /snap /sys /usr
	/var/backups /var/cache /var/db /var/lib/containerd /var/lib/docker /var/log /var/mail /var/snap /var/spool`)

// sharedDirs may contain projects, but don't belong to one.
var sharedDirs = strings.Fields("/ /home /media /mnt /opt /root /srv /tmp /var /var/home /var/lib /var/opt /var/tmp /var/www")

// keyDirs have keys and tokens, wherever they are.
var keyDirs = []string{".gnupg", ".lattice", ".ssh"}

// places are the directories of a machine that no project has. All paths are clean, absolute and without links.
type places struct {
	homes []string
	own   []string // files and directories of Lattice
}

// check returns why source, in the project directory dir, must not be mounted for the user owner, or nil.
func (p places) check(dir, source string, owner uint32) error {
	inside := func(tree string) bool { return app.IsWithin(source, tree) }
	around := func(other string) bool { return app.IsWithin(other, source) }
	isHome := func(name string) bool {
		return slices.Contains(p.homes, name) || name == "/root" || path.Dir(name) == "/home" || path.Dir(name) == "/var/home"
	}
	switch {
	case !app.IsWithin(source, dir):
		return fmt.Errorf("it is outside of the project's directory, %s", dir)
	case slices.ContainsFunc(p.own, inside), slices.ContainsFunc(p.own, around):
		return fmt.Errorf("%s has files of Lattice itself", source)
	case dir == "/", slices.ContainsFunc(systemTrees, inside), slices.Contains(sharedDirs, source), owner == 0 && inside("/var/lib"):
		return fmt.Errorf("%s belongs to the system", source)
	case isHome(source), slices.ContainsFunc(p.homes, around):
		return fmt.Errorf("%s is or contains a home directory", source)
	case hasHiddenEntryOfHome(source, dir, isHome),
		slices.ContainsFunc(strings.Split(source, "/"), func(name string) bool { return slices.Contains(keyDirs, name) }):
		return fmt.Errorf("%s may have a user's keys or settings", source)
	}

	return nil
}

// hasHiddenEntryOfHome reports whether the way from dir down to source passes something like ~/.config.
func hasHiddenEntryOfHome(source, dir string, isHome func(string) bool) bool {
	for ; source != dir; source = path.Dir(source) {
		if strings.HasPrefix(path.Base(source), ".") && isHome(path.Dir(source)) {
			return true
		}
	}
	return false
}

// An owner is a user and a group of the host.
type owner struct{ uid, gid uint32 }

// isPerson reports whether a user ID is in the range that distributions give to people, and not to services or nobody.
func isPerson(uid uint32) bool { return uid >= 1000 && uid != 65534 && uid != cells.SpareID }

// chooseOwner returns the user that the root of a container acts as: the owner of the mounted source, unless that is a
// service such as a database, which the container needs as itself. The result is root only if the caller is root.
func chooseOwner(caller, project, source owner) owner {
	for _, o := range []owner{source, project} {
		if isPerson(o.uid) || (o.uid == 0 && caller.uid == 0) {
			if o.gid == 0 && caller.uid != 0 {
				o.gid = caller.gid
			}
			return o
		}
	}
	return caller
}
