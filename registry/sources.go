package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/egress"
)

// A source is a way to get an image: from the original registry or from a mirror, with a login or anonymously.
type source struct {
	app.Registry
	password string
	private  bool     // the login belongs to a project
	push     bool     // the login is for pushing, too
	rules    []string // see Registry.rulesFor
	pauses   *pauses  // nil: it isn't polled
}

// A puller is on whose behalf another registry is asked.
type puller struct {
	app.Principal
	app.PullCredentials        // if set, only this login is used
	project             string // otherwise the logins of this project and of the registry; "": of all projects
	parent              string // of a fork that may use its logins, too
	forCell             bool   // which only asks for parts of images that the brain has assigned to it
}

// newPuller returns the puller for the user of ctx. owner is as in SetLogin.
func newPuller(ctx context.Context, owner string, login app.PullCredentials) puller {
	p := puller{Principal: app.PrincipalFromContext(ctx), PullCredentials: login, forCell: owner == ""}
	if owner != "" {
		_, p.project = app.SplitName(owner)
	}
	return p
}

// isRestricted reports whether the limits of p's project apply to it.
func (p puller) isRestricted() bool { return !p.forCell && !p.IsAdmin() }

func (p puller) mayUseLoginOf(owner string) bool {
	return p.project == "" || anyInProject([]string{owner}, p.project, p.parent)
}

// slotOwner returns the projects whose limits apply to p's transfers of an image, or "" if there are no limits.
func (r *Registry) slotOwner(x ref, p puller) string {
	if p.isRestricted() {
		return cmp.Or(p.project, app.DefaultProject)
	}
	return strings.Join(r.rulesFor(x, p), " ") // so that no project can use up the slots for an image that others have, too
}

// key identifies the source of one repository.
func (s source) key(x ref) string {
	return x.name() + "\x00" + s.Mirror + "\x00" + s.Username + "\x00" + s.password + fmt.Sprint(s.private, s.rules)
}

// sources returns the ways to get an image in order of preference. If a login is given, only that login is used;
// otherwise the logins of apps with that image come first, then the registry's login. A mirror comes before the
// original registry, which is never sent the mirror's login.
func (u *Upstreams) sources(r ref, given puller) []source {
	known, password := u.settings(r.host)
	all := u.loginSources(r, given, known)
	origins := slices.Clone(all)
	if given.Username == "" {
		all = append(all, source{Registry: known, password: password})
		known.Username = ""
		origins = append(origins, source{Registry: known})
	}
	if known.Mirror == "" {
		return all
	}

	for i := range origins {
		origins[i].Mirror = ""
	}
	return append(all, origins...)
}

// loginSources returns a source for each login that was set for the image.
func (u *Upstreams) loginSources(r ref, given puller, known app.Registry) (all []source) {
	as := func(username, password string) {
		known.Username = username
		all = append(all, source{Registry: known, password: password, private: true})
	}

	if given.Username != "" {
		as(given.Username, given.Password)
		return all
	}

	logins := u.logins.All()
	for _, key := range slices.Sorted(maps.Keys(logins)) {
		if l := logins[key]; l.Repo == r.name() && given.mayUseLoginOf(l.Owner) {
			as(l.Username, l.Password)
		}
	}
	return all
}

// An cachedClient upstream is reused for a while, since logging in is slow. A source that failed is
// tried last for as long.
type cachedClient struct {
	*repoClient // nil if the source failed
	at          time.Time
}

const (
	clientCacheTime = 2 * time.Minute // shorter than the lifetime of registries' tokens
	mirrorTimeout   = 5 * time.Second // to connect to a mirror, before falling back to its registry
)

// lookUp is trySources for something small, within the limit of the project.
func (r *Registry) lookUp(ctx context.Context, x ref, p puller, try func(*repoClient) error) error {
	release, err := acquire(ctx, &r.lookups, r.slotOwner(x, p))
	if err != nil {
		return &pullError{x, "the project is waiting for too many other images; try again later", err}
	}
	defer release()
	return r.trySources(ctx, x, p, try)
}

// trySources calls try with a client for each source of the image until a call succeeds. The error is a sentence for
// users.
func (r *Registry) trySources(ctx context.Context, x ref, as puller, try func(*repoClient) error) error {
	as.parent = r.loginLender(as.project)
	all := r.cfg.Upstreams.sources(x, as)
	rules := r.rulesFor(x, as)
	for i := range all {
		all[i].rules = rules
		all[i].pauses = &r.pauses
	}

	var mirror, origin error // the first error of each
	for _, s := range r.failedLast(x, all) {
		u, err := r.clientFor(ctx, x, s)
		if err == nil {
			if err = try(u); err == nil {
				if mirror != nil && s.Mirror == "" {
					r.cfg.Log.Warn("mirror failed, using its registry", "err", mirror)
				}
				return nil
			}
		}

		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}

		r.cacheClient(s.key(x), nil)
		first := &origin
		if s.Mirror != "" {
			first = &mirror
		}
		if *first == nil {
			*first = newPullError(x, s, err)
		}
		if ctx.Err() != nil {
			break
		}
	}

	return joinPullErrors(x, mirror, origin)
}

// cachedClientFor returns the cached result for a source, if there is one.
func (r *Registry) cachedClientFor(key string) (o cachedClient, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o, ok = r.clients[key]
	return o, ok && time.Since(o.at) < clientCacheTime
}

// failedLast moves the sources that failed recently to the end.
func (r *Registry) failedLast(x ref, all []source) []source {
	var failed []source
	all = slices.DeleteFunc(all, func(s source) bool {
		o, ok := r.cachedClientFor(s.key(x))
		if ok && o.repoClient == nil {
			failed = append(failed, s)
			return true
		}
		return false
	})
	return append(all, failed...)
}

func (r *Registry) clientFor(ctx context.Context, x ref, s source) (*repoClient, error) {
	if o, ok := r.cachedClientFor(s.key(x)); ok && o.repoClient != nil {
		return o.repoClient, nil
	}
	if s.Mirror != "" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, mirrorTimeout)
		defer cancel()
	}

	u, err := newRepoClient(ctx, x, s, r.dialer(s.rules))
	if err != nil {
		return nil, err
	}

	r.cacheClient(s.key(x), u)
	return u, nil
}

// dialer returns a Dialer that connects where any of the projects may, or anywhere if projects is empty.
func (r *Registry) dialer(projects []string) egress.Dialer {
	if len(projects) == 0 {
		return egress.Dialer{Net: r.cfg.Net}
	}

	return egress.Dialer{
		Net: r.cfg.Net,
		Check: func(protocol string, to netip.AddrPort) (err error) {
			for _, project := range projects {
				if err = r.cfg.CheckDestination(project, protocol, to); err == nil {
					return nil
				}
			}
			if len(projects) > 1 { // the error would name a project to the others
				err = fmt.Errorf("the rules for outgoing connections don't allow %v", to)
			}
			return refusedError(err.Error())
		},
	}
}

// cacheClient remembers the client of a source, or with nil that the source failed.
func (r *Registry) cacheClient(key string, u *repoClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.clients, func(_ string, o cachedClient) bool { return time.Since(o.at) >= clientCacheTime })
	r.clients[key] = cachedClient{u, time.Now()}
}

// pushSource returns the registry of an image, without its mirror, and with the login that p may push with.
func (u *Upstreams) pushSource(x ref, p puller) source {
	known, password := u.settings(x.host)
	s := source{Registry: known, password: password, push: true}
	if p.Username != "" || p.isRestricted() || known.Mirror != "" {
		s.Username = p.Username
		s.password = p.Password
	}
	s.Mirror = ""
	return s
}
