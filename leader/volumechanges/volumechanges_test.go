package volumechanges

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

func volume(id string, edit func(*app.VolumeStatus)) app.VolumeStatus {
	v := app.VolumeStatus{}
	v.ID = id
	v.VolumeKey = app.VolumeKey{Project: "shop", Name: "data"}
	v.Cell = "a"
	v.Epoch = 2
	v.Base = "noon"
	edit(&v)
	return v
}

func TestJudge(t *testing.T) {
	recorded := volume("old", func(*app.VolumeStatus) {})
	silent := volume("old", func(v *app.VolumeStatus) { v.Cell = "silent" })
	lost := volume("old", func(v *app.VolumeStatus) { v.State = app.VolumeLost })
	removed := volume("old", func(v *app.VolumeStatus) { v.Removing = true })
	spare := volume("new", func(v *app.VolumeStatus) { v.State = app.VolumeSpare })
	exact := Goal{ID: "old", Key: recorded.VolumeKey, Cell: "a", Epoch: 2, Base: "noon"}
	moved := Goal{ID: "new", Cell: "a", IsNew: true, Original: "old"}

	for name, tt := range map[string]struct {
		goal Goal
		all  []app.VolumeStatus
		want string // the numbers of volumes that are reached, discarded and kept
	}{
		"recorded":                 {Goal{ID: "old", IsNew: true}, []app.VolumeStatus{recorded}, "1 0 0"},
		"all fields":               {exact, []app.VolumeStatus{recorded}, "1 0 0"},
		"still set aside":          {Goal{ID: "old", Key: app.VolumeKey{Name: "other"}}, []app.VolumeStatus{recorded}, "0 0 0"},
		"on its former cell":       {Goal{ID: "old", Cell: "b"}, []app.VolumeStatus{recorded}, "0 0 0"},
		"in its former epoch":      {Goal{ID: "old", Epoch: 3, Base: "noon"}, []app.VolumeStatus{recorded}, "0 0 0"},
		"in a failover's epoch":    {Goal{ID: "old", Epoch: 2, Base: "night"}, []app.VolumeStatus{recorded}, "0 0 0"},
		"never arrived":            {moved, []app.VolumeStatus{recorded}, "0 0 0"},
		"restored, but no more":    {Goal{ID: "new", Cell: "a", IsNew: true}, []app.VolumeStatus{recorded, spare}, "0 1 0"},
		"not the operation's own":  {Goal{ID: "new"}, []app.VolumeStatus{spare}, "0 0 0"},
		"copied, but no more":      {moved, []app.VolumeStatus{recorded, spare}, "0 1 0"},
		"its original is away":     {moved, []app.VolumeStatus{silent, spare}, "0 0 1"},
		"its original is lost":     {moved, []app.VolumeStatus{lost, spare}, "0 0 1"},
		"in a later epoch":         {Goal{ID: "old", Epoch: 1, Base: "noon"}, []app.VolumeStatus{recorded}, "1 0 0"},
		"its original was deleted": {moved, []app.VolumeStatus{removed, spare}, "0 0 1"},
	} {
		v := judge([]Goal{tt.goal}, tt.all, []string{"a"})
		if got := fmt.Sprint(len(v.reached), len(v.discard), len(v.keep)); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestFailureNamesACellThatMayHaveACopy(t *testing.T) {
	goals := []Goal{{ID: "first", Cell: "b", IsNew: true}, {ID: "second", Cell: "b", IsNew: true}}
	if text := judge(goals, nil, nil).failure().Error(); strings.Count(text, "Cell b doesn't answer") != 1 {
		t.Errorf("without a report, got %q", text)
	}
	if text := judge(goals, nil, []string{"b"}).failure().Error(); strings.Contains(text, "Cell b") {
		t.Errorf("with a report, got %q", text)
	}
}
