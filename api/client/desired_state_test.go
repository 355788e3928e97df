package client

import (
	"encoding/json"
	"reflect"
	"testing"

	"lattice/app"
	"lattice/app/wire"
)

func TestOnlyChangedAssignmentsAreDecoded(t *testing.T) {
	assignment := func(id, command string) wire.Assignment {
		return wire.Assignment{ID: id, App: app.App{Name: id, Spec: app.Spec{Command: []string{command}}}}
	}

	var d desiredStateDecoder
	decode := func(sent wire.CellDesiredState) wire.CellDesiredState {
		t.Helper()
		line, err := json.Marshal(sent)
		if err != nil {
			t.Fatal(err)
		}

		got, err := d.decode(line)
		sent.Checksums = got.Checksums
		if err != nil || !reflect.DeepEqual(got, sent) {
			t.Fatalf("got %+v, %v\nwant %+v", got, err, sent)
		}
		return got
	}

	first := decode(wire.CellDesiredState{
		StoreID:     "store",
		Assignments: []wire.Assignment{assignment("same", "a"), assignment("changed", "a"), assignment("stopped", "a")},
		Tasks:       []wire.Assignment{assignment("task", "a")},
	})
	second := decode(wire.CellDesiredState{
		Assignments: []wire.Assignment{assignment("same", "a"), assignment("changed", "b")},
		Stopped:     []wire.Assignment{assignment("stopped", "a")},
	})

	if &first.Assignments[0].App.Command[0] != &second.Assignments[0].App.Command[0] {
		t.Error("an unchanged assignment was decoded again")
	}
	if first.Checksums["same"] != second.Checksums["same"] || first.Checksums["changed"] == second.Checksums["changed"] {
		t.Errorf("the checksums were %v, and are %v", first.Checksums, second.Checksums)
	}
	if len(d.last) != 3 {
		t.Errorf("%d assignments are kept, want those of the last message", len(d.last))
	}
}
