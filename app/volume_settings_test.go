package app

import "testing"

func TestResolveVolumeSettings(t *testing.T) {
	image := func(p VolumePolicy) VolumePolicy {
		p.Snapshots = true
		p.KeepSnapshots = DefaultKeepSnapshots
		return p
	}
	for name, tt := range map[string]struct {
		volume, cluster VolumeSettings
		want            VolumePolicy
	}{
		"nothing":                {},
		"only a number to keep":  {volume: VolumeSettings{KeepSnapshots: new(3)}},
		"a limit needs an image": {cluster: VolumeSettings{SizeMB: new(100)}, want: image(VolumePolicy{SizeMB: 100})},
		"a volume opts out":      {volume: VolumeSettings{Copies: new(0)}, cluster: VolumeSettings{Copies: new(2), AutoFailover: new(true)}},
		"failover implies copies": {
			volume: VolumeSettings{AutoFailover: new(true)}, want: image(VolumePolicy{Copies: 1, ExtraCopy: true, AutoFailover: true}),
		},
		"fields are taken one by one": {
			VolumeSettings{SizeMB: new(1)}, VolumeSettings{SizeMB: new(2), Copies: new(2)}, image(VolumePolicy{SizeMB: 1, Copies: 2}),
		},
	} {
		if got := ResolveVolumeSettings(tt.volume, tt.cluster); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}
