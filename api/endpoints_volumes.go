package api

import (
	"lattice/app"
)

// The endpoints for volumes and their backups.
var (
	ListVolumes = declare[None, []app.VolumeStatus]("volumes.listVolumes", "GET /volumes", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Deploys: true,
		Summary: "List volumes",
		Returns: "The volumes, sorted by app, name and index.",
		Params:  []Param{param[bool](InQuery, "deleted", "Also the deleted volumes whose data is kept, and that the caller may bring back.")},
	}).perProject(byName(app.VolumeStatus.Owner)).filtered(visibleVolumes) // which also hides the users in other projects
	ListKeptData = declare[None, []app.KeptData]("volumes.listKeptData", "GET /kept-data", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the data that has been replaced or deleted, and is kept",
		Returns: "The data, newest first. What imports have replaced is only known for running databases that the caller may enter. " +
			"The list of a project also has the deleted data of its forks.",
	}).perProject(visibleKeptData)
	ShowVolumeSettings = declare[None, app.VolumeSettings]("volumes.showVolumeSettings", "GET /volume-settings", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Show the cluster's settings for volumes",
		Returns: "The settings. Projects, apps and volumes can have their own.",
	})
	ChangeVolumeSettings = declare[app.VolumeSettingsChange, None]("volumes.changeVolumeSettings", "PATCH /volume-settings", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Summary: "Change the settings of volumes, a project or the cluster. The error is `conflict` if that would delete snapshots.",
		Returns: "The settings were saved, and the cells will follow them.",
	}).naming(func(r app.VolumeSettingsChange) Subjects {
		return Subjects{Project: r.Project, Cluster: r.Cluster, Volumes: r.Volumes}
	})
	RemoveVolume = declare[None, None]("volumes.removeVolume", "DELETE /volumes/:id", Operation{
		Role:    Editors,
		Scope:   ByVolume,
		Summary: "Delete a volume, and keep its data for up to seven days. The error is `conflict` while an instance uses it.",
		Returns: "The volume is gone, and its name is free.",
		Params: []Param{
			param[bool](InQuery, "purge", "Delete the data for good. This also works for a volume that is already deleted.").since(Protocol8),
		},
	})
	BackUpVolume = declare[VolumeBackupRequest, app.VolumeProgress]("volumes.backUpVolume", "POST /volumes/:id/backup", Operation{
		Role:     Editors,
		Scope:    ByVolume,
		Produces: JSONLines,
		Summary:  "Back up a volume",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	})
	TakeSnapshot = declare[SnapshotRequest, app.SnapshotSet]("volumes.takeSnapshot", "POST /volumes/:id/snapshots", Operation{
		Role:     Editors,
		Scope:    ByVolume,
		Produces: JSONLines,
		Summary:  "Take a snapshot of volumes, all at one moment",
		Returns:  "A stream whose only line is the result, or an `ErrorBody`.",
	}).naming(func(r SnapshotRequest) Subjects { return Subjects{Volumes: r.With} })
	RemoveSnapshot = declare[None, None]("volumes.removeSnapshot", "DELETE /volumes/:id/snapshots/:snapshot", Operation{
		Role:    Editors,
		Scope:   ByVolume,
		Summary: "Delete a snapshot",
		Returns: "The snapshot was deleted.",
	})
	RollBackVolume = declare[SnapshotRequest, app.SnapshotSet](
		"volumes.rollBackVolume", "POST /volumes/:id/snapshots/:snapshot/rollback", Operation{
			Role:     Editors,
			Scope:    ByVolume,
			Produces: JSONLines,
			Summary:  "Roll volumes back to a snapshot. What that replaces is kept as another one.",
			Returns:  "A stream whose only line is the result, or an `ErrorBody`.",
		}).naming(func(r SnapshotRequest) Subjects { return Subjects{Volumes: r.With} })
	CloneSnapshot = declare[SnapshotCloneRequest, app.SnapshotSet](
		"volumes.cloneSnapshot", "POST /volumes/:id/snapshots/:snapshot/clone", Operation{
			Role:     Editors,
			Scope:    ByVolume,
			Produces: JSONLines,
			Summary:  "Open a snapshot as a new volume",
			Returns:  "A stream whose only line is the result, or an `ErrorBody`.",
		}).naming(func(r SnapshotCloneRequest) Subjects { return volumeNamed(r.Volume) })
	MoveVolume = declare[VolumeMoveRequest, app.VolumeProgress]("volumes.moveVolume", "POST /volumes/:id/move", Operation{
		Role:     Editors,
		Scope:    ByVolumeGroup,
		Produces: JSONLines,
		Summary:  "Move a volume to another cell, with those that are used together with it",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	})
	PlanVolumeFailover = declare[None, app.VolumeFailover]("volumes.planVolumeFailover", "GET /volumes/:id/failover", Operation{
		Role:    Viewers,
		Scope:   ByVolumeGroup,
		Summary: "Say what a failover would lose. The error is `conflict` if the volume's cell is up, or there is no copy.",
		Returns: "What a failover would do now.",
		Params:  []Param{param[string](InQuery, "to", "The cell whose copy to use. By default, the one with the newest.")},
	})
	FailOverVolume = declare[app.VolumeFailoverRequest, app.VolumeFailover]("volumes.failOverVolume", "POST /volumes/:id/failover", Operation{
		Role:     Editors,
		Scope:    ByVolumeGroup,
		Produces: JSONLines,
		Summary:  "Make a copy take over from the volume's lost cell, once its lease has ended",
		Returns:  "One line, when it's done: the result, or an `ErrorBody`.",
	})
	ScheduleVolumeBackups = declare[app.VolumeBackupPlan, None]("volumes.scheduleVolumeBackups", "PUT /volumes/:id/backups", Operation{
		Role:    Editors,
		Scope:   ByVolume,
		Summary: "Schedule a volume's backups",
		Returns: "The plan was saved.",
	})
	ListVolumeBackups = declare[None, []app.VolumeBackup]("volumes.listVolumeBackups", "GET /volume-backups", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List volume backups",
		Returns: "The backups.",
	}).perProject(byName(func(v app.VolumeBackup) string { return v.Owner() }))
	RestoreVolume = declare[VolumeRestoreRequest, app.VolumeProgress](
		"volumes.restoreVolume", "POST /volume-backups/:name/restore", Operation{
			Role:     Editors,
			Scope:    ByHandler,
			Produces: JSONLines,
			OwnCheck: "Only the list of backups has their projects, and it is too slow to read twice.",
			Summary:  "Restore a volume from a backup",
			Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
		}).naming(func(r VolumeRestoreRequest) Subjects { return volumeNamed(r.Volume) })
	ImportVolume = declare[None, app.VolumeProgress]("volumes.importVolume", "PUT /volume-imports/:name", Operation{
		Role:     Editors,
		Scope:    ByName,
		Consumes: "application/gzip",
		Summary:  "Make a volume from a gzipped tar archive. The name is the NAME.PROJECT of a project's volume, or an app's name.",
		Returns:  "The volume's cell, and the name under which a replaced volume is kept.",
		Params: []Param{
			param[string](InQuery, "volume", "NAME/INDEX, for the volume of an app's instance."),
			param[string](InQuery, "cell", "Where the volume goes. By default, where it is, or where the project's other volumes are."),
			param[bool](InQuery, "replace", "Set an existing volume aside, as a restore does. Otherwise the error is `exists`."),
			param[string](InHeader, OperationHeader, "A random ID of 12 hexadecimal digits, by which the client can cancel the operation. "+
				"With it, the import goes on if the connection is lost after the archive has arrived."),
		},
	})
	UndoRestore = declare[VolumeUndoRequest, app.VolumeProgress]("volumes.undoRestore", "POST /volumes/:id/undo-restore", Operation{
		Role:     Editors,
		Scope:    ByVolume,
		Produces: JSONLines,
		Summary:  "Put a volume that was deleted, or that a restore has replaced, back in its place",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	}).naming(func(r VolumeUndoRequest) Subjects { return Subjects{Volumes: r.With} })
	RemoveVolumeBackup = declare[None, None]("volumes.removeVolumeBackup", "DELETE /volume-backups/:name", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		OwnCheck: "Only the list of backups has their projects, and it is too slow to read twice.",
		Summary:  "Delete a volume backup",
		Returns:  "The backup was deleted.",
	})
	BackUp = declare[BackupRequest, app.VolumeProgress]("volumes.backUp", "POST /volume-backups", Operation{
		Role:     Editors,
		Scope:    ByBody,
		Produces: JSONLines,
		Summary:  "Back up volumes, a project or the cluster. A project's data is taken at one moment.",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	}).naming(func(r BackupRequest) Subjects {
		return Subjects{Project: r.Project, Cluster: r.Cluster, Volumes: r.Volumes, Names: r.Apps}
	})
	GetBackupStatus = declare[None, app.BackupStatus]("volumes.getBackupStatus", "GET /backup-status", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "Show the plans and checks of backups",
		Returns: "Their state.",
	}).filtered(visibleBackupStatus)
	ScheduleBackups = declare[BackupPlanRequest, None]("volumes.scheduleBackups", "PUT /backup-plans", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Summary: "Schedule the backups of a project or the cluster",
		Returns: "The plan was saved.",
	}).naming(func(r BackupPlanRequest) Subjects { return backupSubjects(r.BackupScope) })
	CheckBackups = declare[app.BackupScope, app.VolumeProgress]("volumes.checkBackups", "POST /backup-checks", Operation{
		Role:     Editors,
		Scope:    ByBody,
		Produces: JSONLines,
		Summary:  "Read all data of the backups of a project or the cluster, to find damage",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	}).naming(func(r app.BackupScope) Subjects { return backupSubjects(r) })
	SetBackupPassphrase = declare[BackupPassphrase, None]("volumes.setBackupPassphrase", "PUT /backup-passphrase", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Set the passphrase of backups. It can't be read back.",
		Returns: "The passphrase was saved.",
	})
	ChangeBackupPassphrase = declare[BackupPassphrase, app.VolumeProgress](
		"volumes.changeBackupPassphrase", "POST /backup-passphrase/change", Operation{
			Role:     Admins,
			Scope:    WholeCluster,
			Produces: JSONLines,
			Summary:  "Give all backups a new passphrase",
			Returns:  "A stream of progress reports, which count steps. The last line is the result, or an `ErrorBody`.",
		})
	ChangeBackupLocation = declare[BackupLocationRequest, app.VolumeProgress](
		"volumes.changeBackupLocation", "POST /backup-location", Operation{
			Role:     Admins,
			Scope:    WholeCluster,
			Produces: JSONLines,
			Summary:  "Change where backups go, and copy the existing ones there",
			Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
		})
)

// visibleKeptData is byName for kept data, which may also be listed in the parent of its fork.
func visibleKeptData(who app.Principal, all []app.KeptData) (visible []app.KeptData) {
	visible = []app.KeptData{}
	for _, k := range all {
		if who.Sees(k.Owner) || who.Sees(k.OwnerIn(k.ForkOf)) {
			visible = append(visible, k)
		}
	}
	return visible
}
