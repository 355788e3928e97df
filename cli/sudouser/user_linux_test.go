package sudouser

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"lattice/cli/cmdutil"
	"lattice/test/needs"
)

// annID is an ID that no real user has.
const annID = 0x6ffffff0

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// sudoAsAnn sets the environment as 'sudo -E' would for a user with a private, temporary home.
func sudoAsAnn(t *testing.T) *User {
	t.Helper()
	needs.Root(t)
	home := t.TempDir()
	must(t, os.Chown(home, annID, annID))
	must(t, os.Chmod(home, 0o700), os.Chmod(filepath.Dir(home), 0o755))

	for name, value := range map[string]any{
		"SUDO_USER": "ann", "SUDO_UID": annID, "SUDO_GID": annID, "SUDO_HOME": home, "HOME": home, "LATTICE_CLI_HOME": "",
	} {
		t.Setenv(name, fmt.Sprint(value))
	}

	u := Find()
	if u == nil || u.Home != home {
		t.Fatalf("found %+v, want ann in %s", u, home)
	}
	return u
}

func TestNobodyToLogIn(t *testing.T) {
	for _, setting := range []string{"LATTICE_CLI_HOME=lab", "SUDO_UID=", "SUDO_UID=0", "SUDO_UID=-1", "SUDO_UID=4294967296", "SUDO_GID=x"} {
		t.Run(setting, func(t *testing.T) {
			t.Setenv("LATTICE_CLI_HOME", "")
			t.Setenv("SUDO_UID", "1000")
			t.Setenv("SUDO_GID", "1000")
			name, value, _ := strings.Cut(setting, "=")
			t.Setenv(name, value)
			if u := Find(); u != nil {
				t.Errorf("found %+v", u)
			}
		})
	}
}

func TestLogInAndForget(t *testing.T) {
	u := sudoAsAnn(t)
	for _, step := range []struct{ url, previous string }{{"https://lab", ""}, {localURL, "default"}, {localURL, ""}} {
		if previous, err := u.LogIn(t.Context(), cmdutil.Target{URL: step.url, Token: "secret"}); err != nil || previous != step.previous {
			t.Fatalf("%+v: got %q, %v", step, previous, err)
		}
	}

	for name, mode := range map[string]uint32{".lattice": 0o700, ".lattice/config.json": 0o600} {
		var st syscall.Stat_t
		must(t, syscall.Stat(filepath.Join(u.Home, name), &st))
		if st.Uid != annID || st.Gid != annID || st.Mode&0o777 != mode {
			t.Errorf("%s belongs to %d:%d, with mode %o", name, st.Uid, st.Gid, st.Mode)
		}
	}

	must(t, u.Forget(t.Context(), localURL))
	if ts, err := cmdutil.LoadTargets(); len(ts.Targets) != 1 || ts.Targets["default"].URL != "https://lab" {
		t.Errorf("got %+v, %v, want only the other target", ts, err)
	}
}

func TestLinksGiveNoRights(t *testing.T) {
	const roots = `{"targets": {"prod": {"url": "https://prod", "token": "root's"}}}`
	for link, to := range map[string]string{".lattice": ".", ".lattice/config.json": "config.json"} {
		u := sudoAsAnn(t)
		dir := t.TempDir()
		file := filepath.Join(dir, "config.json")
		link = filepath.Join(u.Home, link)
		must(t, os.WriteFile(file, []byte(roots), 0o660), os.MkdirAll(filepath.Dir(link), 0o700),
			os.Chown(filepath.Dir(link), annID, annID), os.Symlink(filepath.Join(dir, to), link))

		_, err := u.LogIn(t.Context(), cmdutil.Target{URL: localURL, Token: "secret"})
		if err == nil || !strings.Contains(err.Error(), "permission denied") {
			t.Errorf("%s: got %v, want a refusal", link, err)
		}
		if text, _ := os.ReadFile(file); string(text) != roots {
			t.Errorf("%s: root's file has become %s", link, text)
		}
	}
}

func TestDamagedFileIsKept(t *testing.T) {
	u := sudoAsAnn(t)
	file := filepath.Join(u.Home, ".lattice", "config.json")
	_, err := u.LogIn(t.Context(), cmdutil.Target{URL: localURL})
	must(t, err, os.WriteFile(file, []byte("{half"), 0))

	_, err = u.LogIn(t.Context(), cmdutil.Target{URL: localURL})
	if text, _ := os.ReadFile(file); err == nil || string(text) != "{half" {
		t.Errorf("got %v, and the file has %s", err, text)
	}
}

func TestLeaveHome(t *testing.T) {
	u := sudoAsAnn(t)
	other := t.TempDir()
	for home, want := range map[string]string{u.Home + "/": homeOf("0"), other: other} {
		t.Setenv("HOME", home)
		LeaveHome()
		if got := os.Getenv("HOME"); got != want {
			t.Errorf("%s became %s, want %s", home, got, want)
		}
	}
}
