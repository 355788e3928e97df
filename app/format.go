package app

import (
	"encoding/json"
	"fmt"
)

// ErrNewerFormat is the ErrConflict for data that only a newer version can read. The caller must leave the data unchanged.
var ErrNewerFormat = Conflict("was written by a newer version of Lattice")

// A FormatMarker is the field by which a JSON object on a disk names its format. Embed it in the object's type.
type FormatMarker struct {
	Format int `json:"format,omitempty"`
}

// FormatOf returns the format that the JSON object in data names. It looks at no other field, because a newer format may have changed
// them all. Anything without a marker has format 1.
func FormatOf(data []byte) int {
	var marker FormatMarker
	if json.Unmarshal(data, &marker) != nil {
		return 1
	}
	return max(marker.Format, 1)
}

// CheckFormat returns an ErrNewerFormat if the format that was found is newer than the known one. subject is a path, or a phrase such
// as "the backup web.data".
func CheckFormat(subject string, found, known int) error {
	if found <= known {
		return nil
	}
	return fmt.Errorf("%s %w (it has format %d, and this version reads up to %d), and is left as it is: "+
		"use the version that wrote it, or a later one", subject, ErrNewerFormat, found, known)
}
