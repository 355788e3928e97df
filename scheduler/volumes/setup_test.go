package volumes_test

import "lattice/scheduler/schedulertest"

type fakeMembers = schedulertest.Members

// Short names for what nearly every test needs.
var (
	webApp         = schedulertest.WebApp
	aliveCell      = schedulertest.AliveCell
	newFakeMembers = schedulertest.NewMembers
	start          = schedulertest.Start
	until          = schedulertest.Until
	placedOn       = schedulertest.PlacedOn
	asAdmin        = schedulertest.AsAdmin
)

func errOf[T any](_ T, err error) error { return err }
