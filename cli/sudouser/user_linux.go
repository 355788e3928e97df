package sudouser

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"lattice/cli/cmdutil"
)

// childTimeout ends the wait for a home that doesn't respond, such as one on a network.
const childTimeout = 30 * time.Second

// A User is somebody other than root who has called sudo.
type User struct {
	Name     string
	UID, GID int
	Home     string // empty if it is unknown
}

// Find returns the user who has called sudo, or nil if there is nobody to log in.
func Find() *User {
	uid, uidErr := strconv.ParseUint(os.Getenv("SUDO_UID"), 10, 32)
	gid, gidErr := strconv.ParseUint(os.Getenv("SUDO_GID"), 10, 32)
	isSudo := os.Geteuid() == 0 && uidErr == nil && gidErr == nil && uid != 0
	if !isSudo || os.Getenv("LATTICE_CLI_HOME") != "" {
		return nil
	}

	id := strconv.FormatUint(uid, 10)
	home := cmp.Or(homeOf(id), os.Getenv("SUDO_HOME"))
	return &User{Name: cmp.Or(os.Getenv("SUDO_USER"), "user "+id), UID: int(uid), GID: int(gid), Home: home}
}

// homeOf returns the home directory of the user with an ID, or "".
func homeOf(id string) string {
	out, _ := exec.Command("getent", "passwd", id).Output() // unlike a static program, it also knows the users in LDAP
	if fields := strings.Split(string(out), ":"); len(fields) == 7 {
		return fields[5]
	}
	if u, err := user.LookupId(id); err == nil {
		return u.HomeDir
	}
	return ""
}

// LeaveHome sets HOME to root's home if it is still that of sudo's caller, as after 'sudo -E'. Otherwise, root's own target file would take
// the place of the user's.
func LeaveHome() {
	u := Find()
	if u == nil {
		return
	}

	ours, ourErr := os.Stat(os.Getenv("HOME"))
	theirs, theirErr := os.Stat(u.Home)
	if ourErr == nil && theirErr == nil && os.SameFile(ours, theirs) {
		os.Setenv("HOME", cmp.Or(homeOf("0"), "/root"))
	}
}

// LogIn makes t the user's current target, and keeps their other logins. previous is the name of the target that was current, or "" if that
// was none or the same.
func (u *User) LogIn(ctx context.Context, t cmdutil.Target) (previous string, err error) {
	return u.runChild(ctx, request{Target: t})
}

// Forget removes the target that LogIn has saved for url, if there is one.
func (u *User) Forget(ctx context.Context, url string) error {
	_, err := u.runChild(ctx, request{Target: cmdutil.Target{URL: url}, Forget: true})
	return err
}

// runChild has a child process carry out r as the user, and returns its output.
func (u *User) runChild(ctx context.Context, r request) (string, error) {
	if !filepath.IsAbs(u.Home) {
		return "", errors.New("the user's home directory is unknown")
	}

	r.User = *u
	input, err := json.Marshal(r)
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, childTimeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Args = []string{childName}
	cmd.Env = []string{"HOME=" + u.Home}
	cmd.Dir = "/"
	cmd.Stdin = bytes.NewReader(input)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		return "", errors.New(strings.TrimSpace(string(exit.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("change the target file in %s: %w", u.Home, cmp.Or(ctx.Err(), err))
	}
	return string(out), nil
}
