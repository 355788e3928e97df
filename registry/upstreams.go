package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

// Upstreams stores the settings for other registries: mirrors, TLS, logins, and which
// images are allowed. All methods may be called concurrently.
type Upstreams struct {
	registries *table.Table[app.Registry] // by host
	logins     *table.Table[storedLogin]  // by loginKey; each is for the image of one app only
	allowed    *table.Table[[]string]     // rowAllowed has the patterns of images that may run; empty: all
}

// The kinds of the rows of Upstreams.
const (
	kindRegistries = "registries"
	kindLogins     = "registry-logins"
	kindAllowed    = "allowed-images"

	rowAllowed = "patterns"
)

// A storedLogin is the login for the image of one app, task or schedule.
type storedLogin struct {
	Owner    string    `json:"owner"` // as given to SetLogin
	Repo     string    `json:"repo"`  // as ref.name
	Username string    `json:"username"`
	Password string    `json:"password"`
	At       time.Time `json:"at"`
}

// noImage is a pattern that no image matches, and applies while the list of allowed images is unknown.
const noImage = "cluster/-"

var errAllowedDamaged = errors.New(
	"the list of allowed images can't be read, so new images are refused: set it again with 'ltc registry allow PATTERN'")

// OpenUpstreams reads the settings in the store. damaged says which can't be read; the others can be used all the same.
func OpenUpstreams(store table.Store) (u *Upstreams, damaged, err error) {
	registries, err1 := table.Open[app.Registry](store, kindRegistries)
	logins, err2 := table.Open[storedLogin](store, kindLogins)
	allowed, err3 := table.Open[[]string](store, kindAllowed)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, nil, fmt.Errorf("read the registry settings: %w", err)
	}
	if len(allowed.Damaged()) > 0 {
		damaged = errAllowedDamaged
	}
	return &Upstreams{registries, logins, allowed}, errors.Join(damaged, errUnreadable(registries.Damaged(), logins.Damaged())), nil
}

// errUnreadable returns an error for each of these registries and logins.
func errUnreadable(hosts, logins []string) (err error) {
	for _, host := range hosts {
		err = errors.Join(err, fmt.Errorf("the settings of registry %s can't be read: add it again", host))
	}
	for _, key := range logins {
		err = errors.Join(err, fmt.Errorf("registry login %s can't be read: set it again with --registry-username", key))
	}
	return err
}

// Put adds a registry or replaces the registry with the same host. If the password is empty, the stored password is
// kept, provided that user and mirror are the same.
func (u *Upstreams) Put(r app.Registry) error {
	if err := r.Validate(); err != nil {
		return err
	}
	r.Host = app.NormalizeRegistryHost(r.Host)
	return u.registries.Change(func(changes map[string]*app.Registry) error {
		changes[r.Host] = new(u.withPassword(r))
		return nil
	})
}

// withPassword returns r with the stored password if r has no password, and the stored password still applies.
func (u *Upstreams) withPassword(r app.Registry) app.Registry {
	if old, _ := u.registries.Get(r.Host); r.Password == "" && old.Username == r.Username && old.Mirror == r.Mirror {
		r.Password = old.Password
	}
	return r
}

// settings returns the settings of a registry, which need not have been added, and separately the password.
func (u *Upstreams) settings(host string) (r app.Registry, password string) {
	r, _ = u.registries.Get(host)
	r.Host = host
	password = r.Password
	r.Password = ""
	return r, password
}

// TestConnection connects to a registry and logs in, with the settings that Put would store.
// The error is a sentence for users.
func (u *Upstreams) TestConnection(ctx context.Context, r app.Registry) error {
	if err := r.Validate(); err != nil {
		return err
	}
	r.Host = app.NormalizeRegistryHost(r.Host)
	return testConnection(ctx, u.withPassword(r))
}

// Remove deletes the settings of a registry. The error is app.ErrNotFound if the host has no settings.
func (u *Upstreams) Remove(host string) error {
	host = app.NormalizeRegistryHost(host)
	if _, ok := u.registries.Get(host); !ok && !slices.Contains(u.registries.Damaged(), host) {
		return fmt.Errorf("registry %s: %w", host, app.ErrNotFound)
	}
	return u.registries.Delete(host)
}

// List returns all registries, sorted by host and without passwords.
func (u *Upstreams) List() []app.Registry {
	all := []app.Registry{}
	for _, r := range u.registries.Each {
		r.Password = ""
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b app.Registry) int { return strings.Compare(a.Host, b.Host) })
	return all
}

// Allowed returns the patterns of images that may run. An empty list allows all images.
func (u *Upstreams) Allowed() []string {
	if len(u.allowed.Damaged()) > 0 {
		return []string{noImage}
	}
	patterns, _ := u.allowed.Get(rowAllowed)
	return append([]string{}, patterns...)
}

// SetAllowed replaces the patterns. * matches anything but a slash, ** at the end of a
// pattern matches anything.
func (u *Upstreams) SetAllowed(patterns []string) error {
	for _, p := range patterns {
		if _, err := path.Match(strings.TrimSuffix(p, "**"), ""); err != nil || p == "" {
			return app.Invalid("invalid pattern %.100q: write it like registry.example.com/team/* or cluster/**", p)
		}
	}
	return u.allowed.Put(rowAllowed, slices.Clone(patterns))
}

// isTrusted reports whether an admin has chosen a registry, or the registry is Docker Hub, which is where names without
// a host are looked up. Users can't make the brain connect elsewhere by naming such a registry.
func (u *Upstreams) isTrusted(host string) bool {
	_, added := u.registries.Get(host)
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
	undo = func() error { return u.logins.Delete(key) }
	err = u.logins.Change(func(changes map[string]*storedLogin) error {
		if before, had := u.logins.Get(key); had {
			undo = func() error { return u.logins.Put(key, before) }
		}
		changes[key] = &storedLogin{owner, r.name(), l.Username, l.Password, time.Now().UTC()}
		return nil
	})
	return undo, err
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
	return u.logins.Change(func(changes map[string]*storedLogin) error {
		for key, l := range u.logins.All() {
			if gone(l) {
				changes[key] = nil
			}
		}
		return nil
	})
}
