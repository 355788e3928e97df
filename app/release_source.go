package app

import (
	"encoding/json"
	"path"
)

// MaxSourceBytes limits a ReleaseSource, as JSON.
const MaxSourceBytes = 512 << 10

// A ReleaseSource is what a release was made from: enough to load the apps again with other variables. It has no build
// contexts, no files of secrets, and nothing that services mount. Paths are absolute, with slashes, and as they were on the
// machine that had the files.
type ReleaseSource struct {
	Set string `json:"set,omitempty"` // see App.ApplySet
	App string `json:"app,omitempty"` // the only app, if the source is a Dockerfile or for buildpacks; then there are no files

	Author SourceAuthor `json:"author,omitzero"` // set by the brain

	Parts []SourcePart         `json:"parts,omitempty"` // in the order of loading
	Files []SourceFile         `json:"files,omitempty"` // the files that the parts refer to
	Apps  map[string]AppInputs `json:"apps,omitempty"`  // by name
	Home  string               `json:"home,omitempty"`  // the directory that ~ stands for

	LogDrains string `json:"log_drains,omitempty"` // a digest of the log drains in the files

	SkipUnsupported bool `json:"skip_unsupported,omitempty"` // unsupported parts of Compose files were ignored
	TooLarge        bool `json:"too_large,omitempty"`        // the files exceed MaxSourceBytes, and were left out

	Variables []string `json:"variables,omitempty"`  // the sorted names of the variables that the source uses; * stands for all
	BuildArgs []string `json:"build_args,omitempty"` // likewise, for the build of App

	// Remembered moves to the project's variables when the release succeeds. Nil leaves them as they are.
	Remembered *Remembered `json:"remembered,omitempty"`
}

// A SourceAuthor says who chose the content of a ReleaseSource. Deploying the source again gives it no more rights than they have.
type SourceAuthor struct {
	User    string         `json:"user"`              // see Release
	UserID  string         `json:"user_id,omitempty"` // see Release
	Trigger ReleaseTrigger `json:"trigger"`           // how the source came to the brain

	Repository string `json:"repository,omitempty"` // see Release
	Commit     string `json:"commit,omitempty"`     // see Release
}

// A SourcePart is an app file, or the Compose files that are merged into one project.
type SourcePart struct {
	Dir     string            `json:"dir"`               // where relative paths start
	Files   []SourceFile      `json:"files"`             // later files override earlier files
	Compose map[string]string `json:"compose,omitempty"` // options such as COMPOSE_PROFILES; empty for an app file
}

// A SourceFile is a file or directory of a ReleaseSource.
type SourceFile struct {
	Path    string `json:"path"`                             // see ReleaseSource
	Content string `json:"content,omitempty" secret:"value"` // empty if loading only needs the file to exist
	IsDir   bool   `json:"is_dir,omitempty"`                 // the content of a directory is never kept
}

// AppInputs describe what an app got from files that a ReleaseSource doesn't have.
type AppInputs struct {
	Mounts string `json:"mounts,omitempty"` // a digest of the paths that are mounted or copied
	Build  string `json:"build,omitempty"`  // a digest of the build's options
	Image  string `json:"image,omitempty"`  // a digest of the name of the image in the files
	Cell   string `json:"cell,omitempty"`   // the cell that the app is bound to, such as by a mounted directory

	Edition string `json:"edition,omitempty"` // the Declared.Edition that the files describe
	Skipped bool   `json:"skipped,omitempty"` // the files change more than its image, but the deploy has left it out
}

// Size returns the size of s as JSON, in bytes.
func (s ReleaseSource) Size() int {
	data, _ := json.Marshal(s) // it only has strings and booleans
	return len(data)
}

// Validate returns an ErrInvalid unless s can be stored.
func (s ReleaseSource) Validate() error {
	if size := s.Size(); size > MaxSourceBytes {
		return Invalid("the source of the release has %d bytes: the limit is %d", size, MaxSourceBytes)
	}
	for _, f := range s.Files {
		if !path.IsAbs(f.Path) {
			return Invalid("invalid file %s in the source of the release: use an absolute path", quote(f.Path))
		}
	}
	return nil
}
