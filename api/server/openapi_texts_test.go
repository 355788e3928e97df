package server

import (
	"lattice/app"
	"lattice/app/sessions"
)

// otherTypes are in no body, but descriptions refer to them.
var otherTypes = []any{sessions.Request{}, sessions.Control{}, sessions.End{}, app.BuildResult{}}

// pathParameters are found by "RESOURCE NAME" for all paths that begin with /RESOURCE, or else by name.
var pathParameters = map[string]string{
	"name":                 "`NAME.PROJECT`, or `NAME` in the project `default`.",
	"client":               "The other app, as `NAME.PROJECT`.",
	"host":                 "The registry's host name, with its port if it has one.",
	"os":                   "The operating system: `linux`, `darwin` or `windows`.",
	"arch":                 "The architecture: `amd64` or `arm64`.",
	"join arch":            "The architecture: `amd64` or `arm64`, or as `uname -m` prints it.",
	"profile":              "`profile` (CPU), `trace`, `heap`, `allocs`, `goroutine` or `threadcreate`.",
	"secret":               "The secret's name.",
	"service":              "The name of a service in the app's project, without `.PROJECT`.",
	"session":              "The session's ID.",
	"builds name":          "The name of the build's task.",
	"catalogs name":        "The catalogue's name.",
	"template":             "The template's name.",
	"cells id":             "The cell's ID.",
	"deploys id":           "The deploy's ID.",
	"named-tokens id":      "The token's ID.",
	"operations id":        "The operation's ID.",
	"silences id":          "The silence's ID.",
	"domains name":         "The domain, such as `example.com`.",
	"features name":        "The feature's name.",
	"forks name":           "The name of the fork's project.",
	"projects name":        "The project's name.",
	"ssh-keys name":        "The key's name, or `USER:NAME` if several users have a key with that name.",
	"brains name":          "The brain's name.",
	"tokens id":            "The join token's ID.",
	"users name":           "The user's name.",
	"volume-backups name":  "The backup's name.",
	"volumes snapshot":     "The snapshot's `name`, from `GET /volumes`.",
	"volumes id":           "The volume's `id`, from `GET /volumes`.",
	"repositories project": "The project's name.",
	"variables project":    "The project's name.",
}

// errorCodes describes the codes of api.ErrorBody.
var errorCodes = map[string]string{
	"malformed":          "the body isn't valid JSON, has an unknown field, or has a value of the wrong type",
	"too_large":          "the body is too large",
	"method_not_allowed": "the path doesn't support this method",
	"forbidden":          "the caller's role, projects or permissions don't allow this",
	"too_many":           "the caller has too many open requests or failed logins; see `Retry-After`",
	"unauthorized":       "the credentials are missing, wrong or expired",
	"port_in_use":        "a route's port is in use",
	"quota":              "the change would exceed a project's quota",
	"invalid":            "a value isn't allowed",
	"not_found":          "it doesn't exist, or is in a project that the caller has no access to",
	"exists":             "the name is taken",
	"conflict":           "the current state doesn't allow this, or has changed since it was read",
	"image":              "the image can't be found or pulled",
	"disk_full":          "the brain's disk is full",
	"unavailable":        "the brain can't do this right now; see `Retry-After`",
	"timeout":            "something that the brain waited for took too long",
	"internal":           "an unexpected error, with details in the brain's log",
}

// requiredInRequests lists the fields that requests must have. Of types that are only in responses, all fields are
// required that are never omitted.
var requiredInRequests = map[string][]string{
	"App": {"image"}, "UpdateRequest": {"app"}, "ScaleRequest": {"instances"}, "FeatureRequest": {"enabled"}, "Task": {"spec"},
	"Schedule": {"name", "cron", "task"}, "SecretContent": {"content"}, "UserRequest": {"name"}, "SSHKeyRequest": {"key"},
	"SnapshotCloneRequest": {"volume"}, "AlertReceiver": {"url"}, "Silence": {"until"},
	"ForkRequest": {"name"}, "CatalogSource": {"url"}, "TemplateRequest": {"template", "project"},
	"VolumeMoveRequest": {"cell"}, "LogDrain": {"url"}, "BuildRequest": {"image"}, "SessionRequest": {"kind"},
}
