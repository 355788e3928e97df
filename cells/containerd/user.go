package containerd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/moby/sys/user"

	"lattice/internal/safefs"
)

// maxAccountsFile limits how much of an image's /etc/passwd and /etc/group is
// read.
const maxAccountsFile = 1 << 20

// accountFiles are the files that define an image's users. They are read on
// first use, because this needs a mount.
type accountFiles struct {
	mu            sync.Mutex // guards the fields below
	loaded        bool
	passwd, group []byte
	hasInit       bool // there is a program /init, as in images with s6-overlay
}

// resolveUser resolves a USER like Docker: by name or number, with the groups
// listed in /etc/group.
// The user is also in the groups that more names.
func (r *Runtime) resolveUser(ctx context.Context, guid string, img *image, spec string, more ...string) (*user.ExecUser, error) {
	f := img.files
	f.mu.Lock()
	defer f.mu.Unlock()

	if !f.loaded {
		err := r.withRootfs(ctx, guid, img, func(root *safefs.Dir) (err error) {
			if f.passwd, err = readInRoot(root, "/etc/passwd"); err != nil {
				return err
			}
			if f.group, err = readInRoot(root, "/etc/group"); err != nil {
				return err
			}
			if program, err := root.Resolve("/init"); err == nil {
				st, err := root.Lstat(program)
				f.hasInit = err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		f.loaded = true
	}

	u, err := user.GetExecUser(spec, nil, bytes.NewReader(f.passwd), bytes.NewReader(f.group))
	if err != nil {
		return nil, &commandError{fmt.Sprintf("user %q is not in the image's /etc/passwd or /etc/group, and not a number", spec), err}
	}

	groups, err := user.GetAdditionalGroups(more, bytes.NewReader(f.group))
	if err != nil {
		return nil, &commandError{fmt.Sprintf("groups %s: each must be a number or in the image's /etc/group",
			strings.Join(more, ", ")), err}
	}

	u.Sgids = append(u.Sgids, groups...)
	return u, nil
}

// readInRoot reads a file of the image. What is missing, or not a regular file, counts as empty.
func readInRoot(root *safefs.Dir, path string) ([]byte, error) {
	data, err := readResolved(root, path)
	if isMissing(err) || errors.Is(err, safefs.ErrNotRegular) {
		return nil, nil
	}
	return data, err
}

func readResolved(root *safefs.Dir, path string) ([]byte, error) {
	name, err := root.Resolve(path)
	if err != nil {
		return nil, err
	}
	return root.ReadStart(name, maxAccountsFile)
}
