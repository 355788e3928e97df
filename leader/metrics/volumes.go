package metrics

import (
	"io"
	"time"

	"lattice/app"
)

func writeVolumes(w io.Writer, all []app.VolumeStatus, now time.Time) {
	all = only(all, func(v app.VolumeStatus) bool { return v.State != app.VolumeSpare && v.State != app.VolumeRemoving })
	gauge := gauges(w, all, func(v app.VolumeStatus) []string { return []string{"volume", v.VolumeKey.String(), "cell", v.Cell} })
	gauge("lattice_volume_bytes", "Size of the files in a volume.", func(v app.VolumeStatus, add sample) { add(v.Bytes) })

	gauge("lattice_volume_limit_bytes", "Size limit of a volume.", func(v app.VolumeStatus, add sample) {
		if v.Policy.SizeMB > 0 {
			add(int64(v.Policy.SizeMB) << 20)
		}
	})

	gauge("lattice_volume_image_bytes", "Disk space that a volume takes with its snapshots.", func(v app.VolumeStatus, add sample) {
		if v.Image != nil {
			add(v.Image.ImageBytes)
		}
	})

	gauge("lattice_volume_snapshots", "Snapshots of a volume.", func(v app.VolumeStatus, add sample) {
		if v.Image != nil {
			add(v.CountSnapshots())
		}
	})

	gauge("lattice_volume_copies_missing", "Copies of a volume that are missing or incomplete.", func(v app.VolumeStatus, add sample) {
		if v.Policy.Copies > 0 {
			add(max(0, v.Policy.Copies-len(v.CompleteCopies())))
		}
	})

	gauge("lattice_volume_copy_age_seconds", "Time since a copy was last known to be current.", func(v app.VolumeStatus, add sample) {
		for _, c := range v.CompleteCopies() {
			add(max(0, now.Sub(c.CurrentAt)).Round(time.Millisecond).Seconds(), "copy", c.Cell)
		}
	})

	gauge("lattice_volume_backup_age_seconds", "Age of the newest backup of a volume.", func(v app.VolumeStatus, add sample) {
		if !v.LastBackup.IsZero() {
			add(int64(now.Sub(v.LastBackup).Seconds()))
		}
	})

	gauge("lattice_volume_problem", "1 if a volume isn't as its settings say, or can't be written to.", func(v app.VolumeStatus, add sample) {
		add(v.Problem != "" || v.State == app.VolumeLost)
	})
}
