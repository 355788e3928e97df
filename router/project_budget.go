package router

import (
	"sync/atomic"
	"weak"

	"lattice/app"
)

// A projectBudget holds the limits that a project's routes share, so that no number of routes can take the router's CPU
// and memory from other projects.
type projectBudget struct {
	passwordTurn     turnstile    // one password check at a time
	waitingForChecks atomic.Int64 // requests
	clients          clientBuckets
	held             heldRequests
}

// budgetOf returns the budget of a route's project. A budget lives as long as a route refers to it. r.mu must be held.
func (r *Router) budgetOf(route *Route) *projectBudget {
	project := app.LimitGroup(app.ProjectOf(route.Apps[0]), route.forkOf)
	b := r.budgets[project].Value()
	if b == nil {
		b = &projectBudget{passwordTurn: make(turnstile, 1)}
		r.budgets[project] = weak.Make(b)
	}
	return b
}
