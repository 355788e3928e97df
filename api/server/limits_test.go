package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// slowLogs calls work for each search.
type slowLogs struct {
	Logs
	work func()
}

func (l slowLogs) Search(context.Context, app.LogQuery, int, func([]app.LogLine) error) error {
	l.work()
	return nil
}

func TestExpensiveRequestsWaitForTheirUser(t *testing.T) {
	for name, tt := range map[string]struct {
		limit   int32
		request func(s *server, c *gin.Context, work func())
	}{
		"log searches": {maxLogSearches, func(s *server, c *gin.Context, _ func()) {
			s.searchInTurn(c.Request.Context(), callerOf(c), app.LogQuery{}, 1, nil)
		}},
		"dry runs": {1, func(s *server, c *gin.Context, work func()) {
			inTurn(c, &s.limits.dryRuns, func(context.Context) (r app.DryRun, _ error) { work(); return r, nil })
		}},
		"copies of volumes": {maxCopies, func(s *server, c *gin.Context, work func()) {
			run := copyJob(s, func(context.Context, func(app.VolumeProgress)) (p app.VolumeProgress, _ error) { work(); return p, nil })
			run(app.WithPrincipal(c.Request.Context(), callerOf(c)), nil)
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var begun atomic.Int32
			finish := make(chan struct{})
			work := func() { begun.Add(1); <-finish }
			s := &server{limits: newUserLimits(), cfg: Config{Logs: slowLogs{work: work}, Done: t.Context(), Heartbeat: time.Hour}}

			send := func(who app.Principal, want int32) {
				for range 20 {
					c, _ := gin.CreateTestContext(httptest.NewRecorder())
					c.Request = httptest.NewRequest(http.MethodGet, "/", nil)
					c.Set(callerKey, who)
					go tt.request(s, c, work)
				}
				synctest.Wait()
				if begun.Load() != want {
					t.Errorf("%s: after the requests of %s, %d have begun, want %d", name, who.Name, begun.Load(), want)
				}
			}

			send(app.Principal{Name: "ann", Role: app.RoleEditor}, tt.limit)
			send(app.Principal{Name: "bob", Role: app.RoleEditor}, 2*tt.limit)
			send(app.Principal{Name: "admin", Role: app.RoleAdmin}, 2*tt.limit+20)
			close(finish)
			synctest.Wait()
			if begun.Load() != 60 {
				t.Errorf("%s: %d of 60 had their turn", name, begun.Load())
			}
		})
	}
}

func TestRightPasswordsAreLimitedForEachAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoginLimiter()
		password := api.LoginRequest{Name: "ann", Password: "right"}
		login := func(addr string, r api.LoginRequest, want error) {
			t.Helper()
			if _, err := l.try(t.Context(), addr, r, func() (app.Principal, error) { return app.Principal{}, nil }); !errors.Is(err, want) {
				t.Fatalf("from %s: got %v, want %v", addr, err, want)
			}
		}

		for range 100 {
			login("192.0.2.1:1", password, nil)
		}
		for range 60 { // none of them counts as a failed login
			login("192.0.2.1:1", password, api.ErrTooManyRequests)
		}

		login("192.0.2.1:1", api.LoginRequest{Token: "right"}, nil)
		login("192.0.2.2:1", password, nil)
		time.Sleep(time.Second)
		login("192.0.2.1:1", password, nil)
	})
}

func TestGuessingLocksNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoginLimiter()
		checked := 0
		login := func(addr string, result error) error {
			_, err := l.try(t.Context(), addr, api.LoginRequest{Name: "ann", Password: "x"}, func() (app.Principal, error) {
				checked++
				return app.Principal{}, result
			})
			return err
		}

		for i := range 1000 { // one site has many networks
			_ = login(fmt.Sprintf("[2001:db8:1:%x::1]:1", i), app.ErrUnauthorized)
		}
		if checked != 53 {
			t.Errorf("%d guesses were checked, want the 50 of the name and the 3 of the site", checked)
		}

		for i, result := range []error{app.ErrUnauthorized, app.ErrUnauthorized, nil, nil, nil} {
			if err := login("192.0.2.1:1", result); err != result {
				t.Errorf("ann's attempt %d: got %v", i+1, err)
			}
		}
	})
}
