package router

import (
	"hash/fnv"
	"slices"
	"strconv"

	"lattice/app"
)

// stickyInstance returns the index of the instance in the client's sticky
// cookie, or -1.
func (a *Assignment) stickyInstance(ups []*Upstream) int {
	if a.sticky == "" {
		return -1
	}
	return slices.IndexFunc(ups, func(up *Upstream) bool { return stickyID(up.backend) == a.sticky })
}

// stickyID returns the value of the sticky cookie for an instance. It is a hash that
// reveals nothing about the instance.
func stickyID(b *app.Backend) string {
	h := fnv.New64a()
	h.Write([]byte(b.App + "\x00" + b.Instance))
	return strconv.FormatUint(mixBits(h.Sum64()), 36)
}

// stickyCookie returns the Set-Cookie header that binds the client to the request's instance. The result is empty if
// the client has that cookie already or the route has no sticky sessions.
func (req *Request) stickyCookie() string {
	if req.Policy == nil || req.Policy.stickyCookie == "" {
		return ""
	}

	want := stickyID(req.Backend)
	if want == req.sticky {
		return ""
	}

	text := req.Policy.stickyCookie + "=" + want + "; Path=/; HttpOnly; SameSite=Lax"
	if req.IsHTTPS {
		text += "; Secure"
	}
	return text
}
