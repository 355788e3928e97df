package app

import (
	"testing"
	"time"
)

func TestReplaceBackupPlan(t *testing.T) {
	type plan = VolumeBackupPlan
	editor := ProjectPrincipal("shop")
	daily := plan{Cron: "@daily", Keep: 7}
	admins := plan{Cron: "@daily", Keep: 7, NextAt: time.Unix(1, 0)}
	editors := plan{Cron: "@daily", Keep: 7, ProjectOwned: true}

	for name, tt := range map[string]struct {
		who             Principal
		old, next, want plan
		refused         bool
	}{
		"nobody":       {Principal{}, plan{}, daily, plan{}, true},
		"new":          {editor, plan{}, daily, editors, false},
		"end own":      {editor, editors, plan{}, plan{ProjectOwned: true}, false},
		"take over":    {AdminToken(), editors, editors, daily, false},
		"repeat":       {editor, admins, editors, admins, false},
		"end":          {editor, admins, plan{}, admins, true},
		"keep fewer":   {editor, admins, plan{Cron: "@daily", Keep: 1}, admins, true},
		"push out":     {editor, admins, plan{Cron: "@every 1s", Keep: 7}, admins, true},
		"make it fail": {editor, admins, plan{Cron: "@daily", Keep: 7, BackupOptions: BackupOptions{MaxPause: 1}}, admins, true},
	} {
		if got, err := ReplaceBackupPlan(tt.who, tt.old, tt.next); got != tt.want || (err != nil) != tt.refused {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestEditorsCannotDeleteUnreadableBackups(t *testing.T) {
	b := VolumeBackup{Project: "shop", Snapshot: "0123", Problem: "a damaged snapshot"}
	if editor, admin := b.CheckRemove(ProjectPrincipal("shop")), b.CheckRemove(AdminToken()); editor == nil || admin != nil {
		t.Errorf("an editor: %v; an admin: %v", editor, admin)
	}
}
