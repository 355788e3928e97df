package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"mime"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Events is the event journal. All methods can be called concurrently.
type Events interface {
	Emit(app.Event)

	// Tail returns the events selected by q, oldest first.
	Tail(q app.EventQuery) []app.Event

	// Follow calls fn with the result of Tail and then with new events, until ctx is done or fn returns an error, which
	// is passed on. If fn is too slow, events are dropped and an event of kind app.EventsLost says so.
	Follow(ctx context.Context, q app.EventQuery, fn func([]app.Event) error) error
}

// smallBacklog is how many past events a follower can be sent without a readTurn.
const smallBacklog = 500

// showEvents streams events as lines of JSON, or as server-sent events for browsers, which automatically resume after
// the last event received.
func (s *server) showEvents(c *gin.Context) {
	q, follow, err := eventQuery(c)
	if who := callerOf(c); !who.HasAllProjects() {
		q.Projects = slices.DeleteFunc(slices.Clone(who.ProjectsAndForks()), func(name string) bool {
			return q.Projects != nil && !slices.ContainsFunc(q.Projects, func(p string) bool { ok, _ := path.Match(p, name); return ok })
		})
	}
	if err != nil {
		s.respondError(c, err)
		return
	}

	past := s.cfg.Events.Tail
	live := s.cfg.Events.Follow
	run := func(ctx context.Context, out *stream) error {
		turn := readTurnOf(c)
		if err := turn.take(ctx); err != nil {
			return err
		}
		if !follow {
			return send(out, past(q)...)
		}

		backlog := 0
		if turn != nil {
			backlog = len(past(q))
		}

		sent := func(n int) {
			backlog -= n
			if backlog <= smallBacklog {
				turn.end()
			}
		}

		sent(0)
		return live(ctx, q, func(es []app.Event) error {
			defer sent(len(es))
			return send(out, es...)
		})
	}

	if !wantsSSE(c.GetHeader("Accept")) {
		s.stream(c, run)
		return
	}
	s.streamAs(c, "text/event-stream", writeSSE, run)
}

func eventQuery(c *gin.Context) (q app.EventQuery, follow bool, err error) {
	q = app.EventQuery{App: c.Query("app"), Task: c.Query("task"), Cell: c.Query("cell"), Kind: c.Query("kind"), Limit: defaultLines}
	if p := c.Query("project"); p != "" {
		q.Projects = []string{p}
	}
	follow = boolQuery(c, "follow")
	if text := c.DefaultQuery("since", c.GetHeader("Last-Event-ID")); text != "" {
		if q.Since, err = strconv.ParseUint(text, 10, 64); err != nil {
			return q, false, app.Invalid("invalid query parameter since=%.40q: use the seq of an event", text)
		}
		q.Limit = -1
	}
	if text, ok := c.GetQuery("lines"); ok {
		if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < -1 {
			return q, false, app.Invalid("invalid query parameter lines=%.40q: use a whole number, or -1 for all events", text)
		}
	}
	return q, follow, q.Validate()
}

// wantsSSE reports whether an Accept header asks for server-sent events.
func wantsSSE(accept string) bool {
	for kind := range strings.SplitSeq(accept, ",") {
		if t, _, err := mime.ParseMediaType(kind); err == nil && t == "text/event-stream" {
			return true
		}
	}
	return false
}

// writeSSE writes a server-sent event. A value that isn't an app.Event is
// the error that ends the stream.
func writeSSE(w *bytes.Buffer, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if e, ok := v.(app.Event); ok {
		fmt.Fprintf(w, "id: %d\ndata: %s\n\n", e.Seq, data)
		return nil
	}

	fmt.Fprintf(w, "event: end\ndata: %s\n\n", data)
	return nil
}
