package app

import (
	"fmt"
	"strings"
	"time"
)

// A FilesChange is an app's latest change from one revision's Volume.Files to another's. The zero value means that the
// two may come from different sources.
type FilesChange struct {
	From     map[string]string `json:"from,omitempty" secret:"value"` // the former Volume.Files, by Volume.Source
	Rollback bool              `json:"rollback,omitempty"`            // the app has gone back to an earlier revision

	// Withdrawn means that the app's release was undone, although the app stays at its revision, as a migration does.
	// Shared volumes then have the files of their other apps, until a release includes the app again, at RenewedAt.
	Withdrawn bool      `json:"withdrawn,omitempty"`
	RenewedAt time.Time `json:"renewed_at,omitzero"` // zero: never
}

// CopiedFiles returns the Volume.Files of a by Volume.Source, or nil if there are none.
func (a *App) CopiedFiles() (digests map[string]string) {
	for _, v := range a.Volumes {
		if v.Files == "" {
			continue
		}
		if digests == nil {
			digests = map[string]string{}
		}
		digests[v.Source] = v.Files
	}
	return digests
}

// A FilesOrigin tells a cell where the files for a volume come from. With the zero value, the cell deletes no file.
type FilesOrigin struct {
	Source   string `json:"source,omitempty"`   // App.AppliedFrom
	Replaces string `json:"replaces,omitempty"` // the digest in FilesChange.From
	Rollback bool   `json:"rollback,omitempty"` // FilesChange.Rollback
	AtOnce   bool   `json:"at_once,omitempty"`  // the files are copied even if no container starts
}

// Follows reports whether the files are the next version of files with a digest and a source. Only then was a missing
// file deleted by the user: another source may never have had it, as a commit lacks the data that Git ignores.
func (o FilesOrigin) Follows(digest, source string) bool {
	return (digest != "" && o.Replaces == digest) || (source != "" && o.Source == source)
}

// ConflictAdvice says how to resolve the conflicts of VolumeStatus.ConflictText.
const ConflictAdvice = "copy your version with 'ltc cp FILE APP:PATH', or delete the file if nothing needs it, and restart the app"

// ConflictText names the files in v that don't follow their source. It's empty if there are none, or no app has v.
func (v VolumeStatus) ConflictText() string {
	const mostNames = 10

	if len(v.Conflicts) == 0 || len(v.Apps) == 0 {
		return ""
	}

	var names []string
	for _, name := range v.Conflicts[:min(len(v.Conflicts), mostNames)] {
		if strings.ContainsFunc(name, isControl) {
			name = quote(name)
		}
		names = append(names, strings.TrimPrefix(name, SingleFileDir+"/"))
	}
	if len(v.Conflicts) > mostNames {
		names = append(names, "and more")
	}
	return "these files have changed in the source and in the volume, where they stay as they are: " + strings.Join(names, ", ")
}

// FileConflicts returns a sentence for each volume of a project that has a ConflictText.
func FileConflicts(volumes []VolumeStatus, project string) (all []string) {
	for _, v := range volumes {
		if text := v.ConflictText(); text != "" && ProjectOf(v.Owner()) == project {
			all = append(all, fmt.Sprintf("volume %s: %s", v.VolumeKey, text))
		}
	}
	return all
}
