package app_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
)

func TestCheckQuotas(t *testing.T) {
	type usage = map[string]app.QuotaUsage
	org := app.SharedQuota{Name: "acme", Quota: app.Quota{Instances: new(6)}}
	projects := []app.Project{
		{Name: "shop", Quota: app.Quota{MemoryMB: new(512), Instances: new(4), Volumes: new(0)}, SharedQuota: org},
		{Name: "blog", SharedQuota: org},
	}
	shop := func(mb, instances, volumes int) usage {
		return usage{"shop": {MemoryMB: mb, Instances: instances, Volumes: volumes}}
	}

	for _, tt := range []struct {
		name          string
		before, after usage
		want          string
	}{
		{"up to the quota", nil, shop(512, 4, 0), ""},
		{"memory", shop(384, 3, 0), shop(640, 4, 0), "the project shop uses 384 MiB of its memory quota of 512 MiB, and this needs " +
			"256 MiB more: use less memory, stop something, or ask an admin to run 'ltc project quota shop --memory 640M'"},
		{"instances", shop(64, 4, 0), shop(80, 5, 0), "uses 4 of its instance quota of 4, and this needs 1 more"},
		{"a quota of 0", nil, shop(0, 0, 1), "'ltc project quota shop --volumes 1'"},
		{"shrinking while over the quota", shop(2048, 6, 3), shop(1024, 5, 3), ""},
		{"growing in what is not over", shop(2048, 1, 0), shop(2048, 2, 0), ""},
		{"growing while over", shop(2048, 1, 0), shop(2049, 1, 0), "memory quota"},
		{"another project", nil, usage{"bank": {MemoryMB: 1 << 20, Instances: 99, Unlimited: 99}}, ""},
		{"no memory limit", nil, usage{"shop": {Instances: 1, Unlimited: 1}}, "without a memory limit"},
		{"the sum of a shared quota", shop(0, 4, 0), usage{"shop": {Instances: 4}, "blog": {Instances: 3}},
			"the organization of the project blog uses 4 of its instance quota of 6, and this needs 3 more"},
	} {
		err := app.CheckQuotas(projects, tt.before, tt.after)
		if (tt.want == "" && err != nil) || (tt.want != "" && (!errors.Is(err, app.ErrQuota) || !strings.Contains(err.Error(), tt.want))) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
	}
}

func TestQuotaCounterVolumes(t *testing.T) {
	c := app.NewQuotaCounter(nil)
	c.AddApp(&app.App{Name: "db.shop", Scale: app.Scale{Instances: 3}, Spec: app.Spec{MemoryMB: 64, ImageVolumes: []string{"/cache", "/tmp"},
		Volumes: []app.Volume{{Source: "data", Path: "/a"}, {Source: "all", Path: "/b", Shared: true},
			{Source: "theirs.blog", Path: "/c", Shared: true}, {Source: "nfs://host/x", Path: "/d"}}}}, nil, nil)
	for _, v := range []app.StoredVolume{
		{VolumeKey: app.VolumeKey{App: "db.shop", Name: "data", Index: 0}},
		{VolumeKey: app.VolumeKey{App: "db.shop", Name: "data", Index: 0}}, // being restored
		{VolumeKey: app.VolumeKey{App: "db.shop", Name: "data", Index: 7}},
		{VolumeKey: app.VolumeKey{App: "gone.shop", Name: "data"}},
		{VolumeKey: app.VolumeKey{App: "gone.shop", Name: "deleted"}, Removing: true},
	} {
		c.AddVolume(v)
	}

	// data and /cache for 3 instances, all, and 2 that nothing uses
	want := app.QuotaUsage{MemoryMB: 192, Instances: 3, Volumes: 9, UnlimitedVolumes: 9}
	if got := c.Usage(); got["shop"] != want || got["blog"].Volumes != 1 {
		t.Errorf("got %+v, want 9 volumes in shop and 1 in blog", got)
	}
}
