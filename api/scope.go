package api

import (
	"cmp"
	"slices"

	"lattice/app"
)

// A Scope says how the server finds the projects that a request concerns, to which the caller must have access. The
// zero value refuses everybody.
type Scope int

// Scopes. A path that names an object in another project is not found, whether or not the object exists.
const (
	WholeCluster  Scope = iota + 1 // closed to users who are limited to projects
	NoProject                      // the endpoint concerns nothing that belongs to a project
	ByName                         // :name is NAME.PROJECT
	ByProject                      // the path's parameter is a project
	ByVolume                       // :id is a volume
	ByVolumeGroup                  // :id is a volume, and the request affects the volume's whole group
	ByDeploy                       // :id is a deploy
	ByOperation                    // :id is an app.Operation
	ByBody                         // Endpoint.Subjects finds the projects; Subjects can also supplement a path's scope
	ByFilter                       // Endpoint.Filter leaves out other projects
	ByHandler                      // the handler checks, for the reason in Operation.OwnCheck
)

// Subjects are the objects named in the body of a request. Empty fields name nothing.
type Subjects struct {
	NewName string   // the unique name of the object to create; forbidden without access
	WorksIn string   // a project; forbidden without access
	Project string   // not found without access
	Names   []string // unique names, such as app names; not found without access
	Volumes []string // IDs; not found if inaccessible or missing
	Cluster bool     // only for admins
}

// creates returns the Subjects of a request for something new. Without a name, that is in the default project.
func creates(name string) Subjects {
	if name == "" {
		return worksIn(app.DefaultProject)
	}
	return Subjects{NewName: name}
}

func worksIn(project string) Subjects { return Subjects{WorksIn: cmp.Or(project, app.DefaultProject)} }

func backupSubjects(s app.BackupScope) Subjects {
	return Subjects{Project: s.Project, Cluster: s.Cluster}
}

// volumeNamed returns the Subjects for the key of a volume, which need not exist. The handler refuses a malformed one.
func volumeNamed(text string) Subjects {
	key, err := app.ParseVolumeKey(text)
	if err != nil {
		return Subjects{}
	}
	return Subjects{Names: []string{key.Owner()}}
}

// byProject returns a filter for a list whose elements each belong to a project, or with "" to the cluster.
func byProject[T any](project func(T) string) func(app.Principal, []T) []T {
	return func(who app.Principal, all []T) []T {
		return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return project(v) == "" || !who.HasProject(project(v)) })
	}
}

// byName is byProject for elements that have a unique name, or belong to something that has one.
func byName[T any](name func(T) string) func(app.Principal, []T) []T {
	return byProject(func(v T) string { return app.ProjectOf(name(v)) })
}

var visibleNames = byProject(app.ProjectOf)

func visibleRoutes(who app.Principal, all []app.RouteStatus) (visible []app.RouteStatus) {
	for _, r := range all {
		r.Apps = visibleNames(who, r.Apps)
		r.Backends = byName(func(b app.BackendStatus) string { return b.App })(who, r.Backends)
		if len(r.Apps) > 0 {
			visible = append(visible, r)
		}
	}
	return visible
}

func visibleMoves(who app.Principal, st app.RebalanceStatus) app.RebalanceStatus {
	st.Moves = byName(func(m app.RebalanceMove) string { return m.App })(who, st.Moves)
	return st
}

func visibleVolumes(who app.Principal, all []app.VolumeStatus) []app.VolumeStatus {
	visible := byName(app.VolumeStatus.Owner)(who, all)
	for i, v := range visible {
		visible[i].Apps = visibleNames(who, v.Apps)
	}
	return visible
}

// visibleBackupStatus includes the cluster's plan, which covers every project, but not its error, which may name other projects.
func visibleBackupStatus(who app.Principal, st app.BackupStatus) app.BackupStatus {
	st.Plans = slices.DeleteFunc(slices.Clone(st.Plans), func(p app.BackupPlan) bool { return !p.Cluster && !who.HasProject(p.Project) })
	for i, p := range st.Plans {
		if p.Cluster && p.Error != "" {
			st.Plans[i].Error = "some of the cluster's data wasn't backed up: ask an admin for the details"
		}
	}

	st.Repositories = byProject(func(r app.BackupRepository) string { return r.Project })(who, st.Repositories)
	return st
}

// visibleImages returns the images that belong to a user's projects or are used by their apps.
func visibleImages(who app.Principal, all []app.StoredImage) (visible []app.StoredImage) {
	for _, image := range all {
		image.UsedBy = visibleNames(who, image.UsedBy)
		image.TaggedIn = byProject(func(project string) string { return project })(who, image.TaggedIn)

		belongs := len(image.TaggedIn) > 0
		if repo, inCluster := app.ClusterRepo(image.Name); inCluster {
			belongs = who.HasRepo(repo)
		}
		if belongs || len(image.UsedBy) > 0 {
			visible = append(visible, image)
		}
	}

	return visible
}
