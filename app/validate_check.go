package app

import (
	"slices"
	"strings"
	"time"
)

// checks validates all health checks of a.
func (p *problems) checks(a App) {
	p.check("the check", a.Check, a.Ports)
	if c := a.Startup; c != nil {
		p.check("the startup check", *c, a.Ports)
		if c.Failures != 0 {
			p.add("the startup check can't have a number of failures: a starting instance fails when the start timeout expires, so set that instead")
		}
	}

	if r := a.Readiness; r != nil && r.Type == CheckImage {
		p.onlyWithType("the readiness check", *r)
		timing := *r
		setDefault(&timing.Timeout, DefaultCheckTimeout) // 0 means the image's timeout
		p.checkTiming("the readiness check", timing)
	} else if r != nil {
		p.check("the readiness check", *r, a.Ports)
	}
}

// check validates c. The parameter what names the check in messages.
func (p *problems) check(what string, c Check, ports []int) {
	switch c.Type {
	case CheckPort, CheckNone:
	case CheckHTTP:
		p.path(what+"'s path", c.Path, " #")
		if _, err := ParseStatusCodes(c.StatusCodes); err != nil {
			p.add("%s: %s", what, err)
		}
		if host, port, _ := strings.Cut(c.Host, ":"); c.Host != "" &&
			(!IsHostname(strings.ToLower(host)) || strings.ContainsFunc(port, func(r rune) bool { return r < '0' || r > '9' })) {
			p.add("%s has an invalid host %s: use a name such as www.example.com", what, quote(c.Host))
		}
	case CheckCommand:
		p.checkCommand(what, c)
	case CheckImage:
		p.add("%s can't be the image's HEALTHCHECK, which only decides whether an instance gets requests: use it as the readiness check", what)
	default:
		p.add("%s has an unknown type %s: use %s, %s, %s or %s", what, quote(string(c.Type)), CheckPort, CheckHTTP, CheckCommand, CheckNone)
		return
	}

	p.onlyWithType(what, c)
	p.targetPort(what, c.Port, ports)
	p.checkTiming(what, c)
}

// onlyWithType reports fields that checks of another type have.
func (p *problems) onlyWithType(what string, c Check) {
	for _, f := range []struct {
		name string
		set  bool
		of   CheckType
	}{
		{"a path", c.Path != "", CheckHTTP}, {"status codes", c.StatusCodes != "", CheckHTTP},
		{"a host", c.Host != "", CheckHTTP}, {"https", c.HTTPS, CheckHTTP},
		{"a command", c.Command != "" || len(c.Exec) > 0, CheckCommand},
	} {
		if f.set && c.Type != f.of {
			p.add("%s has %s, which only checks of type %s use: change the type or remove it", what, f.name, f.of)
		}
	}
}

// checkTiming validates the timeout, interval and number of failures.
func (p *problems) checkTiming(what string, c Check) {
	p.duration(what+"'s timeout", c.Timeout, MaxCheckTimeout)
	for _, d := range []Duration{c.Interval, c.StartInterval} {
		if d != checkInterval(time.Duration(d)) {
			p.add("%s's interval is %s: it must be %s to %s, or 0s for the default", what, d, MinCheckInterval, MaxCheckInterval)
		}
	}

	if c.StartPeriod != 0 {
		p.duration(what+"'s start period", c.StartPeriod, MaxStartTimeout)
	}
	if c.Failures < 0 || c.Failures > MaxCheckFailures {
		p.add("%s has %d as its number of failures: it must be 1 to %d, or 0 for the default of %d",
			what, c.Failures, MaxCheckFailures, DefaultCheckFailures)
	}
}

func (p *problems) checkCommand(what string, c Check) {
	size := len(c.Command)
	for _, arg := range c.Exec {
		size += len(arg) + 1
	}

	switch {
	case c.Command != "" && len(c.Exec) > 0:
		p.add("%s has both command, for a shell, and exec, which runs without one: remove one of them", what)
	case strings.TrimSpace(c.Command) == "" && (len(c.Exec) == 0 || c.Exec[0] == ""):
		p.add("%s of type %s needs a command, such as: test -f /tmp/ready", what, CheckCommand)
	case size > MaxCommandBytes:
		p.add("%s's command is too long: %d bytes (maximum %d)", what, size, MaxCommandBytes)
	case hasNUL(c.Command) || slices.ContainsFunc(c.Exec, hasNUL):
		p.add("%s's command contains a NUL byte, which can't be passed to a program: remove it", what)
	}
}
