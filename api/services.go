package api

import (
	"time"

	"lattice/app"
)

// A DatabaseRequest creates a managed database.
type DatabaseRequest struct {
	Template    string   `json:"template"`               // the name of an app.ServiceTemplate
	Image       string   `json:"image,omitempty"`        // an image that works like the template's, or only a tag such as 17
	DisplayName string   `json:"display_name,omitempty"` // as in app.ServiceSpec
	Tags        []string `json:"tags,omitempty"`         // in addition to the template's
	MemoryMB    int      `json:"memory_mb,omitempty"`    // MiB; 0: no limit, unless the project has a quota
}

// A DatabaseUpgrade copies the data of a managed database to another version.
type DatabaseUpgrade struct {
	Image string `json:"image"` // an image, or only a tag such as 18
}

// A DatabaseRestore takes a managed database to a point in time.
type DatabaseRestore struct {
	At time.Time `json:"at"` // the result has all that was committed up to then; messages use its zone

	// As is the name of a new database in the same project, without the project. If it's empty, the database itself goes back, and its
	// current data is kept.
	As string `json:"as,omitempty"`
}

// RecoverySettings change the point-in-time recovery of a managed database.
type RecoverySettings struct {
	On bool `json:"on"` // turning it off deletes the archive

	// MaxMB bounds the archive, in MiB. 0 is five times the database's size, but at least 10 GiB. It's unchanged if it's omitted.
	MaxMB *int `json:"max_mb,omitempty"`
}

// DatabaseProgress is a line in the response to an upgrade, a restore or a rollback. Exactly one field is set.
type DatabaseProgress struct {
	Step   string        `json:"step,omitempty"`   // what is happening now, for people
	Result *app.Database `json:"result,omitempty"` // only in the last line
}

// A DatabaseImport has the query parameters of ImportDatabase.
type DatabaseImport struct {
	Database string
	Index    int // or app.NoIndex
	Undo     bool
	Inexact  bool
}

// A DatabaseImportResult is the last line in the response to an import.
type DatabaseImportResult struct {
	Kept string `json:"kept"` // the name under which the server keeps the data that was replaced
}

// A BindingRequest binds an app to a service in its project.
type BindingRequest struct {
	Name string `json:"name,omitempty"` // as in app.ServiceBinding
}

// A BindingResult says what binding or unbinding has done.
type BindingResult struct {
	Deferred bool   `json:"deferred,omitempty"` // the app doesn't exist, so the change applies when it's created
	Changed  bool   `json:"changed,omitempty"`  // a rollout of the app has begun
	Variable string `json:"variable,omitempty"` // the variable with a managed database's URL

	// Heir is the database that has taken over Variable from one that was unbound, if any. It also keeps its own variable.
	Heir string `json:"heir,omitempty"`
}
