package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestOverdue(t *testing.T) {
	now := time.Date(2026, 12, 24, 3, 30, 0, 0, time.UTC)
	deleted := func(id, name, forkOf string, hoursAgo, mb int) deletedVolume {
		v := app.StoredVolume{ID: id, VolumeKey: app.VolumeKey{Project: "shop", Name: name}}
		return deletedVolume{v.SoftDeleted(app.Deletion{ForkOf: forkOf}, now.Add(-time.Duration(hoursAgo)*time.Hour)), mb}
	}
	three := []deletedVolume{deleted("old", "a", "", 3, 100), deleted("new", "b", "", 2, 100), deleted("forked", "c", "shop", 1, 100)}
	var loop []deletedVolume
	for i := range maxDeletedPerName + 1 {
		loop = append(loop, deleted(fmt.Sprint(i), "a", "", i, 1))
	}

	count := func(n int) app.Project { return app.Project{Quota: app.Quota{Volumes: &n}} }
	size := app.Project{Quota: app.Quota{VolumeMB: new(1000)}}
	organization := app.Project{SharedQuota: app.SharedQuota{Name: "org", Quota: app.Quota{Volumes: new(2)}}}
	for name, tt := range map[string]struct {
		holding
		want string
	}{
		"without a quota":          {holding{own: room{100, 0}, deleted: three}, ""},
		"after a week":             {holding{deleted: []deletedVolume{deleted("due", "a", "", 168, 1), deleted("x", "b", "", 167, 1)}}, "due"},
		"within the quota":         {holding{project: count(4), own: room{1, 0}, deleted: three}, ""},
		"a fork's go first":        {holding{project: count(3), own: room{1, 0}, deleted: three}, "forked"},
		"then the oldest":          {holding{project: count(2), own: room{1, 0}, deleted: three}, "forked old"},
		"forks push out their own": {holding{project: count(4), own: room{1, 0}, forked: room{3, 0}, deleted: three}, "forked"},
		"by size":                  {holding{project: size, own: room{1, 850}, deleted: three}, "forked old"},
		"in an organization":       {holding{project: organization, deleted: three}, "forked"},
		"in a loop":                {holding{deleted: loop}, "10"},
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(tt.overdue(now))), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
