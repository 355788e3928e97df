package server

import (
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"strconv"
	"sync"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/logcodec"
)

// Logs stores the log lines of every app. All methods can be called
// concurrently.
type Logs interface {
	// AppendFrom stores the lines from a cell, skipping duplicates. The slice may be modified, but is not retained.
	AppendFrom(cell string, lines []app.LogLine) error

	// CursorsOf returns the last Seq stored for each known GUID of a cell.
	CursorsOf(cell string, guids []string) map[string]uint64

	Has(app string) bool // reports whether the app has any stored lines
	Last() uint64        // the position after all lines

	// Search calls fn with the latest n matching lines up to q.Position,
	// oldest first, or with all if n is negative.
	Search(ctx context.Context, q app.LogQuery, n int, fn func([]app.LogLine) error) error

	// Follow calls fn with the matching lines after q.Position until ctx is
	// done or fn returns an error.
	Follow(ctx context.Context, q app.LogQuery, fn func([]app.LogLine) error) error
}

// showLogs streams log lines of an app or task.
func (s *server) showLogs(c *gin.Context) {
	name := c.Param("name")
	s.streamLogs(c, []string{name}, func(a string) bool { return a == name })
}

// searchLogs streams log lines of several apps or tasks, or of whole projects.
func (s *server) searchLogs(c *gin.Context) {
	who := callerOf(c)
	names := c.QueryArray("app")
	pattern := c.DefaultQuery("project", "*")
	if _, err := path.Match(pattern, ""); err != nil {
		s.respondError(c, app.Invalid("invalid project %.80q: use a name, or a pattern like shop-*", pattern))
		return
	}

	isWanted := func(string) bool { return true }
	if c.Query("builds") != "" {
		ordinary := s.ordinaryLogs(names)
		wantsBuilds := boolQuery(c, "builds")
		isWanted = func(name string) bool {
			return app.IsBuildLog(name, func(name string) bool { return ordinary[name] }) == wantsBuilds
		}
	}

	s.streamLogs(c, names, func(name string) bool {
		in, _ := path.Match(pattern, app.ProjectOf(name))
		return in && isWanted(name) && name != app.DebugLogApp && who.Sees(name) && (len(names) == 0 || slices.Contains(names, name))
	})
}

// showDebugLogs streams the log of lattice itself, of all nodes.
func (s *server) showDebugLogs(c *gin.Context) {
	s.streamLogs(c, nil, func(name string) bool { return name == app.DebugLogApp })
}

// streamLogs streams the lines of apps. Explicitly named apps must exist.
func (s *server) streamLogs(c *gin.Context, named []string, apps func(string) bool) {
	opt, err := logOptions(c)
	if err != nil {
		s.respondError(c, err)
		return
	}
	for _, name := range named {
		if err := s.checkLog(callerOf(c), name); err != nil {
			s.respondError(c, err)
			return
		}
	}

	apps, err = s.readableLogs(callerOf(c), named, apps)
	if err != nil {
		s.respondError(c, err)
		return
	}

	q := app.LogQuery{LogFilter: opt.LogFilter, Apps: apps, Position: s.cfg.Logs.Last(), HidesQueries: !callerOf(c).ReadsSecrets()}
	if opt.Position > 0 {
		q.Position = min(q.Position, opt.Position)
	}

	c.Header(api.LogPositionHeader, strconv.FormatUint(q.Position, 10))
	s.stream(c, func(ctx context.Context, out *stream) error {
		each := func(lines []app.LogLine) error { return send(out, withRequests(lines)...) }
		if err := s.searchInTurn(ctx, callerOf(c), q, opt.Lines, each); err != nil || !opt.Follow {
			return err
		}
		return s.cfg.Logs.Follow(ctx, q, each)
	})
}

// searchInTurn is Logs.Search, as soon as the caller has fewer than maxLogSearches running.
func (s *server) searchInTurn(ctx context.Context, who app.Principal, q app.LogQuery, n int, fn func([]app.LogLine) error) error {
	release, err := waitForSlot(ctx, &s.limits.logSearches, who)
	if err != nil {
		return err
	}
	defer release()
	return s.cfg.Logs.Search(ctx, q, n, fn)
}

// checkLog returns an error unless name is an app or task, or was one of which lines are kept.
func (s *server) checkLog(who app.Principal, name string) error {
	if !who.Sees(name) {
		return who.NotFound(name)
	}

	_, err := s.cfg.Apps.Status(name)
	if err == nil || (name != app.DebugLogApp && s.cfg.Logs.Has(name)) {
		return nil
	}
	if _, noTask := s.cfg.Tasks.Task(name); noTask == nil {
		return nil
	}
	return err
}

func logOptions(c *gin.Context) (opt api.LogOptions, err error) {
	opt.Follow = boolQuery(c, "follow")
	text := c.DefaultQuery("lines", strconv.Itoa(defaultLines))
	if opt.Lines, err = strconv.Atoi(text); err != nil || opt.Lines < -1 {
		return opt, app.Invalid("invalid query parameter lines=%.40q: use a whole number, or -1 for all lines", text)
	}

	text = c.DefaultQuery("position", "0")
	if opt.Position, err = strconv.ParseUint(text, 10, 64); err != nil {
		return opt, app.Invalid("invalid query parameter position=%.40q: use the id of a line", text)
	}

	opt.LogFilter, err = api.ParseLogFilter(c.Request.URL.Query())
	return opt, err
}

var logBatches = sync.Pool{New: func() any { return new([]app.LogLine) }}

func (s *server) appendLogs(c *gin.Context) error {
	lines := logBatches.Get().(*[]app.LogLine)
	defer logBatches.Put(lines)

	*lines = (*lines)[:0]
	err := withBody(c, func(r io.Reader) error {
		return logcodec.ReadLines(r, func(l app.LogLine) error {
			*lines = append(*lines, l)
			return nil
		})
	})
	if err == nil {
		if err = s.cfg.Logs.AppendFrom(c.Param("id"), *lines); err != nil && !errors.Is(err, app.ErrInvalid) {
			err = api.Errorf(app.ErrUnavailable, "the brain can't store logs: %v", err)
		}
	}
	return err
}
