package volumes

import (
	"errors"
	"testing"

	"lattice/app"
)

func TestHelpersOnlyCopyIntoVolumes(t *testing.T) {
	for toVolume, want := range map[bool]error{true: nil, false: app.ErrInvalid} {
		helper := app.Task{Name: "switch.shop"}
		helper.App.Command = []string{app.HelperProgram}
		helper.App.Volumes = []app.Volume{{Source: "data", Shared: true}, {Source: "/srv/db", ReadOnly: toVolume}}
		if err := new(State).CheckHelper(&helper); !errors.Is(err, want) {
			t.Errorf("to the volume: %t; got %v, want %v", toVolume, err, want)
		}
	}
}
