package simulate_test

import (
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
	"lattice/scheduler/simulate"
)

func TestAppsWithoutALimitCountWithWhatTheyUse(t *testing.T) {
	var cells []app.Cell
	var apps []app.Status
	for _, id := range []string{"a", "b"} {
		cells = append(cells, app.Cell{ID: id, State: app.CellAlive, Capacity: app.Resources{MemoryMB: 400, Containers: 10}})
		apps = append(apps, app.Status{App: app.App{Name: "on-" + id, Scale: app.Scale{Instances: 1}},
			Instances: []app.Instance{{ID: id, Cell: id, MemoryBytes: 256 << 20}}})
	}

	stages, err := simulate.FromCluster(cells, apps, nil, placement.Options{}).Run("", []simulate.Event{{LoseCell: "a"}})
	if err != nil || stages[0].Cells[0].Used.MemoryMB != 256 || !stages[0].Fits() || stages[1].Fits() {
		t.Errorf("got %+v, %v", stages, err)
	}
}
