package agent

import (
	"testing"

	"lattice/app"
	"lattice/app/wire"
)

func TestChooseSleepModes(t *testing.T) {
	for _, tt := range []struct {
		order      app.SleepOrder
		swap, stop bool
	}{
		{order: app.SleepOrder{}},
		{order: app.SleepOrder{FreeMemory: true}, stop: true},
		{order: app.SleepOrder{FreeMemory: true}, swap: true},
		{order: app.SleepOrder{FreeMemory: true, Elsewhere: app.ElsewhereIdle}, swap: true, stop: true},
	} {
		assignments := []wire.Assignment{{Sleep: &tt.order}, {}}
		chooseSleepModes(assignments, func() bool { return tt.swap })
		if got := assignments[0].Sleep; got.Stop != tt.stop || tt.order.Stop {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
