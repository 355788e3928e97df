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
	Revision uint64 `json:"revision"` // 0: the previous revision

	Data app.DataChoice `json:"data,omitempty"` // requires Revision 0; if empty, the volumes are unchanged

	Only []string `json:"only,omitempty"` // as in app.ProjectRollback

	// IfWaiting refuses to restore the data unless an instance still waits for that choice after a failed update. It keeps
	// outdated advice from undoing a later update.
	IfWaiting bool `json:"if_waiting,omitempty"`
}

// A RestartRequest replaces containers.
type RestartRequest struct {
	Index *int `json:"index,omitempty"` // of the instance; nil: all instances, a few at a time
}

// A FeatureRequest enables or disables a feature.
type FeatureRequest struct {
	Enabled *bool `json:"enabled"` // false disables the feature
}

// A ProjectChange changes settings of a project. The zero value changes nothing.
type ProjectChange struct {
	Allow    []app.Permission `json:"allow,omitempty"`    // added to app.Project.Allowed
	Disallow []app.Permission `json:"disallow,omitempty"` // removed from app.Project.Allowed
	// Repository makes Allow and Disallow change the permissions of a repository instead, see app.Project.Repositories.
	Repository string `json:"repository,omitempty"`

	Egress *app.Egress `json:"egress,omitempty"` // replaces app.Project.Egress; with the rule "any" there is no limit

	AddDomains    []string `json:"add_domains,omitempty"`    // added to app.Project.Domains
	RemoveDomains []string `json:"remove_domains,omitempty"` // removed from app.Project.Domains

	AllowNetworks    []string `json:"allow_networks,omitempty"`    // added to app.Project.Networks
	DisallowNetworks []string `json:"disallow_networks,omitempty"` // removed from app.Project.Networks

	Quota       *QuotaChange     `json:"quota,omitempty"`
	SharedQuota *app.SharedQuota `json:"shared_quota,omitempty"` // replaces app.Project.SharedQuota
}

// Apply returns p with the change.
func (c ProjectChange) Apply(p app.Project) app.Project {
	if c.Quota != nil {
		p = c.Quota.Apply(p)
	}
	if c.SharedQuota != nil {
		p.SharedQuota = *c.SharedQuota
	}
	if c.Egress != nil {
		p = p.WithEgress(*c.Egress)
	}

	p = p.WithNetworks(c.AllowNetworks, c.DisallowNetworks)
	if c.Repository != "" {
		return p.WithRepositoryPermissions(c.Repository, c.Allow, c.Disallow).WithDomains(c.AddDomains, c.RemoveDomains)
	}
	return p.WithPermissions(c.Allow, c.Disallow).WithDomains(c.AddDomains, c.RemoveDomains)
}

// A SleepChange changes when and how the apps of a project sleep. Nil fields change nothing.
type SleepChange struct {
	After *app.Duration  `json:"after,omitempty"` // replaces app.Project.SleepAfter; 0: never
	Mode  *app.SleepMode `json:"mode,omitempty"`  // replaces app.Project.SleepMode
}

// Apply returns p with the change.
func (c SleepChange) Apply(p app.Project) app.Project {
	if c.After != nil {
		p.SleepAfter = *c.After
	}
	if c.Mode != nil {
		p.SleepMode = *c.Mode
	}
	return p
}

// A ProjectChangePlan is what a ProjectChange would do besides changing settings.
type ProjectChangePlan struct {
	DeletesForGood []app.KeptData `json:"deletes_for_good,omitempty"` // the deleted data that the quota would have no room for
}

// NoLimit removes a limit in a QuotaChange.
const NoLimit = -1

// A QuotaChange changes the quota of a project. Nil fields change nothing.
type QuotaChange struct {
	MemoryMB        *int `json:"memory_mb,omitempty"`         // MiB, or NoLimit
	Instances       *int `json:"instances,omitempty"`         // a number, or NoLimit
	Volumes         *int `json:"volumes,omitempty"`           // a number, or NoLimit
	VolumeMB        *int `json:"volume_mb,omitempty"`         // MiB, or NoLimit
	ImageMB         *int `json:"image_mb,omitempty"`          // MiB, or NoLimit
	DefaultMemoryMB *int `json:"default_memory_mb,omitempty"` // NoLimit means Lattice's default
	BuildMemoryMB   *int `json:"build_memory_mb,omitempty"`   // likewise
	BuildDiskMB     *int `json:"build_disk_mb,omitempty"`     // likewise
}

// Apply returns p with the change.
func (c QuotaChange) Apply(p app.Project) app.Project {
	set := func(limit **int, to *int) {
		if to != nil && *to == NoLimit {
			*limit = nil
		} else if to != nil {
			*limit = to
		}
	}

	set(&p.Quota.MemoryMB, c.MemoryMB)
	set(&p.Quota.Instances, c.Instances)
	set(&p.Quota.Volumes, c.Volumes)
	set(&p.Quota.VolumeMB, c.VolumeMB)
	set(&p.Quota.ImageMB, c.ImageMB)

	setDefault := func(mb, to *int) {
		if to != nil && *to == NoLimit {
			*mb = 0
		} else if to != nil {
			*mb = *to
		}
	}
	setDefault(&p.DefaultMemoryMB, c.DefaultMemoryMB)
	setDefault(&p.BuildMemoryMB, c.BuildMemoryMB)
	setDefault(&p.BuildDiskMB, c.BuildDiskMB)
	return p
}
