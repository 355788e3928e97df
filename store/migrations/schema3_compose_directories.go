package migrations

import "strings"

// A sharedVolume identifies a volume that belongs to a project.
type sharedVolume struct{ project, name string }

// sharedVolumeOf returns the volume that the source of a mount names in a project.
func sharedVolumeOf(source, project string) sharedVolume {
	if name, other, ok := strings.Cut(source, "."); ok {
		return sharedVolume{other, name}
	}
	return sharedVolume{project, source}
}

// markCopiesOfDirectories marks the volumes that apps have in place of a user's directory, which 0.1.0 didn't do. The mark keeps
// 'compose down --volumes' from deleting them.
func markCopiesOfDirectories(d *Data) {
	isCopy := map[sharedVolume]bool{}
	for name, a := range d.Each("apps") {
		for _, mount := range a.Objects("volumes") {
			if mount.Bool("shared") && mount.Text("files") != "" {
				isCopy[sharedVolumeOf(mount.Text("source"), projectOfName(name))] = true
			}
		}
	}

	for _, v := range d.Each("volumes") {
		// A volume that is getting the data of a directory has no mark until that is complete.
		if isCopy[sharedVolume{v.Text("project"), v.Text("name")}] && v.Object("converting") == nil {
			v["directory"] = true
		}
	}
}

// endMovesToDirectories converts what is left of the moves of volumes into directories, which only 0.3.0 made. Each such volume now
// counts as made from its directory, and the result has their Compose names. Today's rules for these volumes protect the data:
//
//   - If the move was interrupted, the volume has the data. The outdated files in the directory are never uploaded into it.
//   - If the volume is gone, the directory has the data. An app that still mounts the volume doesn't start with an empty one.
func endMovesToDirectories(d *Data) map[sharedVolume]string {
	moved := map[sharedVolume]string{}
	exists := map[sharedVolume]bool{}
	for _, v := range d.Each("volumes") {
		key := sharedVolume{v.Text("project"), v.Text("name")}
		exists[key] = exists[key] || !v.Bool("removing")

		move := v.Object("converting")
		if move.Bool("to_volume") {
			delete(move, "name")
			delete(move, "project_directory")
			continue
		}

		delete(v, "converting")
		isCurrent := !v.Bool("removing") && v.Object("replaced") == nil
		if isCurrent && move.Text("name") != "" && !strings.HasPrefix(v.Text("compose_name"), "directory ") {
			moved[key] = "directory " + move.Text("name")
			v["compose_name"] = moved[key]
			v["directory"] = true
		}
	}

	for name, project := range d.Each("projects") {
		records := project.Objects("directories")
		for _, record := range records {
			source := record.Text("former_volume")
			delete(record, "former_volume")
			if key := sharedVolumeOf(source, name); source != "" && !exists[key] {
				moved[key] = "directory " + record.Text("name")
				forgetConversion(records, source)
			}
		}
	}
	return moved
}

// forgetConversion keeps deploys from warning that a directory may be older than its removed volume.
func forgetConversion(records []Object, source string) {
	for _, record := range records {
		if record.Text("volume") == source {
			delete(record, "conversion")
		}
	}
}

// markMovedMounts gives the mounts of an app the names from endMovesToDirectories.
func markMovedMounts(a Object, moved map[sharedVolume]string) {
	for _, spec := range []Object{a, a.Object("declared")} {
		for _, mount := range spec.Objects("volumes") {
			name := moved[sharedVolumeOf(mount.Text("source"), projectOfName(a.Text("name")))]
			isCopy := mount.Text("files") != "" || mount.Text("copy_of") != ""
			if name != "" && isCopy && mount.Bool("shared") {
				mount["compose_name"] = name
			}
		}
	}
}
