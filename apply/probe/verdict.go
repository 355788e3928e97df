package probe

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"lattice/app"
)

// How long a page may fail before it counts as broken. A single good answer is enough to pass.
const (
	errorPatience = 10 * time.Second

	// gatewayPatience is for the errors of a proxy whose app is starting, and for those that the load of visitors can cause.
	gatewayPatience = 2 * time.Minute

	// startPatience is for an app that may still be starting, unless it has a longer start timeout.
	startPatience = 5 * time.Minute
)

// A Verdict is what has become of a page.
type Verdict int

// Verdicts.
const (
	// Unknown means that the page hasn't worked so far, but wasn't asked for long enough.
	Unknown Verdict = iota

	Works
	Broken

	// Withdrawn means that the user has removed the route, stopped the app, or turned the implied checks off.
	Withdrawn
)

// A Result is the verdict on a page.
type Result struct {
	Page
	Verdict Verdict

	// Code is the status of the last answer, or 0 if there was none.
	Code int

	// Silence says why there was no answer, if that is known.
	Silence string
}

// Err returns the error of a page that is Broken, and otherwise nil.
func (r Result) Err() error {
	switch {
	case r.Verdict != Broken:
		return nil
	case r.Code != 0:
		return fmt.Errorf("%s, which its former version didn't", r.Answer(r.Code))
	case r.Silence != "":
		return fmt.Errorf("%s no longer answers %s: %s", r.App, r.Page, r.Silence)
	}
	return fmt.Errorf("%s no longer answers %s", r.App, r.Page)
}

// Rules say how patient Verify is. The zero value is for pages that have to work.
type Rules struct {
	// OnlyReports is for pages that needn't work, and so aren't worth a long wait.
	OnlyReports bool

	// IsExcused reports whether something that an app needs is down. It may be nil.
	IsExcused func(app string) bool
}

// An attempt is a request that a page has failed.
type attempt struct {
	code int

	// elapsed counts from the first attempt, and failedFor from the first answer with an error.
	elapsed, failedFor time.Duration

	isExcused bool
	wasBusy   bool
	outlook
}

// An outlook is what the status of an app says about a page that gives no answer.
type outlook struct {
	// isStarting means that the app's own checks and timeouts are still giving it time.
	isStarting bool

	// isHopeless means that waiting won't help.
	isHopeless bool

	startTimeout time.Duration
	reason       string
}

// outlookOf returns the outlook for a page of s.
func outlookOf(s app.Status, page Page, now time.Time) outlook {
	port := portNow(s, page)
	o := outlook{startTimeout: time.Duration(s.App.StartTimeout)}
	instances := slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool { return !in.IsDesired(s.App) })

	o.isHopeless = len(instances) > 0
	for _, in := range instances {
		o.isStarting = o.isStarting || in.Cause == app.CauseAtWork || in.Health == app.HealthStarting || in.Pull != nil

		hasEnded := in.State == app.Completed || in.KeepsCrashing(now)
		isMisrouted := in.Accepting() && listensOn(in, page.Port) && !listensOn(in, port)
		o.isHopeless = o.isHopeless && (hasEnded || isMisrouted)

		closed := app.FindClosedPorts([]int{port}, in.Listeners)
		switch {
		case !in.Started():
			o.reason = in.ReasonText(now)
		case len(closed) > 0:
			o.reason = closed[0].String()
		case !slices.ContainsFunc(in.Ports, func(mapping app.PortMapping) bool { return mapping.Container == port }):
			o.reason = fmt.Sprintf("%d isn't one of the app's ports", port)
		}
	}
	return o
}

// isBroken reports whether a page has had enough time.
func (r Rules) isBroken(a attempt) bool {
	isSilent := a.code == 0
	mayBeOverload := a.wasBusy || a.code == http.StatusServiceUnavailable || a.code == http.StatusGatewayTimeout

	switch {
	case r.OnlyReports && (isSilent || a.isExcused):
		return true
	case isSilent && a.isStarting:
		return false
	case isSilent && a.isHopeless && !a.isExcused:
		return a.elapsed >= errorPatience
	case isSilent, a.isExcused:
		return a.elapsed >= max(startPatience, a.startTimeout)
	case a.code == http.StatusBadGateway, mayBeOverload && !r.OnlyReports:
		return a.failedFor >= gatewayPatience
	}
	return a.failedFor >= errorPatience
}
