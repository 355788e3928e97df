package app

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Limits for the routes of a project, which every router keeps in memory. The limits apply to users who are limited to
// projects.
const (
	MaxProjectRoutes     = 2000    // HTTP, TCP and UDP routes, including default routes
	MaxProjectRouteBytes = 8 << 20 // of their paths and options, as JSON
)

// CheckRouteLimits returns an error if who may not change an app's routes from before to after, because of the load on
// the routers. before is the zero App for a new app, and others are the remaining apps in the project. A change that
// adds nothing is always allowed. The error is ErrInvalid for a costly password hash, and otherwise ErrForbidden.
func CheckRouteLimits(who Principal, before, after App, others []App) error {
	had := costlyPasswords(before)
	for _, p := range costlyPasswords(after) {
		if !slices.ContainsFunc(had, func(h costlyPassword) bool { return h.hash == p.hash }) {
			return Invalid("%s: the limit is %d; make a new hash with 'htpasswd -nB -C %d USER'", p, MaxPasswordCost, MaxPasswordCost)
		}
	}

	if who.HasAllProjects() {
		return nil
	}

	project := who.Forks.LimitGroup(ProjectOf(after.Name))
	countBefore, sizeBefore := routeLoad(before)
	count, size := routeLoad(after)
	moreRoutes, moreBytes := count > countBefore, size > sizeBefore
	for _, other := range others {
		c, s := routeLoad(other)
		count, size = count+c, size+s
	}

	switch {
	case moreRoutes && count > MaxProjectRoutes:
		return Forbidden("the project %s would have %d routes: the limit is %d; remove some, or use --no-routes",
			project, count, MaxProjectRoutes)
	case moreBytes && size > MaxProjectRouteBytes:
		return Forbidden("the routes of the project %s would have %d KiB of options: the limit is %d; remove error pages or header rules",
			project, size>>10, MaxProjectRouteBytes>>10)
	}
	return nil
}

// routeLoad returns how many routes an app has, and their size in bytes.
func routeLoad(a App) (count, size int) {
	const portsPerRoute = 16 // of a range, whose ports cost the routers less than others
	count = len(a.Routes)
	for _, r := range a.PortRoutes {
		copies := 1
		if r.PerInstance {
			copies = max(1, a.Instances)
		}
		count += copies * (1 + r.Size()/portsPerRoute)
	}

	if a.Name != "" && a.HasDefaultRoutes() {
		count += 1 + max(1, len(a.Ports))
	}
	if len(a.Routes) > 0 {
		text, _ := json.Marshal(a.Routes) // can't fail for this type
		size = len(text)
	}
	if !a.Access.IsZero() { // each route gets a copy
		text, _ := json.Marshal(a.Access)
		size += count * len(text)
	}
	return count, size
}

// A costlyPassword is a hash whose cost is above MaxPasswordCost.
type costlyPassword struct{ route, hash string }

func (p costlyPassword) String() string {
	return fmt.Sprintf("a password hash of the route %s has the cost %d", quote(p.route), PasswordCost(p.hash))
}

func costlyPasswords(a App) []costlyPassword {
	var all []costlyPassword
	for _, r := range a.Routes {
		if r.Options == nil {
			continue
		}
		for _, user := range r.Options.BasicAuth {
			if _, hash, _ := strings.Cut(user, ":"); PasswordCost(hash) > MaxPasswordCost {
				all = append(all, costlyPassword{r.Host + r.Path, hash})
			}
		}
	}

	return all
}

// PasswordFindings reports the password hashes of a that are too costly to be accepted as new hashes.
func PasswordFindings(a App) []Finding {
	var all []Finding
	for _, p := range costlyPasswords(a) {
		f := Finding{
			Check:   "passwords of " + a.Name,
			State:   FindingWarning,
			Message: p.String() + ", so logins are slow",
			Fix:     fmt.Sprintf("replace it with one from 'htpasswd -nB -C %d USER'", MaxPasswordCost),
		}
		if PasswordCost(p.hash) > MaxCheckedPasswordCost {
			f.Message = p.String() + ", which takes too long to check, so its user can't log in"
		}
		all = append(all, f)
	}

	return slices.Compact(all)
}
