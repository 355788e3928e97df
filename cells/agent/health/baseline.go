package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/cells"
)

// maxBusyTrial is how long a busy instance without data may take to meet its baseline. The old version serves meanwhile.
const maxBusyTrial = 5 * time.Minute

// Servers that are never sent an HTTP request. They would log an error or an attack, block the sender, or print the request.
var (
	nonHTTPPorts = []int{
		21, 22, 23, 25, 53, 110, 139, 143, 389, 445, 465, 514, 515, 587, 636, 993, 995, 1025, 1433, 1521, 1883, 2181, 2222, 3306, 4222,
		4369, 5432, 5671, 5672, 6379, 6432, 8883, 9042, 9092, 9100, 9300, 11211, 25565, 25672, 26379, 27017, 33060,
	}
	nonHTTPPrograms = []string{
		"postgres", "postmaster", "pgbouncer", "mysqld", "mariadbd", "sqlservr", "mongod", "mongos", "redis", "valkey", "keydb",
		"memcached", "mosquitto", "sshd", "dropbear", "php-fpm",
	}
)

// MaySpeakHTTP reports whether it's worth trying an HTTP request on a port of a container with these listeners.
func MaySpeakHTTP(port int, listeners []app.Listener) bool {
	for _, l := range listeners {
		isKnown := slices.ContainsFunc(nonHTTPPrograms, func(name string) bool { return strings.HasPrefix(l.Process, name) })
		if isKnown && int(l.Address.Port()) == port {
			return false
		}
	}
	return !slices.Contains(nonHTTPPorts, port)
}

// ProbeAnswer returns nil if a port answers an HTTP request with any status before ctx ends. The method is OPTIONS, which
// most frameworks answer without rendering a page or using a database.
func (p *Prober) ProbeAnswer(ctx context.Context, port int, a *app.App, l cells.Attachment, domain string) error {
	r := newRoutedRequest(a, app.Check{Port: port}, l, domain)
	r.method = http.MethodOptions
	resp, err := r.send(ctx, p.dial, netip.AddrPortFrom(l.IP, uint16(port)).String(), "/", false)
	if err != nil {
		return fmt.Errorf("port %d is open, but doesn't answer HTTP", port) // err differs each time, and would flood the output
	}

	resp.Body.Close()
	return nil
}

// Required returns the ports that a new version must open to meet a baseline, and those among them that must answer HTTP. declared are
// its ports, with the primary one first.
func Required(b app.Baseline, a *app.App, declared []app.PortMapping, listeners []app.Listener) (required app.Baseline) {
	require := func(port, former int) {
		required.Ports = append(required.Ports, port)
		if slices.Contains(b.HTTP, former) {
			required.HTTP = append(required.HTTP, port)
		}
	}

	if a.HasImpliedChecks() {
		for _, port := range keptPorts(b, a, declared, listeners) {
			require(port, port)
		}
	}

	for _, r := range b.Routes {
		// An app with its own check gets no survey.
		hasServedHTTP := slices.Contains(b.HTTP, r.From) || (!a.HasImpliedChecks() && MaySpeakHTTP(r.From, nil))
		if slices.Contains(b.Ports, r.From) && (!r.IsDefault || hasServedHTTP) {
			require(cmp.Or(r.To, declared[0].Container), r.From)
		}
	}

	required.Ports = slices.Compact(slices.Sorted(slices.Values(required.Ports)))
	required.HTTP = slices.Compact(slices.Sorted(slices.Values(required.HTTP)))
	return required
}

// errWrongPort marks the failure of a server that is up, but not where its route now leads. Whatever that prints or computes is no longer
// its start, so it gets no more time.
var errWrongPort = errors.New("the route has moved, but the server hasn't")

// ClosedPortError returns the error for a port that a new version with this primary port and these listeners has yet to open.
func ClosedPortError(closed app.ClosedPort, b app.Baseline, primary int, listeners []app.Listener) error {
	isLeftBehind := func(r app.RoutedPort) bool {
		return cmp.Or(r.To, primary) == closed.Port && len(app.FindClosedPorts([]int{r.From}, listeners)) == 0
	}

	// A port that the old version has opened too may just come later.
	if slices.ContainsFunc(b.Routes, isLeftBehind) && !slices.Contains(b.Ports, closed.Port) {
		return app.WithCause(errors.New(closed.String()), errWrongPort)
	}
	return errors.New(closed.String())
}

// keptPorts returns the open ports of a baseline that a new version still declares.
func keptPorts(b app.Baseline, a *app.App, declared []app.PortMapping, listeners []app.Listener) []int {
	// A port that only the image names, and to which nothing is routed, may have been changed in the program's own configuration.
	mayMove := len(a.Ports) == 0 && a.NoRoutes && len(a.PortRoutes) == 0 && slices.ContainsFunc(listeners, app.Listener.IsPublic)
	open := app.OpenPorts(declared, listeners)

	return slices.DeleteFunc(slices.Clone(b.Ports), func(port int) bool {
		isDeclared := slices.ContainsFunc(declared, func(p app.PortMapping) bool { return p.Container == port })
		return !isDeclared || (mayMove && !slices.Contains(open, port))
	})
}

// Trial returns the policy for a new version that has to meet a baseline. The only final verdict is healthy. After the start
// timeout, the verdict is app.CauseReadyTimeout, which fails the rollout. A container that is visibly at work gets more time.
func Trial(a *app.App) Policy {
	t := &trial{hasData: a.WritesData(), hasOwnCheck: !a.HasImpliedChecks()}
	t.longest = app.DefaultStartupInterval
	t.limit = StartTimeout(a)
	if t.limit == app.DefaultStartTimeout {
		t.work = &workWatch{noticed: true}
	}

	// The readiness check of an app only begins after the trial, which therefore has to allow for it.
	if !a.Compose && a.ReadinessCheck() != nil {
		t.limit = max(t.limit, minReadyTimeout)
	}
	return t
}

type trial struct {
	startup
	hasData     bool
	hasOwnCheck bool
}

func (t *trial) record(err error, _, age time.Duration) Verdict {
	isLate := age > t.limit
	atWork := t.work.atWork(age) && (t.hasData || age < maxBusyTrial) && !errors.Is(err, errWrongPort)

	switch {
	case err == nil:
		return Verdict{Status: app.HealthHealthy, final: true}
	case isLate && !atWork:
		advice := "if it needs more time, add a health check; if that's intended, set no_implied_checks"
		if t.hasOwnCheck {
			advice = "if that's intended, remove the route or set no_implied_checks"
		}
		reason := fmt.Sprintf("%v, so it can't take over from the previous version; %s (see docs/guides/checks.md)", err, advice)
		return Verdict{Status: app.HealthUnhealthy, Reason: reason, Cause: app.CauseReadyTimeout}
	case isLate && t.hasData:
		return Verdict{Status: app.HealthStarting, Reason: t.work.explain(err), Cause: app.CauseAtWork}
	case age >= app.UpdateSettleTime:
		return Verdict{Status: app.HealthStarting, Reason: "not ready yet: " + err.Error(), Cause: app.CauseStarting}
	}

	return Verdict{}
}
