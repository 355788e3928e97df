package router

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/bcrypt"

	"lattice/app"
)

// routesOfApps returns a router with the apps, and the route of each.
func routesOfApps(options *app.RouteOptions, names ...string) (*Router, []*Route) {
	var all []app.Status
	for i, name := range names {
		routing := app.Routing{Routes: []app.Route{{Host: string(rune('a' + i)), Options: options}}}
		all = append(all, app.Status{App: app.App{Name: name, Routing: routing}})
	}
	r := New(Options{})
	table := BuildTable(all, "lab", nil)
	r.Swap(table)
	return r, table.Routes()
}

func TestPasswordChecksOfOneProjectDelayNoOther(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}

	hashWithCost := func(cost string) string { return "$2y$" + cost + "$" + strings.Repeat("a", 53) }
	users := []string{"old:" + hashWithCost("14"), "anna:" + string(hash), "endless:" + hashWithCost("31")}
	synctest.Test(t, func(t *testing.T) {
		r, routes := routesOfApps(&app.RouteOptions{BasicAuth: users}, "a.shop", "b.shop", "a.bank")
		login := func(route *Route, name string) (valid, checked bool) {
			return route.Policy.basicAuth.authenticate(name, "secret", route.budget, r.hashing)
		}
		r.hashing.costly.enter(nil) // as if a long check were running

		results := make(chan bool, 2*maxWaitingChecks)
		for range cap(results) {
			go func() {
				_, checked := login(routes[0], "old")
				results <- checked
			}()
		}
		synctest.Wait()
		if len(results) != maxWaitingChecks || len(routes[1].budget.passwordTurn) != 1 {
			t.Errorf("%d of %d were refused at once, and %d checks of shop have begun",
				len(results), cap(results), len(routes[1].budget.passwordTurn))
		}

		began := time.Now()
		if valid, _ := login(routes[2], "anna"); !valid || time.Since(began) > 0 {
			t.Errorf("in bank, a login gave %v after %v", valid, time.Since(began))
		}
		if valid, checked := login(routes[2], "endless"); valid || !checked {
			t.Errorf("a hash that would take days: valid %v, checked %v", valid, checked)
		}

		for range cap(results) {
			if <-results {
				t.Error("a password was checked without a slot")
			}
		}

		if valid, _ := login(routes[1], "anna"); !valid {
			t.Error("shop can't log in after the others have given up")
		}
	})
}

func TestHeldRequestsOfOneProjectLeaveRoom(t *testing.T) {
	r, routes := routesOfApps(nil, "a.shop", "b.shop", "a.bank")
	hold := func(route *Route) bool { return (&Request{Router: r, route: route}).Hold(1) }
	for range maxHeld {
		hold(routes[0])
	}
	if shop, bank := hold(routes[1]), hold(routes[2]); shop || !bank || r.HeldRequests() != maxHeld+1 {
		t.Errorf("one more of shop: %v, of bank: %v; %d wait", shop, bank, r.HeldRequests())
	}
}
