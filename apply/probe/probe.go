// Package probe finds out whether a new version answers with errors where the old one didn't. It makes its own requests, straight to
// an instance. What visitors get never counts, and neither do errors that their load may have caused.
package probe

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/database"
	"lattice/internal/backoff"
)

const (
	maxPages        = 20
	busyRequests    = 4 // open at once, which can use up a pool of connections. A broken version fails too fast to have that many.
	maxHeaderBytes  = 64 << 10
	baselineTimeout = 2 * time.Second  // a slower page isn't checked
	answerTimeout   = 35 * time.Second // an error often comes after a timeout of 30 seconds
	interval        = 500 * time.Millisecond

	errorPatience   = 10 * time.Second
	gatewayPatience = 2 * time.Minute // a proxy answers 502 while the app behind it starts
)

// A Page is the start of one of an app's routes.
type Page struct {
	App  string `json:"app"`
	Host string `json:"host"` // as in app.Route
	Path string `json:"path"` // begins with a slash
}

func (p Page) String() string { return fmt.Sprintf("GET %s on %s", p.Path, p.Host) }

// Answer returns a clause that says with which status p has answered.
func (p Page) Answer(code int) string {
	return fmt.Sprintf("%s answers %s with the status %d", p.App, p, code)
}

// A Prober makes the requests. Both fields are required, and are called concurrently.
type Prober struct {
	Status func(ctx context.Context, name string) (app.Status, error) // with the app's URLs
	Open   func(context.Context, app.Instance, sessions.Request) (sessions.Conn, error)
}

// Pages returns the first 20 pages of apps.
func (p Prober) Pages(ctx context.Context, apps []string) (pages []Page) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(apps))) {
		if s, err := p.Status(ctx, name); err == nil {
			pages = append(pages, pagesOf(s)...)
		}
	}
	return pages[:min(len(pages), maxPages)]
}

// Working returns the Pages that answer without an error now. It wakes no app.
func (p Prober) Working(ctx context.Context, apps []string) (pages []Page) {
	for _, result := range p.Glance(ctx, p.Pages(ctx, apps)) {
		if result.Verdict == Works {
			pages = append(pages, result.Page)
		}
	}
	return pages
}

// Glance asks each page once, and waits at most 2 seconds. The verdict is Works or Unknown.
func (p Prober) Glance(ctx context.Context, pages []Page) []Result {
	results := make([]Result, len(pages))
	var asking sync.WaitGroup
	for i, page := range pages {
		asking.Go(func() {
			results[i] = Result{Page: page, Code: p.requestStatus(ctx, page, 0, baselineTimeout)}
			if code := results[i].Code; code != 0 && code < http.StatusInternalServerError {
				results[i].Verdict = Works
			}
		})
	}
	asking.Wait()
	return results
}

// pagesOf returns the pages of an app that may speak HTTP.
func pagesOf(s app.Status) (pages []Page) {
	isDatabase := s.App.IsDatabase() || database.ForImage(database.Image{Name: s.App.Image}) != nil
	if isDatabase || s.App.NoImpliedChecks || s.App.Origin.OneOff {
		return nil
	}

	seen := map[app.Route]bool{} // other hosts for the same port and path get the same answer
	for _, r := range routesOf(s) {
		if target := (app.Route{Port: portOf(s, r), Path: pathOf(r)}); !seen[target] {
			seen[target] = true
			pages = append(pages, Page{App: s.App.Name, Host: r.Host, Path: target.Path})
		}
	}
	return pages
}

// routesOf leaves out the default routes of other ports than the primary one, which may speak any protocol.
func routesOf(s app.Status) []app.Route {
	if s.App.HasDefaultRoutes() {
		all := s.DefaultRoutes()
		return all[:min(len(all), 1)]
	}
	return s.App.Routes
}

// portOf returns the container's port for a route, or 0 if that isn't known yet.
func portOf(s app.Status, r app.Route) int {
	if known := s.KnownPorts(); r.Port == 0 && len(known) > 0 {
		return known[0]
	}
	return r.Port
}

func pathOf(r app.Route) string { return "/" + strings.TrimPrefix(r.Path, "/") }

// A Verdict is what has become of a page.
type Verdict int

// Verdicts.
const (
	Unknown    Verdict = iota // it gives no answer, or something that it needs is down
	Works                     // it has answered without an error
	Overloaded                // its errors may be due to its visitors
	Broken                    // all answers were errors, for longer than a start takes
)

// A Result is the verdict on a page.
type Result struct {
	Page
	Verdict Verdict
	Code    int // of the last answer; 0 if there was none
}

// Err returns the error of a page that is Broken, and otherwise nil.
func (r Result) Err() error {
	if r.Verdict != Broken {
		return nil
	}
	return fmt.Errorf("%s, which its former version didn't", r.Answer(r.Code))
}

// Rules say how patient Verify is. The zero value asks a page once unless it answers with an error.
type Rules struct {
	Silence   time.Duration         // how long to wait for a first answer
	IsExcused func(app string) bool // whether an error may be due to something else; may be nil

	// OpenRequests returns how many requests of visitors an app is working on. It's nil if there are no visitors.
	OpenRequests func(app string) int
}

// An attempt is a request for a page.
type attempt struct {
	code      int           // 0: no answer
	elapsed   time.Duration // since the first attempt
	failedFor time.Duration // since the first error
	hasFailed bool          // this attempt or an earlier one has got an error
	isExcused bool
	wasBusy   bool // at one of the errors
}

// judge returns the verdict after an attempt, unless it takes another one.
func (r Rules) judge(a attempt) (v Verdict, isFinal bool) {
	isUnavailable := a.code == http.StatusServiceUnavailable || a.code == http.StatusGatewayTimeout
	switch {
	case a.code == 0 && a.hasFailed:
		return Unknown, a.failedFor >= gatewayPatience
	case a.code == 0:
		return Unknown, a.elapsed >= r.Silence
	case a.code < http.StatusInternalServerError:
		return Works, true
	case a.isExcused:
		return Unknown, true
	case a.wasBusy, isUnavailable && r.OpenRequests != nil:
		return Overloaded, a.failedFor >= errorPatience
	case isUnavailable, a.code == http.StatusBadGateway:
		return Broken, a.failedFor >= gatewayPatience
	}
	return Broken, a.failedFor >= errorPatience
}

// Verify asks each page until there is a verdict. If ctx ends first, that is Unknown.
func (p Prober) Verify(ctx context.Context, pages []Page, rules Rules) []Result {
	results := make([]Result, len(pages))
	var asking sync.WaitGroup
	for i, page := range pages {
		asking.Go(func() { results[i] = p.verify(ctx, page, rules) })
	}
	asking.Wait()
	return results
}

func (p Prober) verify(ctx context.Context, page Page, rules Rules) Result {
	began := time.Now()
	var firstError time.Time
	wasBusy := false
	for n := 0; ; n++ {
		a := attempt{code: p.requestStatus(ctx, page, n, answerTimeout), elapsed: time.Since(began)}
		if a.code >= http.StatusInternalServerError {
			a.isExcused = rules.IsExcused != nil && rules.IsExcused(page.App)
			wasBusy = wasBusy || (rules.OpenRequests != nil && rules.OpenRequests(page.App) >= busyRequests)
			a.wasBusy = wasBusy
			if firstError.IsZero() {
				firstError = time.Now()
			}
		}
		if a.hasFailed = !firstError.IsZero(); a.hasFailed {
			a.failedFor = time.Since(firstError)
		}

		if verdict, isFinal := rules.judge(a); isFinal {
			return Result{Page: page, Verdict: verdict, Code: a.code}
		}
		if !backoff.Sleep(ctx, interval) {
			return Result{Page: page, Code: a.code}
		}
	}
}

// RequestPage returns the status with which a page answers now, or 0.
func (p Prober) RequestPage(ctx context.Context, page Page) int {
	return p.requestStatus(ctx, page, 0, answerTimeout)
}

// requestStatus is RequestPage for the nth attempt. The instances take turns.
func (p Prober) requestStatus(ctx context.Context, page Page, n int, timeout time.Duration) int {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	s, err := p.Status(ctx, page.App)
	if err != nil {
		return 0
	}
	awake := slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool {
		return !in.IsCurrent(s.App) || !in.Accepting() || in.Asleep() || in.Paused
	})
	port, request := requestFor(s, page)
	if len(awake) == 0 || port == 0 {
		return 0
	}

	conn, err := p.Open(ctx, awake[n%len(awake)], sessions.Request{Kind: sessions.KindDial, Host: "localhost", Port: port})
	if err != nil {
		return 0
	}
	defer conn.Abort()
	defer context.AfterFunc(ctx, conn.Abort)()

	if _, err := sessions.WaitOpened(conn); err != nil || conn.Send(sessions.ChanStdin, request) != nil {
		return 0
	}
	return statusIn(sessions.ReadStream(conn, sessions.ChanStdout))
}

// requestFor returns a request like those that the router sends for a page, and its port. That is 0 if the app has no such route.
func requestFor(s app.Status, page Page) (port int, request []byte) {
	routes := routesOf(s)
	i := slices.IndexFunc(routes, func(r app.Route) bool { return r.Host == page.Host && pathOf(r) == page.Path })
	if i < 0 { // the release may have renamed it
		i = slices.IndexFunc(routes, func(r app.Route) bool { return pathOf(r) == page.Path })
	}
	if i < 0 {
		return 0, nil
	}

	host := routes[i].Host
	for _, text := range s.URLs { // they have the cluster's domain
		if u, err := url.Parse(text); err == nil && !strings.Contains(host, ".") && strings.HasPrefix(u.Hostname(), host+".") {
			host = u.Hostname()
		}
	}

	r := http.Request{URL: &url.URL{Path: page.Path}, Host: strings.Replace(host, "*", "www", 1), Close: true}
	r.Header = http.Header{"User-Agent": {"lattice-probe"}, "Accept": {"*/*"}, "X-Forwarded-Proto": {"https"}}
	var written bytes.Buffer
	if r.Write(&written) != nil {
		return 0, nil
	}
	return portOf(s, routes[i]), written.Bytes()
}

// statusIn returns the status of the final HTTP response in a stream, or 0.
func statusIn(stream io.Reader) int {
	buffered := bufio.NewReader(io.LimitReader(stream, maxHeaderBytes))
	for {
		response, err := http.ReadResponse(buffered, nil) // closing its body would read that to its end
		if err != nil {
			return 0
		}
		if response.StatusCode >= http.StatusOK {
			return response.StatusCode
		}
	}
}
