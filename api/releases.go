package api

// ReleaseFiles are the Compose files or app files of a release, with the files that they include.
type ReleaseFiles struct {
	Files    map[string]string `json:"files,omitempty" secret:"value"` // contents by relative path, such as compose.yaml
	ReadOnly string            `json:"read_only,omitempty"`            // why they can't be edited on the brain, with advice
	Note     string            `json:"note,omitempty"`                 // what would undo an edit

	Command string `json:"command,omitempty"` // with ReadOnly: deploys the next version, in the directory that has the source
}

// A ReleaseEdit deploys a changed version of ReleaseFiles.
type ReleaseEdit struct {
	Files     map[string]string `json:"files" secret:"value"`               // all files, including the unchanged ones
	Variables map[string]string `json:"variables,omitempty" secret:"value"` // become the project's if the deploy succeeds
	Prune     bool              `json:"prune,omitempty"`                    // remove the apps that are in no file, but not their volumes
	Reset     bool              `json:"reset,omitempty"`                    // undo the settings that were made by hand
}

// ProjectContents names the things that are removed with a project, and its volumes.
type ProjectContents struct {
	Apps       []string          `json:"apps,omitempty"`       // including databases
	Schedules  []string          `json:"schedules,omitempty"`  // by full name
	Tasks      []string          `json:"tasks,omitempty"`      // by full name
	Repository string            `json:"repository,omitempty"` // the URL of the repository that the project follows
	Volumes    map[string]string `json:"volumes,omitempty"`    // their names by ID
}

// A ProjectRemoval says which data is deleted with a project.
type ProjectRemoval struct {
	Volumes []string `json:"volumes,omitempty"` // the IDs of the project's volumes to delete; all others are kept
}
