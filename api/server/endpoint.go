package server

import (
	"context"
	"net/http"
	"reflect"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/changes"
)

// A route pairs an endpoint with a handler. The constructors are named after the JSON bodies that the endpoint has.
type route struct {
	api.Target
	handle func(*server, *gin.Context)
}

// serve answers a request whose caller has the role for r.
func (s *server) serve(c *gin.Context, r, dryRun route) {
	if err := s.admit(c, r.Operation); err != nil {
		s.respondError(c, err)
		return
	}

	switch {
	case isDryRun(c):
		dryRun.handle(s, c)
	case r.Method == http.MethodGet || r.Audit == api.Unaudited:
		r.handle(s, c)
	default:
		s.serveAudited(c, r)
	}
}

// admit checks the query, the headers and the path of a request, and leaves only declared parameters in its query.
func (s *server) admit(c *gin.Context, op *api.Operation) error {
	query, err := op.ParseQuery(c.Request.URL.RawQuery)
	if err != nil {
		return err
	}
	c.Request.URL.RawQuery = query.Encode()

	if _, declared := op.Param(api.InHeader, api.PullCredentialsHeader); declared {
		ctx, err := withPullCredentials(c)
		if err != nil {
			return err
		}
		c.Request = c.Request.WithContext(ctx)
	}
	if key := c.GetHeader(api.ReleaseHeader); key != "" {
		c.Request = c.Request.WithContext(app.WithReleaseKey(c.Request.Context(), key))
	}
	return s.checkScope(c, op)
}

// boolQuery returns a boolean query parameter, which admit has parsed.
func boolQuery(c *gin.Context, name string) bool { return c.Request.URL.Query().Get(name) == "true" }

func isDryRun(c *gin.Context) bool { return boolQuery(c, "dry_run") }

// withInput returns a route that reads the request's body, checks access to the objects named there, and calls respond.
func withInput[In, Out any](e api.Endpoint[In, Out], respond func(*server, *gin.Context, In)) route {
	if (e.Scope == api.ByBody && e.Subjects == nil) || (e.Scope == api.ByFilter && e.Filter == nil) {
		panic(e.Route() + " lacks the function that its scope needs")
	}

	return route{e.Target, func(s *server, c *gin.Context) {
		var in In
		if err := readAllowedInput(s, c, e, &in); err != nil {
			auditOf(c).refused = true
			s.respondError(c, err)
			return
		}
		respond(s, c, in)
	}}
}

// readAllowedInput reads the request's input, and checks the caller's rights to what the input names.
func readAllowedInput[In, Out any](s *server, c *gin.Context, e api.Endpoint[In, Out], in *In) error {
	if err := readInput(c, e.Operation, in); err != nil {
		return err
	}
	if err := context.Cause(callerContext(c)); err != nil { // a caller can hold the body back until they have lost their rights
		return err
	}
	if e.Subjects == nil {
		return nil
	}
	return s.checkSubjects(c, e.Subjects(*in))
}

func inOut[In, Out any](e api.Endpoint[In, Out], handle func(*gin.Context, In) (Out, error)) route {
	return withInput(e, func(s *server, c *gin.Context, in In) {
		status := e.Status
		if e.DryRun {
			status = http.StatusOK
		}
		out, err := handle(c, in)
		s.respond(c, status, visible(c, e, out), err)
	})
}

func outOnly[Out any](e api.Endpoint[api.None, Out], handle func(*gin.Context) (Out, error)) route {
	return inOut(e, func(c *gin.Context, _ api.None) (Out, error) { return handle(c) })
}

func inOnly[In any](e api.Endpoint[In, api.None], handle func(*gin.Context, In) error) route {
	return inOut(e, func(c *gin.Context, in In) (api.None, error) { return nil, handle(c, in) })
}

func noBodies(e api.Endpoint[api.None, api.None], handle func(*gin.Context) error) route {
	return inOnly(e, func(c *gin.Context, _ api.None) error { return handle(c) })
}

// raw is for a handler that reads the request and responds by itself, as streams, downloads and WebSockets need.
func raw[In, Out any](e api.Endpoint[In, Out], handle gin.HandlerFunc) route {
	if e.Subjects != nil || e.Filter != nil || e.Scope == api.ByBody || e.Scope == api.ByFilter {
		panic("a raw handler would skip the checks of " + e.Route())
	}
	return route{e.Target, func(_ *server, c *gin.Context) { handle(c) }}
}

// viewInterval is the least average time between updates of a watched value:
// short enough for users, and long enough for a brain that receives reports
// from many cells.
const viewInterval = 50 * time.Millisecond

// singleViewInterval is viewInterval for one named object. Commands such as 'compose down' wait for one app after another, so the
// delays add up.
const singleViewInterval = 10 * time.Millisecond

// watchable is like outOnly, but with watch=true the result is sent again after each change of the given kinds. If the
// path has a :name, only changes to that name count.
func watchable[Out any](e api.Endpoint[api.None, Out], handle func(*gin.Context) (Out, error), kinds ...changes.Kind) route {
	return withInput(e, func(s *server, c *gin.Context, _ api.None) {
		get := func() (any, error) {
			out, err := handle(c)
			return emptyIfNil(visible(c, e, out)), err
		}
		s.respondOrWatch(c, e.Status, get, kinds)
	})
}

// respondOrWatch sends the result of get once, or with watch=true after each change. Inside watchable, the compiler would
// inline get, and every watcher's stack would keep room for several copies of the result.
func (s *server) respondOrWatch(c *gin.Context, status int, get func() (any, error), kinds []changes.Kind) {
	if !boolQuery(c, "watch") {
		out, err := get()
		s.respond(c, status, out, err)
		return
	}

	var keys []changes.Key
	for _, kind := range kinds {
		keys = append(keys, changes.Key{Kind: kind, Name: c.Param("name")})
	}

	interval := viewInterval
	if c.Param("name") != "" {
		interval = singleViewInterval
	}

	feed := s.cfg.Apps.Subscribe(keys...)
	s.watch(c, s.stream, watchSource{changed: feed.Changed, get: get, interval: interval, release: feed.Close})
}

// respond sends v, or err if it isn't nil.
func (s *server) respond(c *gin.Context, status int, v any, err error) {
	switch {
	case err != nil:
		s.respondError(c, err)
	case status == http.StatusNoContent:
		c.Status(status)
	default:
		s.writeJSON(c, status, emptyIfNil(v))
	}
}

// emptyIfNil is nonNil for a value that may be a slice.
func emptyIfNil(v any) any {
	if value := reflect.ValueOf(v); value.Kind() == reflect.Slice && value.IsNil() {
		return []struct{}{}
	}
	return v
}
