package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
	"lattice/internal/salvage"
)

// Upstreams stores the settings for other registries: mirrors, TLS, logins, and which
// images are allowed. Passwords in the file are encrypted with a key from another file,
// so that a copy of the first reveals none. All methods may be called concurrently.
type Upstreams struct {
	path string
	key  *keyfile.Key

	mu      sync.Mutex // also held while the file is written
	current upstreamsFile
}

// upstreamsFile is the content of registries.json.
type upstreamsFile struct {
	Registries map[string]storedRegistry `json:"registries"` // by host
	Allowed    []string                  `json:"allowed"`    // patterns of images that may run; empty: all
	Logins     map[string]storedLogin    `json:"logins"`     // by loginKey; each is for the image of one app only
}

type storedRegistry struct {
	app.Registry
	EncryptedPassword []byte `json:"sealed,omitempty"`
}

// A storedLogin is the login for the image of one app, task or schedule.
type storedLogin struct {
	Owner             string    `json:"owner"` // as given to SetLogin
	Repo              string    `json:"repo"`  // as ref.name
	Username          string    `json:"username"`
	EncryptedPassword []byte    `json:"sealed"`
	At                time.Time `json:"at"`
}

// OpenUpstreams reads the settings in dir, and creates the key if there is none. damaged says which
// settings can't be read; the others can be used all the same.
func OpenUpstreams(dir string) (s *Upstreams, damaged, err error) {
	key, err := keyfile.Open(filepath.Join(dir, "registries.key"))
	if err != nil {
		return nil, nil, err
	}
	s = &Upstreams{path: filepath.Join(dir, "registries.json"), key: key}
	data, err := os.ReadFile(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the registry settings: %w", err)
	}
	s.current, damaged = readUpstreams(data)
	for host, r := range s.current.Registries {
		_, err := s.decrypt(r.EncryptedPassword, host)
		damaged = errors.Join(damaged, err)
	}
	for login, l := range s.current.Logins {
		_, err := s.decrypt(l.EncryptedPassword, login)
		damaged = errors.Join(damaged, err)
	}
	if damaged != nil {
		damaged = fmt.Errorf("%s: %w", s.path, damaged)
		err = salvage.Keep(s.path)
	}
	return s, damaged, err
}

// noImage is a pattern that no image has.
const noImage = "cluster/-"

// readUpstreams returns the settings that can be read. If it isn't known which images are allowed,
// no new images are allowed.
func readUpstreams(data []byte) (upstreamsFile, error) {
	var f struct {
		Registries salvage.Map[storedRegistry]
		Allowed    json.RawMessage
		Logins     salvage.Map[storedLogin]
	}
	var allowed []string
	if json.Unmarshal(data, &f) != nil || f.Allowed != nil && json.Unmarshal(f.Allowed, &allowed) != nil {
		return upstreamsFile{
			f.Registries.All, []string{noImage}, f.Logins.All,
		}, errors.New("the list of allowed images can't be read, so new images are refused: set it again with 'ltc registry allow PATTERN'")
	}
	var errs []error
	for _, host := range f.Registries.Damaged {
		errs = append(errs, fmt.Errorf("the settings of registry %s can't be read: add it again", host))
	}
	for _, key := range f.Logins.Damaged {
		errs = append(errs, fmt.Errorf("registry login %s can't be read", key))
	}
	return upstreamsFile{f.Registries.All, allowed, f.Logins.All}, errors.Join(errs...)
}

// encrypt encrypts a password; decrypt needs the same name.
func (u *Upstreams) encrypt(password, name string) []byte {
	if password == "" {
		return nil
	}
	return u.key.Encrypt([]byte(password), name)
}

func (u *Upstreams) decrypt(sealed []byte, name string) (string, error) {
	if len(sealed) == 0 {
		return "", nil
	}
	b, err := u.key.Decrypt(sealed, name)
	if err != nil {
		return "", fmt.Errorf("the password for %s can't be decrypted; add it again", name)
	}
	return string(b), nil
}

// update lets fn change the settings and saves them. If that fails, the old ones stay in force.
func (u *Upstreams) update(fn func(*upstreamsFile) error) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	next := upstreamsFile{maps.Clone(u.current.Registries), slices.Clone(u.current.Allowed), maps.Clone(u.current.Logins)}
	if next.Registries == nil {
		next.Registries = map[string]storedRegistry{}
	}
	if next.Logins == nil {
		next.Logins = map[string]storedLogin{}
	}
	if err := fn(&next); err != nil {
		return err
	}
	data, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(u.path, data); err != nil {
		return err
	}
	u.current = next
	return nil
}

// Put adds a registry or replaces the one with the same host. If the password is empty,
// the stored one is kept, provided that user and mirror are the same.
func (u *Upstreams) Put(r app.Registry) error {
	if err := r.Validate(); err != nil {
		return err
	}
	r.Host = app.NormalizeRegistryHost(r.Host)
	return u.update(func(f *upstreamsFile) error {
		sealed := u.encrypt(r.Password, r.Host)
		if r.Password == "" {
			sealed = f.unchangedPassword(r)
		}
		r.Password = ""
		f.Registries[r.Host] = storedRegistry{r, sealed}
		return nil
	})
}

// unchangedPassword returns the encrypted password to keep if r has none; nil if there is none.
func (f *upstreamsFile) unchangedPassword(r app.Registry) []byte {
	if old := f.Registries[r.Host]; old.Username == r.Username && old.Mirror == r.Mirror {
		return old.EncryptedPassword
	}
	return nil
}

// TestConnection connects to a registry and logs in, with the settings that Put would store.
// The error is a sentence for users.
func (u *Upstreams) TestConnection(ctx context.Context, r app.Registry) error {
	if err := r.Validate(); err != nil {
		return err
	}
	r.Host = app.NormalizeRegistryHost(r.Host)
	if r.Password == "" {
		u.mu.Lock()
		sealed := u.current.unchangedPassword(r)
		u.mu.Unlock()
		var err error
		if r.Password, err = u.decrypt(sealed, r.Host); err != nil {
			return err
		}
	}
	return testConnection(ctx, r)
}

// Remove deletes the settings of a registry. It returns app.ErrNotFound if there are
// none.
func (u *Upstreams) Remove(host string) error {
	host = app.NormalizeRegistryHost(host)
	return u.update(func(f *upstreamsFile) error {
		if _, ok := f.Registries[host]; !ok {
			return fmt.Errorf("registry %s: %w", host, app.ErrNotFound)
		}
		delete(f.Registries, host)
		return nil
	})
}

// List returns all registries, sorted by host and without passwords.
func (u *Upstreams) List() []app.Registry {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := []app.Registry{}
	for _, host := range slices.Sorted(maps.Keys(u.current.Registries)) {
		all = append(all, u.current.Registries[host].Registry)
	}
	return all
}

// Allowed returns the patterns of images that may run. If there are none, all may.
func (u *Upstreams) Allowed() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return append([]string{}, u.current.Allowed...)
}

// SetAllowed replaces the patterns. * matches anything but a slash, ** at the end of a
// pattern matches anything.
func (u *Upstreams) SetAllowed(patterns []string) error {
	for _, p := range patterns {
		if _, err := path.Match(strings.TrimSuffix(p, "**"), ""); err != nil || p == "" {
			return app.Invalid("invalid pattern %.100q: write it like registry.example.com/team/* or cluster/**", p)
		}
	}
	return u.update(func(f *upstreamsFile) error { f.Allowed = slices.Clone(patterns); return nil })
}

// isTrusted reports whether an admin has chosen a registry, or it is Docker Hub, which is where names without a host
// are looked up. Users can't make the brain connect elsewhere by naming it.
func (u *Upstreams) isTrusted(host string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, added := u.current.Registries[host]
	return added || host == "docker.io"
}

// checkAllowed returns an error if an image may not run.
func (u *Upstreams) checkAllowed(r ref) error {
	if !u.isAllowed(r) {
		return app.Invalid("image %s may not run here; 'ltc registry allowed' lists the allowed images", r.name())
	}
	return nil
}

// isAllowed reports whether an image may run.
func (u *Upstreams) isAllowed(r ref) bool {
	patterns := u.Allowed()
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(p string) bool {
		if stem, all := strings.CutSuffix(p, "**"); all {
			return strings.HasPrefix(r.name(), stem)
		}
		ok, _ := path.Match(p, r.name()) // SetAllowed has checked the pattern
		return ok
	})
}

// loginKey is unique because owners contain no slash.
func loginKey(owner, repo string) string { return owner + "/" + repo }

// SetLogin stores the login for an image of an owner, in addition to the logins for
// other images of that owner. undo restores the previous state.
func (u *Upstreams) SetLogin(owner, image string, l app.PullCredentials) (undo func() error, err error) {
	r, err := parseRef(image)
	if err != nil {
		return nil, err
	}
	key := loginKey(owner, r.name())
	var before storedLogin
	var had bool
	err = u.update(func(f *upstreamsFile) error {
		before, had = f.Logins[key]
		f.Logins[key] = storedLogin{owner, r.name(), l.Username, u.encrypt(l.Password, key), time.Now().UTC()}
		return nil
	})
	return func() error {
		return u.update(func(f *upstreamsFile) error {
			if f.Logins[key] = before; !had {
				delete(f.Logins, key)
			}
			return nil
		})
	}, err
}

// loginGracePeriod is how long a login may exist before its owner does.
const loginGracePeriod = 10 * time.Minute

// PruneLogins deletes the logins of owners that no longer exist. New logins are kept, since
// their owner may be about to be created.
func (u *Upstreams) PruneLogins(exists func(owner string) bool) error {
	return u.deleteLoginsWhere(func(l storedLogin) bool { return !exists(l.Owner) && time.Since(l.At) > loginGracePeriod })
}

// DeleteLogins deletes all logins of an owner.
func (u *Upstreams) DeleteLogins(owner string) error {
	return u.deleteLoginsWhere(func(l storedLogin) bool { return l.Owner == owner })
}

func (u *Upstreams) deleteLoginsWhere(gone func(storedLogin) bool) error {
	u.mu.Lock()
	some := slices.ContainsFunc(slices.Collect(maps.Values(u.current.Logins)), gone)
	u.mu.Unlock()
	if !some {
		return nil
	}
	return u.update(func(f *upstreamsFile) error {
		maps.DeleteFunc(f.Logins, func(_ string, l storedLogin) bool { return gone(l) })
		return nil
	})
}
