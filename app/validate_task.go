package app

import (
	"crypto/rand"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
)

// Limits for tasks and schedules that Validate enforces.
const (
	MaxURLBytes          = 2 << 10
	MaxCronBytes         = 256
	MaxScheduleNameBytes = MaxNameBytes - 11 // leaves room for the task names NAME-1 to NAME-9999999999
)

// Validate checks t as far as possible without knowing the cluster or the image. Call WithDefaults first. The error is
// an ErrInvalid with one problem per line.
func (t Task) Validate() error {
	var p problems
	p.task(t)
	return p.err()
}

// Validate checks s like Task.Validate. Cron and TimeZone are not checked.
func (s Schedule) Validate() error {
	var p problems
	if name, _ := SplitName(s.Name); len(name) > MaxScheduleNameBytes {
		p.add("schedule name %s is too long: %d characters (maximum %d), because its tasks are named NAME-1, NAME-2 and so on",
			quote(name), len(name), MaxScheduleNameBytes)
	}
	if !slices.Contains([]ConcurrencyPolicy{AllowConcurrent, ForbidConcurrent, ReplaceConcurrent}, s.Concurrency) {
		p.add("unknown concurrency %s: use %s, %s or %s", quote(string(s.Concurrency)), AllowConcurrent, ForbidConcurrent, ReplaceConcurrent)
	}
	if s.KeepTasks < 1 || s.KeepTasks > MaxKeepTasks {
		p.add("can't keep %d finished tasks: it must be 1 to %d", s.KeepTasks, MaxKeepTasks)
	}
	if len(s.Task.App.NamedVolumes()) > 0 {
		p.add("a schedule can't use named volumes, because each of its tasks would get a new one: use an NFS volume instead")
	}
	p.task(s.Task)
	return p.err()
}

func (p *problems) task(t Task) {
	if t.As != "" {
		p.runsAs(t)
		t.App.Image = t.As // stands in for the app's image
	}
	if err := t.App.Validate(); err != nil {
		*p = append(*p, strings.Split(err.Error(), "\n")...)
	}
	a := t.App
	switch {
	case a.Instances != 1:
		p.add("a task can't have %d instances: create one task for each", a.Instances)
	case len(a.Routes)+len(a.PortRoutes) > 0:
		p.add("a task can't have routes: create an app to serve requests")
	case a.Check.Type != CheckNone, a.Startup != nil, a.Readiness != nil:
		p.add("a task can't have health checks: remove them")
	}

	if t.Timeout < 0 || time.Duration(t.Timeout) > MaxTaskTimeout {
		p.add("invalid timeout %s: it must be at most %s, or 0s for none", t.Timeout, MaxTaskTimeout)
	}
	if t.Retries < 0 || t.Retries > MaxTaskRetries {
		p.add("can't retry %d times: it must be 0 to %d", t.Retries, MaxTaskRetries)
	}
	if ttl := time.Duration(t.TTL); ttl < MinTaskTTL || ttl > MaxTaskTTL {
		p.add("invalid ttl %s: it must be between %s and %s", t.TTL, MinTaskTTL, MaxTaskTTL)
	}
	if !slices.Contains([]ReplacePolicy{ReplaceNever, ReplaceFinished, ReplaceChanged}, t.Replace) {
		p.add("unknown value %s of replace: use %s or %s", quote(string(t.Replace)), ReplaceFinished, ReplaceChanged)
	}
	p.resultFile(t.ResultFile)
	p.callback(t.CallbackURL)
}

func (p *problems) resultFile(file string) {
	switch {
	case file == "":
	case !strings.HasPrefix(file, "/") || path.Clean(file) == "/" || strings.HasSuffix(file, "/") ||
		len(file) > MaxPathBytes || strings.ContainsFunc(file, isControl):
		p.add("result file %s must be the absolute path of a file, such as /tmp/result", quote(file))
	}
}

// callback never includes an invalid URL in messages, because it may contain
// a password.
func (p *problems) callback(text string) {
	if text == "" {
		return
	}

	u, err := url.Parse(text)
	switch {
	case len(text) > MaxURLBytes:
		p.add("the callback URL is too long: %d bytes (maximum %d)", len(text), MaxURLBytes)
	case err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "" || u.Fragment != "":
		p.add("invalid callback URL: use http://HOST/PATH or https://HOST/PATH")
	}
}

// TaskName generates a name for an unnamed task from the last part of the image's name and a few random characters.
func TaskName(image string) string {
	image, _, _ = strings.Cut(image, "@")
	image = image[strings.LastIndexByte(image, '/')+1:]
	image, _, _ = strings.Cut(image, ":")
	clean := strings.Map(func(r rune) rune {
		if (r < 0x80 && isAlnum(byte(r))) || r == '-' || r == '_' {
			return r
		}
		return '-'
	}, strings.ToLower(image))

	clean = strings.Trim(clean[:min(len(clean), 40)], "-_")
	if clean == "" {
		clean = "task"
	}
	return clean + "-" + strings.ToLower(rand.Text()[:6])
}
