package volumes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestPlanUndoRestore(t *testing.T) {
	current := func(id, name, cell string) app.VolumeStatus {
		key := app.VolumeKey{Project: "shop", Name: name}
		return app.VolumeStatus{StoredVolume: app.StoredVolume{ID: id, VolumeKey: key, Cell: cell}, Group: "db"}
	}

	kept := func(id, name, cell string) app.VolumeStatus {
		return app.VolumeStatus{StoredVolume: current(id, name, cell).SetAside(time.Now()), Group: id}
	}
	mounted := kept("mounted", "data", "a")
	away := kept("away", "data", "c")
	mounted.Apps = []string{"inspector.shop"}
	away.CellUnavailable = true
	all := []app.VolumeStatus{
		current("data", "data", "a"), current("log", "log", "a"), mounted, away,
		kept("data-a", "data", "a"), kept("data-b", "data", "b"), kept("log-b", "log", "b"), kept("alone", "deleted", "b"),
	}

	for ids, want := range map[string]string{
		"data-a":        "<nil>",
		"data-b log-b":  "<nil>",
		"alone":         "<nil>",
		"data-b":        "--to a' first",
		"data-a data-b": "choose one",
		"data":          "wasn't replaced",
		"mounted":       "mounted by inspector.shop",
		"away":          "unavailable on cell c",
		"nothing":       "not found",
	} {
		if _, err := planUndoRestore(all, strings.Fields(ids)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", ids, err, want)
		}
	}
}
