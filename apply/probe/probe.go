// Package probe finds out whether the routes and published ports that worked before a new version work again. It makes its own requests,
// straight to an instance. What visitors get never counts.
package probe

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/backoff"
)

const (
	maxPages = 200
	interval = 500 * time.Millisecond

	// busyRequests that are open at once can use up a pool of connections. A broken version fails too fast to have that many.
	busyRequests = 4

	// glanceTimeout is short because a port that doesn't speak HTTP would delay every release by that long.
	glanceTimeout = 2 * time.Second

	// wakeTimeout replaces glanceTimeout for an app that sleeps or is busy. A client of the API waits for 30 seconds.
	wakeTimeout = 15 * time.Second

	// answerTimeout is longer than 30 seconds because an error often comes after that time.
	answerTimeout = 35 * time.Second
)

// A Prober makes the requests. Its functions are called concurrently.
type Prober struct {
	// Status must include the app's URLs.
	Status func(ctx context.Context, name string) (app.Status, error)

	Open func(context.Context, app.Instance, sessions.Request) (sessions.Conn, error)

	// OpenRequests returns how many requests of visitors an app is working on. It's nil if there are no visitors.
	OpenRequests func(app string) int
}

// Pages returns the first 200 pages of apps.
func (p Prober) Pages(ctx context.Context, apps []string) (pages []Page) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(apps))) {
		if s, err := p.Status(ctx, name); err == nil {
			pages = append(pages, pagesOf(s)...)
		}
	}
	return pages[:min(len(pages), maxPages)]
}

// Working returns the Pages that work now, and wakes the apps that have any. Of a route that is slow, gives errors or doesn't speak
// HTTP/1, only the open port is noted.
func (p Prober) Working(ctx context.Context, apps []string) (pages []Page) {
	groups := p.group(ctx, p.Pages(ctx, apps))
	for i, got := range forEach(groups, func(page Page) answer { return p.askBeforeRelease(ctx, page) }) {
		for _, page := range groups[i] {
			page.OnlyPort = page.OnlyPort || (!page.IsDefault && !got.satisfies(page))
			if got.satisfies(page) {
				pages = append(pages, page)
			}
		}
	}
	return pages
}

// askBeforeRelease asks once, or for a while if the app is waking up, or its visitors may be why it fails.
func (p Prober) askBeforeRelease(ctx context.Context, page Page) (got answer) {
	s, err := p.Status(ctx, page.App)
	if err != nil {
		return got
	}
	isAsleep := slices.ContainsFunc(servingInstances(s), func(in app.Instance) bool { return in.Asleep() })
	if !isAsleep && !p.isBusy(page.App) {
		return p.request(ctx, s, page, 0, glanceTimeout)
	}

	ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()

	for n := 0; err == nil; n++ {
		last := p.request(ctx, s, page, n, wakeTimeout)
		got = answer{isOpen: got.isOpen || last.isOpen, code: last.code}
		if got.satisfies(page) || !backoff.Sleep(ctx, interval) {
			break
		}
		s, err = p.Status(ctx, page.App)
	}
	return got
}

// Successors returns the pages of apps that have taken the place of those that worked before a release.
func (p Prober) Successors(ctx context.Context, noted []Page, apps []string) []Page {
	return successors(noted, p.Pages(ctx, apps))
}

// Glance asks each page once, and waits at most 2 seconds. The verdict is Works or Unknown. As for Ask and Verify, pages that lead to the
// same place have one result.
func (p Prober) Glance(ctx context.Context, pages []Page) []Result {
	return p.askOnce(ctx, pages, glanceTimeout)
}

// Ask is Glance with time for a slow answer.
func (p Prober) Ask(ctx context.Context, pages []Page) []Result {
	return p.askOnce(ctx, pages, answerTimeout)
}

func (p Prober) askOnce(ctx context.Context, pages []Page, timeout time.Duration) []Result {
	return forEach(p.group(ctx, pages), func(page Page) Result {
		// An app without a status has no instance to ask.
		s, _ := p.Status(ctx, page.App)
		got := p.request(ctx, s, page, 0, timeout)
		if got.satisfies(page) {
			return Result{Page: page, Verdict: Works, Code: got.code}
		}
		return Result{Page: page, Code: got.code}
	})
}

// Verify asks each page until there is a verdict. That is only Unknown if ctx ends first.
func (p Prober) Verify(ctx context.Context, pages []Page, rules Rules) []Result {
	return forEach(p.group(ctx, pages), func(page Page) Result { return p.verify(ctx, page, rules) })
}

func (p Prober) verify(ctx context.Context, page Page, rules Rules) Result {
	began := time.Now()
	var firstError time.Time
	wasBusy := false

	for n := 0; ; n++ {
		s, err := p.Status(ctx, page.App)
		isWithdrawn := s.App.DesiredInstances() == 0 || !slices.ContainsFunc(pagesOf(s), page.Is)
		if errors.Is(err, app.ErrNotFound) || (err == nil && isWithdrawn) {
			return Result{Page: page, Verdict: Withdrawn}
		}

		got := p.request(ctx, s, page, n, answerTimeout)
		if got.satisfies(page) {
			return Result{Page: page, Verdict: Works, Code: got.code}
		}

		a := attempt{code: got.code, elapsed: time.Since(began), outlook: outlookOf(s, page, time.Now())}
		a.isExcused = rules.IsExcused != nil && rules.IsExcused(page.App)
		if got.code >= http.StatusInternalServerError {
			firstError = cmp.Or(firstError, time.Now())
			wasBusy = wasBusy || p.isBusy(page.App)
			a.failedFor = time.Since(firstError)
			a.wasBusy = wasBusy
		}

		if ctx.Err() == nil && rules.isBroken(a) {
			return Result{Page: page, Verdict: Broken, Code: got.code, Silence: a.reason}
		}
		if !backoff.Sleep(ctx, interval) {
			return Result{Page: page, Code: got.code}
		}
	}
}

func (p Prober) isBusy(name string) bool {
	return p.OpenRequests != nil && p.OpenRequests(name) >= busyRequests
}

// group is byTarget with the ports that the pages have now.
func (p Prober) group(ctx context.Context, pages []Page) [][]Page {
	statuses := map[string]app.Status{}
	ports := map[Page]int{}
	for _, page := range pages {
		if _, isKnown := statuses[page.App]; !isKnown {
			// The pages of an app without a status lead nowhere.
			statuses[page.App], _ = p.Status(ctx, page.App)
		}
		ports[page] = portNow(statuses[page.App], page)
	}
	return byTarget(pages, func(page Page) int { return ports[page] })
}

// forEach calls ask for the first pages of all groups at once, and returns the results in their order.
func forEach[T any](groups [][]Page, ask func(Page) T) []T {
	results := make([]T, len(groups))
	var asking sync.WaitGroup
	for i, group := range groups {
		asking.Go(func() { results[i] = ask(group[0]) })
	}
	asking.Wait()
	return results
}
