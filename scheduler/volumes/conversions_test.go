package volumes

import (
	"errors"
	"testing"

	"lattice/app"
)

func TestAConvertedVolumeIsNotCreatedAgain(t *testing.T) {
	for composeName, want := range map[string]error{"directory ./data": app.ErrInvalid, "shop_data": nil} {
		db := app.App{Name: "db.shop"}
		db.Volumes = []app.Volume{{Source: "data", Shared: true, ComposeName: composeName}}
		if err := new(State).CheckConvertedVolumes(&db); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", composeName, err, want)
		}
	}
}
