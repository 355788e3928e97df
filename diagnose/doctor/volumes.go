package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
)

func (in ClusterInput) checkVolumes() (fs []app.Finding) {
	for _, v := range in.Volumes {
		fs = append(fs, Volume(in.Program, v, in.Now)...)
	}
	return fs
}

// Volume returns warnings if a volume doesn't match the settings, is nearly full, or has stranded data.
func Volume(program string, v app.VolumeStatus, now time.Time) (fs []app.Finding) {
	if v.State == app.VolumeSpare || v.State == app.VolumeRemoving {
		return nil
	}

	key := v.VolumeKey.String()
	check := "volume " + key
	switch {
	case v.CellUnavailable && len(v.CompleteCopies()) > 0:
		fs = append(fs, warning(check, fmt.Sprintf("'%s volume failover %s' says what would be lost, and starts on a copy", program, key),
			"its cell %s is gone", v.Cell))
	case v.Problem != "":
		fs = append(fs, warning(check, "'"+program+" volumes' shows its state", "%s", v.Problem))
	}

	if text := v.ConflictText(); text != "" {
		fs = append(fs, warning(check, app.ConflictAdvice, "%s", text))
	}

	if limit := int64(v.Policy.SizeMB) << 20; limit > 0 && v.Bytes > limit/10*9 {
		fs = append(fs, raises(app.AlertVolume, warning(check, fmt.Sprintf("%s volume set %s --size %dM", program, key, 2*v.Policy.SizeMB),
			"it holds %s, and its limit is %s", human.Size(v.Bytes), human.Size(limit))))
	}

	for _, c := range v.CompleteCopies() {
		if age := now.Sub(c.CurrentAt); age > app.OldCopy && !v.CellUnavailable {
			fs = append(fs, raises(app.AlertCopyBehind, warning(check, program+" explain "+c.Cell, "its copy on %s is %s old: %s",
				c.Cell, human.Age(age), cmp.Or(c.Problem, "it isn't being updated"))))
		}
	}

	for _, s := range v.Stranded {
		fs = append(fs, warning(check, fmt.Sprintf("'%s volume snapshots %s' lists it; open it as a new volume, or remove it", program, key),
			"cell %s has data from before a failover that the volume lacks, in the stranded snapshot %s", s.Cell, s.Name))
	}
	return fs
}

// checkVolumePrograms reports the cells that lack the prerequisites for snapshots or backups. The finding is only a
// warning if there are volumes.
func (in ClusterInput) checkVolumePrograms() (fs []app.Finding) {
	for _, c := range in.Cells {
		var lacks []string
		if c.NoSnapshots != "" {
			lacks = append(lacks, "its volumes can't have snapshots, copies or a size limit: "+c.NoSnapshots)
		}
		if c.HostStatus != nil && c.HostStatus.NoRestic {
			lacks = append(lacks, "its volumes can't be backed up: install the package restic")
		}
		if len(lacks) > 0 && len(in.Volumes) > 0 && c.State == app.CellAlive {
			fs = append(fs, warning("volumes on "+c.ID, "", "%s", strings.Join(lacks, "; ")))
		}
	}

	return fs
}
