package server

import (
	"reflect"
	"testing"

	"lattice/app"
)

// Otherwise, a report that is decoded into the buffer would get fields from another app's instances.
func TestInstanceBufferIsCleared(t *testing.T) {
	used := []app.Instance{{App: "web", Reason: "crashed"}, {App: "web", Stray: true}}
	got := clearedInstances(used[:1])
	if len(got) != 0 || !reflect.DeepEqual(got[:2], make([]app.Instance, 2)) {
		t.Errorf("got %+v with length %d, want only zero values", got[:2], len(got))
	}
}
