package app

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"lattice/app/human"
)

// CheckType is the kind of a health check.
type CheckType string

// Check types.
const (
	CheckPort    CheckType = "port"    // a TCP connection succeeds
	CheckHTTP    CheckType = "http"    // GET returns an accepted status code
	CheckCommand CheckType = "command" // a command run inside the instance exits with 0
	CheckNone    CheckType = "none"    // passes as long as the process runs
	CheckImage   CheckType = "image"   // the image's HEALTHCHECK, if any; only for Spec.Readiness
)

// A Check is a health check of an instance. The effect of a check depends on the field of Spec that holds the check.
type Check struct {
	Type CheckType `json:"type"`
	Port int       `json:"port,omitempty"` // 0: the primary port

	// For CheckHTTP. The request looks as if the router had received it over HTTPS.
	Path        string `json:"path,omitempty"`     // starts with /
	Host        string `json:"host,omitempty"`     // defaults to the host of the app's first route to the port
	HTTPS       bool   `json:"https,omitempty"`    // the instance itself speaks TLS; the certificate isn't verified
	StatusCodes string `json:"statuses,omitempty"` // accepted codes, such as "200-299,401"; empty: 200-399

	// For CheckCommand, set either Command or Exec.
	Command string   `json:"command,omitempty" secret:"command"` // run with /bin/sh -c
	Exec    []string `json:"exec,omitempty" secret:"command"`    // a program with arguments, run without a shell

	Timeout  Duration `json:"timeout"`           // for each attempt
	Interval Duration `json:"interval,omitzero"` // between attempts; 0: DefaultCheckInterval, or DefaultStartupInterval for App.Startup

	// Failures is how many attempts in a row must fail; 0:
	// DefaultCheckFailures. Not used by App.Startup, which fails only when
	// StartTimeout expires.
	Failures int `json:"failures,omitempty"`

	// StartPeriod applies to the readiness check of a Compose service. Until the check first passes, failures within
	// this period don't count, and StartInterval (5 seconds if 0) replaces Interval.
	StartPeriod   Duration `json:"start_period,omitzero"`
	StartInterval Duration `json:"start_interval,omitzero"` // see StartPeriod
}

// ReadinessCheck returns the check that decides whether a healthy instance gets requests, or nil if all healthy
// instances do.
func (s Spec) ReadinessCheck() *Check {
	switch r := s.Readiness; {
	case r == nil:
		return s.ImageCheck
	case r.Type == CheckNone:
		return nil
	case r.Type != CheckImage:
		return r
	case s.ImageCheck == nil:
		return nil
	default:
		c := *s.ImageCheck
		c.Timeout = cmp.Or(r.Timeout, c.Timeout)
		c.Interval = cmp.Or(r.Interval, c.Interval)
		c.Failures = cmp.Or(r.Failures, c.Failures)
		c.StartPeriod = cmp.Or(r.StartPeriod, c.StartPeriod)
		c.StartInterval = cmp.Or(r.StartInterval, c.StartInterval)
		return &c
	}
}

// CommandLine returns the command of a CheckCommand in shell syntax.
func (c Check) CommandLine() string {
	if len(c.Exec) > 0 {
		return human.Command(c.Exec)
	}
	return c.Command
}

// cloneWithDefaults returns a copy of c with defaults, or nil for nil.
func (c *Check) cloneWithDefaults() *Check {
	if c == nil {
		return nil
	}
	filled := c.withDefaults()
	return &filled
}

func (c Check) withDefaults() Check {
	if c.Type == "" {
		c.Type = CheckPort
	}
	if c.Type != CheckImage { // an image check takes these from the image
		setDefault(&c.Timeout, DefaultCheckTimeout)
	}
	if c.Type == CheckHTTP && c.Path == "" {
		c.Path = "/"
	}
	c.Exec = slices.Clone(c.Exec)
	return c
}

// A Healthcheck is a health check in the format of images and Compose files. Zero values select Docker's defaults.
type Healthcheck struct {
	Test     []string // NONE, CMD with a program and arguments, or CMD-SHELL with a string; defaults to the image's test
	Interval time.Duration
	Timeout  time.Duration
	Retries  int // failures in a row

	StartPeriod   time.Duration
	StartInterval time.Duration
}

// dockerCheckTime is the usual interval and timeout of a Healthcheck.
const dockerCheckTime = 30 * time.Second

// Check returns h as a readiness check, within the limits of Validate. shell runs a CMD-SHELL; nil: /bin/sh -c.
func (h Healthcheck) Check(shell []string) Check {
	c := Check{Timeout: Duration(min(max(h.Timeout, 0), MaxCheckTimeout)), Failures: min(max(h.Retries, 0), MaxCheckFailures)}
	c.Interval = checkInterval(h.Interval)
	c.StartInterval = checkInterval(h.StartInterval)
	c.StartPeriod = Duration(min(max(h.StartPeriod, 0), MaxStartTimeout))

	switch {
	case len(h.Test) == 0:
		c.Type = CheckImage
		return c
	case len(h.Test) > 1 && h.Test[0] == "CMD":
		c.Exec = slices.Clone(h.Test[1:])
	case len(h.Test) > 1 && h.Test[0] == "CMD-SHELL" && len(shell) > 0:
		c.Exec = slices.Concat(shell, h.Test[1:])
	case len(h.Test) > 1 && h.Test[0] == "CMD-SHELL":
		c.Command = h.Test[1]
	default:
		return Check{Type: CheckNone, Timeout: Duration(DefaultCheckTimeout)}
	}

	c.Type = CheckCommand
	setDefault(&c.Interval, dockerCheckTime)
	setDefault(&c.Timeout, dockerCheckTime)
	return c
}

// checkInterval returns the valid interval that is closest to d; 0 stays the default.
func checkInterval(d time.Duration) Duration {
	if d == 0 {
		return 0
	}
	return Duration(min(max(d, MinCheckInterval), MaxCheckInterval))
}

// String describes c in words.
func (c Check) String() string {
	port := "the primary port"
	if c.Port != 0 {
		port = fmt.Sprintf("port %d", c.Port)
	}

	var text string
	switch c.Type {
	case CheckNone:
		return "none"
	case CheckHTTP:
		text = fmt.Sprintf("GET %s at %s", c.Path, port)
		if c.HTTPS {
			text += " by HTTPS"
		}
		if c.Host != "" {
			text += " for " + c.Host
		}
	case CheckCommand:
		text = fmt.Sprintf("command %q", c.Command)
		if len(c.Exec) > 0 {
			text = fmt.Sprintf("program %q", human.Command(c.Exec))
		}
	case CheckImage:
		text = "the image's"
	default:
		text = "connect to " + port
	}

	if c.Timeout != 0 {
		text += ", timeout " + c.Timeout.String()
	}
	if c.Interval != 0 {
		text += ", every " + c.Interval.String()
	}
	if c.Failures != 0 {
		text += fmt.Sprintf(", fails after %d in a row", c.Failures)
	}
	if c.StartPeriod != 0 {
		text += ", start period " + c.StartPeriod.String()
	}
	if c.StartInterval != 0 {
		text += ", every " + c.StartInterval.String() + " while starting"
	}
	if c.StatusCodes != "" {
		text += ", accepts " + c.StatusCodes
	}
	return text
}
