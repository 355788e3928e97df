package manifest

import "lattice/app"

// A WatchRule says how 'compose watch' reacts when local files change. At least one action is set.
type WatchRule struct {
	Path    string   // a file or directory, absolute
	Include []string // patterns as in .dockerignore, relative to Path; empty: all
	Ignore  []string // patterns to exclude, in the same form as Include

	Target      string // copy changes to this path in the containers; empty: don't
	InitialSync bool   // copy all files when watching begins
	Rebuild     bool
	Restart     bool
	Exec        app.Hook // runs after the copy, if a command is set
}
