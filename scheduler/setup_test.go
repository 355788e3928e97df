package scheduler_test

import "lattice/scheduler/schedulertest"

type fakeMembers = schedulertest.Members

// Short names for what nearly every test needs.
var (
	webApp         = schedulertest.WebApp
	aliveCell      = schedulertest.AliveCell
	newFakeMembers = schedulertest.NewMembers
	start          = schedulertest.Start
	startWith      = schedulertest.StartWith
	until          = schedulertest.Until
	placedOn       = schedulertest.PlacedOn
	reportRunning  = schedulertest.ReportRunning
	asAdmin        = schedulertest.AsAdmin
)
