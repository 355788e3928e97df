package api

import (
	"lattice/app"
)

// PullCredentialsHeader is the request header with the registry credentials
// for an app's image, in the format of HTTP basic authentication.
const PullCredentialsHeader = "X-Registry-Authorization"

// A ScaleRequest sets the number of instances.
type ScaleRequest struct {
	Instances *int `json:"instances"` // required
}

// An UpdateRequest replaces an app's specification.
type UpdateRequest struct {
	App                app.App `json:"app"` // complete, with the Revision that the caller read
	app.RolloutOptions         // for changes that need new containers
	Pull               bool    `json:"pull,omitempty"` // ask the registry again which digest the image's tag refers to
}

// A RollbackRequest returns to an earlier revision.
type RollbackRequest struct {
	Revision uint64 `json:"revision"` // 0: the one before the current
}

// A RestartRequest replaces containers.
type RestartRequest struct {
	Index *int `json:"index,omitempty"` // of the instance; nil: all instances, a few at a time
}

// A FeatureRequest enables or disables a feature.
type FeatureRequest struct {
	Enabled *bool `json:"enabled"`
}

// A ProjectChange changes settings of a project. The zero value changes nothing.
type ProjectChange struct {
	Allow    []app.Permission `json:"allow,omitempty"`    // added to app.Project.Allowed
	Disallow []app.Permission `json:"disallow,omitempty"` // removed from it
	Egress   *app.Egress      `json:"egress,omitempty"`   // replaces app.Project.Egress; with the rule "any" there is no limit
}
