package cli

import (
	"context"

	"lattice/app"
)

// The tests of 'volume set' use a real brain, in volume_settings_linux_test.go.

func (b *fakeBrain) ClusterVolumeSettings() app.VolumeSettings { return app.VolumeSettings{} }

func (b *fakeBrain) ChangeVolumeSettings(context.Context, app.VolumeSettingsChange) error { return nil }
