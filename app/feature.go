package app

import (
	"strings"
	"time"
)

// FeatureDockerImages allows apps and tasks to use images from external registries. Without this feature, only bundled
// images and images in the cluster's own registry run.
const FeatureDockerImages = "docker-images"

// A Feature is a capability that an administrator can disable for all users.
type Feature struct {
	Name        string    `json:"name"`
	Enabled     bool      `json:"enabled"`              // false if an admin has disabled the feature
	Description string    `json:"about"`                // a sentence that describes the feature
	ChangedAt   time.Time `json:"changed_at,omitzero"`  // zero: never changed
	ChangedBy   string    `json:"changed_by,omitempty"` // the user who made the last change
}

// DefaultFeatures returns all features in their default state.
func DefaultFeatures() []Feature {
	return []Feature{{Name: FeatureDockerImages, Enabled: true, Description: "apps and tasks run images of other registries"}}
}

// RequiredFeature returns the feature the app needs in order to run, or "".
func (a App) RequiredFeature() string {
	if a.Digest == "" || strings.HasPrefix(a.Image, ClusterImagePrefix) {
		return ""
	}
	return FeatureDockerImages
}
