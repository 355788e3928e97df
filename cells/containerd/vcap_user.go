package containerd

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"

	"lattice/app/vcap"
	"lattice/cells"
	"lattice/internal/safefs"
)

// addVCAPUser gives the user of an image from `cf push` an entry in /etc/passwd, if the run image has no entry for that
// ID. Programs such as whoami, psql and ssh fail without an entry.
func (r *Runtime) addVCAPUser(spec *specs.Spec, s cells.Spec, img *image, u *user.ExecUser, base uint32) error {
	if !slices.Contains(img.Env, "USER="+vcap.VCAPUser) || !slices.Contains(img.Env, "TMPDIR="+vcap.VCAPTmpDir) {
		return nil
	}

	passwd := img.files.passwd // resolveUser has loaded it
	if known, err := user.ParsePasswdFilter(bytes.NewReader(passwd), func(o user.User) bool { return o.Uid == u.Uid }); len(known) > 0 {
		return err
	}

	entry := fmt.Appendf(nil, "%s:x:%d:%d::%s:/bin/bash\n", vcap.VCAPUser, u.Uid, u.Gid, vcap.VCAPHome)
	if len(passwd) > 0 && !bytes.HasSuffix(passwd, []byte("\n")) {
		entry = append([]byte("\n"), entry...)
	}

	return safefs.In(r.containerDir(s.GUID), func(dir *safefs.Dir) error {
		spec.Mounts = append(spec.Mounts, specs.Mount{
			Destination: "/etc/passwd",
			Type:        "bind",
			Source:      dir.Path("passwd"),
			Options:     []string{"bind", "ro", "nosuid", "nodev", "noexec"},
		})
		return writeOwned(dir, "passwd", slices.Concat(passwd, entry), 0o644, int(base), int(base))
	})
}
