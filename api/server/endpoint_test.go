package server

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

func TestDeclarationsAreComplete(t *testing.T) {
	const maxOwnChecks = 15
	routes := new(server).routes()
	unaudited := []*api.Operation{api.PlanDeploy.Operation, api.BeginRelease.Operation, api.ReportRelease.Operation}
	unaudited = append(unaudited, api.ExecuteRelease.Operation) // each of its changes is a request of its own

	unaudited = append(unaudited, api.DraftNewApp.Operation, api.DraftAppUpdate.Operation, api.ReserveRelease.Operation) // they change nothing
	unaudited = append(unaudited, api.ParseEnvFile.Operation)
	var ownChecks []string
	for _, op := range api.Operations() {
		hasHandler := func(dryRun bool) bool {
			return slices.ContainsFunc(routes, func(r route) bool { return r.Operation == op && r.DryRun == dryRun })
		}
		_, takesDryRun := op.Param(api.InQuery, "dry_run")
		forProjectUsers := op.Role == api.Viewers || op.Role == api.Editors

		for problem, found := range map[string]bool{
			"has no handler in routes":       !hasHandler(false),
			"needs dryRunOf and its handler": takesDryRun != hasHandler(true),
			"needs a role and a scope":       op.Role == "" || op.Scope == 0,
			"needs a description":            op.Summary == "" || op.Returns == "",
			"needs a reason in OwnCheck":     op.Scope == api.ByHandler && op.OwnCheck == "",
			"has no :name for its scope":     op.Scope == api.ByName && !strings.Contains(op.Pattern, ":name"),
			"must not be open to deploys":    op.Deploys && !forProjectUsers,
			"must be audited":                op.Audit == api.Unaudited && op.Role != api.OwnCell && !slices.Contains(unaudited, op),
		} {
			if found {
				t.Errorf("%s %s", op.Route(), problem)
			}
		}

		if op.OwnCheck != "" {
			ownChecks = append(ownChecks, op.ID)
		}
	}
	if len(ownChecks) > maxOwnChecks {
		t.Errorf("more than %d endpoints check the project themselves: give one of %v a scope", maxOwnChecks, ownChecks)
	}
}

// emitted collects events.
type emitted struct {
	Events
	all []string
}

func (e *emitted) Emit(event app.Event) {
	e.all = append(e.all, event.Kind+" by "+event.Actor+": "+event.Message)
}

// newBareServer returns a server without backends, in which most handlers panic. Its tokens are "admin" and "join".
func newBareServer(t *testing.T) (*server, *emitted) {
	events := new(emitted)
	auth := tokens{"admin": app.RoleAdmin, "join": app.RoleJoin}
	return New(Config{Auth: auth, Events: events, Log: slog.New(slog.DiscardHandler), Done: t.Context()}).(*server), events
}

// serveWith sends an admin's request to an endpoint that only has op's role, scope and audit, and returns the status and the events.
func serveWith(t *testing.T, op api.Operation, handle func(*server, *gin.Context)) (int, []string) {
	s, events := newBareServer(t)
	op.Method = http.MethodPost
	op.Pattern = "/api/v1/new"
	s.operations[op.Route()] = &op
	s.engine.POST(op.Pattern, func(c *gin.Context) { s.serve(c, route{api.Target{Operation: &op}, handle}, route{}) })

	status := ask(s, op.Method, op.Pattern, "Bearer admin")
	return status, events.all
}

func TestIncompleteDeclarationsRefuseAdmins(t *testing.T) {
	for _, op := range []api.Operation{{}, {Role: api.Admins}, {Scope: api.NoProject}, {Role: api.Admins, Scope: api.ByHandler}} {
		if status, _ := serveWith(t, op, func(*server, *gin.Context) {}); status != http.StatusForbidden {
			t.Errorf("%+v: got %d", op, status)
		}
	}
}

func TestEveryChangeRefusesUnknownParameters(t *testing.T) {
	s, events := newBareServer(t)
	callers := map[api.Role]string{api.OwnCell: "cell :id", api.JoinTokens: "Bearer join"}
	for _, op := range api.Operations() {
		if op.Method == http.MethodGet {
			continue
		}

		queries := []string{"dryrun=true", "DRY_RUN=true", "dry_run", "dry_run=yes", "dry_run=true;", "dry_run=%", "dry_run=false&dry_run=true"}
		if op.DryRunOut == nil {
			queries = append(queries, "dry_run=true", "dry_run=false")
		}
		for _, query := range queries {
			if status := ask(s, op.Method, op.Pattern+"?"+query, cmp.Or(callers[op.Role], "Bearer admin")); status != 422 {
				t.Errorf("%s?%s: got %d", op.Route(), query, status)
			}
		}
	}

	if len(events.all) > 0 {
		t.Errorf("handlers were reached: %q", events.all)
	}
}

func TestChangesThatFailAreEvents(t *testing.T) {
	ping := api.Endpoint[api.None, int]{Target: api.Ping.Target}
	for reason, handle := range map[string]func(*server, *gin.Context){
		"conflict":              func(s *server, c *gin.Context) { s.respondError(c, api.Errorf(app.ErrConflict, "a secret")) },
		"internal server error": func(*server, *gin.Context) { panic("half way") },
		"the client disconnected": func(s *server, c *gin.Context) {
			ctx, hangUp := context.WithCancel(c.Request.Context())
			c.Request = c.Request.WithContext(ctx)
			hangUp()
			s.respondError(c, ctx.Err())
		},
		"insufficient storage": longRunning(ping, func(*gin.Context, api.None) (work[int], error) {
			return work[int]{run: func(context.Context, func(int)) (int, error) { return 0, app.ErrDiskFull }}, nil
		}).handle,
	} {
		for _, audit := range []api.Audit{api.AuditRequest, api.OwnEvent} {
			_, events := serveWith(t, api.Operation{Role: api.Admins, Scope: api.WholeCluster, Audit: audit}, handle)
			if want := "audit.failed by admin: POST /api/v1/new failed: " + reason; !slices.Contains(events, want) {
				t.Errorf("got %q, want %q", events, want)
			}
		}
	}
}
