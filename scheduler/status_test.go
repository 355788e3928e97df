package scheduler_test

import (
	"reflect"
	"testing"
	"time"

	"lattice/app"
	"lattice/store/storetest"
)

func TestStatusInABuffer(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 512)), time.Minute)
	if _, err := s.Create(asAdmin(t), webApp(1)); err != nil {
		t.Fatal(err)
	}
	until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
	want := s.Statuses()[0].Instances

	for _, buffer := range [][]app.Instance{nil, {{App: "other"}, {App: "other"}}} {
		got, err := s.StatusIn(buffer, "web")
		if err != nil || !reflect.DeepEqual(got.Instances, want) {
			t.Fatalf("got %+v and error %v, want %+v", got.Instances, err, want)
		}
		if buffer != nil && &got.Instances[0] != &buffer[0] {
			t.Error("the buffer wasn't used")
		}
		clear(got.Instances) // as its owner may
	}
}
