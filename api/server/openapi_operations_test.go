package server

import (
	"lattice/api"
	"lattice/app"
)

// An operation has what openapi.yaml says about a route, except for what the route table and the handler's source
// tell: roles, parameters and request headers.
type operation struct {
	route   string // "METHOD PATH", without /api/v1
	id      string // generated clients use it as a function name, so don't change it
	text    string // the summary; after the first ". " follows the description
	request any    // a value of the body's type, or a media; nil: no body
	replies []reply
}

// A reply is a successful response. Replies with the same status are alternatives.
type reply struct {
	status int
	text   string
	media
}

// A media is a body of some media type.
type media struct {
	kind  string // empty: no body
	value any    // of the type of the body, or of each value of a stream; nil: not JSON
}

const (
	jsonType   = "application/json"
	sseType    = "text/event-stream"
	binaryType = "application/octet-stream"
)

func ok(v any, text string) []reply      { return []reply{{200, text, media{jsonType, v}}} }
func created(v any, text string) []reply { return []reply{{201, text, media{jsonType, v}}} }
func lines(v any, text string) []reply   { return []reply{{200, text, media{ndjson, v}}} }
func file(kind, text string) []reply     { return []reply{{200, text, media{kind, nil}}} }
func done(text string) []reply           { return []reply{{204, text, media{}}} }

func watchable(v any, text string) []reply {
	return append(ok(v, text), lines(v, "With `watch=true`, a stream that repeats it after every change.")...)
}

func orDryRun(real []reply) []reply {
	return append(real, ok(app.DryRun{}, "With `dry_run=true`, a `DryRun` that says where instances would be placed.")...)
}

var (
	changedApp     = ok(app.App{}, "The app after the change.")
	logLines       = lines(app.LogLine{}, "A stream of log lines.")
	snapshotSet    = lines(app.SnapshotSet{}, "A stream whose only line is the result, or an `ErrorBody`.")
	volumeProgress = lines(app.VolumeProgress{}, "A stream of progress reports. The last line is the result, or an `ErrorBody`.")
	webSocket      = []reply{{101, "A WebSocket with the frames of a session. See Sessions in the introduction.", media{}}}
)

// operations has an entry for every route, by tag.
var operations = map[string][]operation{
	"apps": {
		{"POST /apps", "createApp", "Create an app. It gets one instance and 128 MiB of memory unless the request says otherwise. " +
			"The instances start after the response.", app.App{}, orDryRun(created(app.App{}, "The new app, with its defaults."))},
		{"GET /apps", "listApps", "List apps", nil, watchable([]app.Status{}, "The apps with their instances, sorted by name.")},
		{"GET /apps/:name", "getApp", "Get an app and its instances. The values of its environment can be secrets.",
			nil, watchable(app.Status{}, "The app with its instances.")},
		{"PUT /apps/:name", "updateApp", "Update an app. This replaces its whole specification: get the app, change it, and send it " +
			"back with the same `revision`. If the app has changed in between, the error is `conflict`. Changes that need new " +
			"containers start a rollout, which continues after the response; watch the app's `rollout` to follow it.",
			api.UpdateRequest{}, orDryRun(changedApp)},
		{"DELETE /apps/:name", "removeApp", "Remove an app", nil, done("The app was removed. Its instances are still stopping.")},
		{"PUT /apps/:name/instances", "scaleApp", "Set the number of instances", api.ScaleRequest{}, orDryRun(changedApp)},
		{"PUT /apps/:name/clients/:client", "connectApp", "Let an app in another project connect to this app", nil, changedApp},
		{"DELETE /apps/:name/clients/:client", "disconnectApp", "Stop an app in another project from connecting", nil, changedApp},
		{"GET /apps/:name/settings", "getAppSettings", "Get an app's settings as text",
			nil, ok([]app.Setting{}, "The main settings, and all others that don't have their default value.")},
		{"GET /apps/:name/revisions", "listRevisions", "List an app's revisions",
			nil, ok([]app.ComparedRevision{}, "The revisions with their changes, newest first.")},
		{"POST /apps/:name/rollback", "rollBackApp", "Roll back to an earlier revision", api.RollbackRequest{}, changedApp},
		{"POST /apps/:name/restart", "restartApp", "Restart one or all instances", api.RestartRequest{}, changedApp},
		{"POST /apps/:name/stop", "stopApp", "Stop an app. Its instances are still stopping when the response arrives.", nil, changedApp},
		{"POST /apps/:name/start", "startApp", "Start a stopped app", nil, changedApp},
		{"POST /apps/:name/orders", "orderApp", "Start, stop, restart, signal or pause the containers of a Compose service, and keep them",
			app.Order{}, changedApp},
		{"POST /apps/:name/promote", "promoteApp", "Continue a paused canary rollout", nil, changedApp},
		{"GET /apps/:name/exec", "execInApp", "Open a session in an instance", nil, webSocket},
		{"GET /routes", "listRoutes", "List routes",
			nil, ok([]app.RouteStatus{}, "The routes with their instances, sorted by host and path.")},
	},
	"tasks": {
		{"POST /tasks", "createTask", "Run a task. Its `spec` is an app without instances, health checks and routes. The name is " +
			"optional. Responses never include the values of a task's environment, and only the host of its `callback_url`.",
			app.Task{}, created(app.Task{}, "The new task.")},
		{"GET /tasks", "listTasks", "List tasks", nil, watchable([]app.Task{}, "The tasks without their results, newest first.")},
		{"GET /tasks/:name", "getTask", "Get a task", nil, watchable(app.Task{}, "The task.")},
		{"POST /tasks/:name/cancel", "cancelTask", "Cancel a task", nil, ok(app.Task{}, "The task. Its container is still stopping.")},
		{"DELETE /tasks/:name", "deleteTask", "Delete a task", nil, done("The task was deleted. Its container is still stopping.")},
		{"GET /tasks/:name/exec", "execInTask", "Open a session in a task's container", nil, webSocket},
		{"POST /schedules", "createSchedule", "Run a task on a schedule", app.Schedule{}, created(app.Schedule{}, "The new schedule.")},
		{"GET /schedules", "listSchedules", "List schedules", nil, watchable([]app.Schedule{}, "The schedules, sorted by name.")},
		{"GET /schedules/:name", "getSchedule", "Get a schedule", nil, watchable(app.Schedule{}, "The schedule.")},
		{"DELETE /schedules/:name", "removeSchedule", "Remove a schedule", nil, done("The schedule was removed. Its tasks are kept.")},
	},
	"images": {
		{"POST /builds", "createBuild", "Build an image. A build uses a Dockerfile or buildpacks. It runs as a task, with the same " +
			"logs, states and cancellation, and its `result` is a `BuildResult` as JSON. It fails unless its source is uploaded " +
			"within 10 minutes.", app.BuildRequest{}, created(app.Task{}, "The build's task, which waits for the source.")},
		{"GET /builds", "listBuilds", "List builds", nil, watchable([]app.Task{}, "The tasks that build images, newest first.")},
		{"PUT /builds/:name/source", "uploadSource", "Upload a build's source. The body is a gzipped tar archive. The brain passes it " +
			"on to the cell without storing it.", media{"application/gzip", nil}, done("The build has received the source.")},
		{"GET /images", "listImages", "List images", nil, ok([]app.StoredImage{}, "The images in the brain's registry, sorted by name.")},
		{"POST /images/prune", "pruneImages", "Delete unused images", api.PruneRequest{}, ok(app.PruneResult{}, "What was deleted.")},
		{"GET /images/tags", "listImageTags", "List the image tags of a project", nil, ok([]app.ImageTag{}, "The tags that the project has.")},
		{"POST /images/tag", "tagImage", "Move a project's tag to an image that was built", api.TagRequest{}, done("The tag was moved.")},
		{"POST /images/untag", "untagImage", "Remove a project's tag", api.TagName{}, done("The tag was removed.")},
		{"POST /images/pull", "pullImage", "Pull an image for a project", api.PullRequest{}, ok(app.ImageTag{}, "The project's tag.")},
		{"POST /images/push", "pushImage", "Push a project's image to the registry in its name", api.TagName{}, done("The image was pushed.")},
		{"GET /images/allowed", "getAllowedImages", "Get the list of allowed images", nil, ok(api.AllowedImages{}, "The allowed images.")},
		{"PUT /images/allowed", "setAllowedImages", "Set the list of allowed images", api.AllowedImages{}, done("The list was replaced.")},
		{"GET /registries", "listRegistries", "List external registries", nil, ok([]app.Registry{}, "The registries, without passwords.")},
		{"PUT /registries/:host", "setRegistry", "Add or replace an external registry", app.Registry{}, done("The registry was saved.")},
		{"DELETE /registries/:host", "removeRegistry", "Remove an external registry", nil, done("The registry was removed.")},
	},
	"volumes": {
		{"GET /volumes", "listVolumes", "List volumes", nil, ok([]app.VolumeStatus{}, "The volumes, sorted by app, name and index.")},
		{"GET /volume-settings", "showVolumeSettings", "Show the cluster's settings for volumes", nil,
			ok(app.VolumeSettings{}, "The settings. Projects, apps and volumes can have their own.")},
		{"PATCH /volume-settings", "changeVolumeSettings",
			"Change the settings of volumes, a project or the cluster. The error is `conflict` if that would delete snapshots.",
			app.VolumeSettingsChange{}, done("The settings were saved, and the cells will follow them.")},
		{"DELETE /volumes/:id", "removeVolume", "Delete a volume and its data. The error is `conflict` while an instance uses it.",
			nil, done("The volume's cell will delete it.")},
		{"POST /volumes/:id/backup", "backUpVolume", "Back up a volume", api.VolumeBackupRequest{}, volumeProgress},
		{"POST /volumes/:id/snapshots", "takeSnapshot", "Take a snapshot of volumes, all at one moment", api.SnapshotRequest{}, snapshotSet},
		{"DELETE /volumes/:id/snapshots/:snapshot", "removeSnapshot", "Delete a snapshot", nil, done("The snapshot was deleted.")},
		{"POST /volumes/:id/snapshots/:snapshot/rollback", "rollBackVolume",
			"Roll volumes back to a snapshot. What that replaces is kept as another one.", api.SnapshotRequest{}, snapshotSet},
		{"POST /volumes/:id/snapshots/:snapshot/clone", "cloneSnapshot", "Open a snapshot as a new volume",
			api.SnapshotCloneRequest{}, snapshotSet},
		{"POST /volumes/:id/move", "moveVolume", "Move a volume to another cell, with those that are used together with it",
			api.VolumeMoveRequest{}, volumeProgress},
		{"GET /volumes/:id/failover", "planVolumeFailover",
			"Say what a failover would lose. The error is `conflict` if the volume's cell is up, or there is no copy.",
			nil, ok(app.VolumeFailover{}, "What a failover would do now.")},
		{"POST /volumes/:id/failover", "failOverVolume", "Make a copy take over from the volume's lost cell, once its lease has ended",
			app.VolumeFailoverRequest{}, lines(app.VolumeFailover{}, "One line, when it's done: the result, or an `ErrorBody`.")},
		{"PUT /volumes/:id/backups", "scheduleVolumeBackups", "Schedule a volume's backups",
			app.VolumeBackupPlan{}, done("The plan was saved.")},
		{"GET /volume-backups", "listVolumeBackups", "List volume backups", nil, ok([]app.VolumeBackup{}, "The backups.")},
		{"POST /volume-backups/:name/restore", "restoreVolume", "Restore a volume from a backup",
			api.VolumeRestoreRequest{}, volumeProgress},
		{"POST /volumes/:id/undo-restore", "undoRestore", "Put a volume that a restore has replaced back in its place",
			api.VolumeUndoRequest{}, volumeProgress},
		{"DELETE /volume-backups/:name", "removeVolumeBackup", "Delete a volume backup", nil, done("The backup was deleted.")},
		{"POST /volume-backups", "backUp", "Back up volumes, a project or the cluster. A project's data is taken at one moment.",
			api.BackupRequest{}, volumeProgress},
		{"GET /backup-status", "getBackupStatus", "Show the plans and checks of backups", nil, ok(app.BackupStatus{}, "Their state.")},
		{"PUT /backup-plans", "scheduleBackups", "Schedule the backups of a project or the cluster",
			api.BackupPlanRequest{}, done("The plan was saved.")},
		{"POST /backup-checks", "checkBackups", "Read all data of the backups of a project or the cluster, to find damage",
			app.BackupScope{}, volumeProgress},
		{"PUT /backup-passphrase", "setBackupPassphrase", "Set the passphrase of backups. It can't be read back.",
			api.BackupPassphrase{}, done("The passphrase was saved.")},
	},
	"secrets": {
		{"GET /secrets", "listSecrets", "List secrets", nil, ok([]app.Secret{}, "The secrets without their content, sorted by name.")},
		{"PUT /secrets/:name", "setSecret", "Create or change a secret", api.SecretContent{}, ok(api.SecretChange{}, "What has changed.")},
		{"DELETE /secrets/:name", "removeSecret", "Remove a secret. The error is `conflict` while it is in use.",
			nil, done("The secret was removed.")},
		{"GET /services", "listServices", "List services", nil, ok([]app.Service{}, "The services, without their credentials.")},
		{"GET /services/:name", "getService", "Get a service", nil, ok(app.Service{}, "The service with its credentials.")},
		{"PUT /services/:name", "setService", "Create or change a service", app.ServiceSpec{}, ok(api.SecretChange{}, "What has changed.")},
		{"DELETE /services/:name", "removeService", "Remove a service. The error is `conflict` while it is in use.",
			nil, done("The service was removed.")},
	},
	"logs": {
		{"GET /apps/:name/logs", "getLogs", "Read the logs of an app or task", nil, logLines},
		{"GET /logs", "searchLogs", "Read the logs of several apps or projects", nil, logLines},
		{"GET /debug-logs", "getDebugLogs", "Read Lattice's own logs from all nodes", nil, logLines},
		{"GET /events", "getEvents", "Read the event journal", nil, append(lines(app.Event{}, "A stream of events, oldest first."),
			reply{200, "Clients that accept `text/event-stream` get server-sent events; a final error has the type `end`.",
				media{sseType, app.Event{}}})},
		{"GET /history", "getMetrics", "Get the recent metrics of an app or cell", nil, ok(api.MetricsSeries{}, "The metrics.")},
		{"GET /metrics", "scrapeMetrics", "Get the current metrics for Prometheus",
			nil, file("text/plain", "The metrics. Users who are limited to projects only get those of their apps and volumes.")},
		{"GET /live", "watchCluster", "Watch apps, instances and cells", nil,
			[]reply{{200, "Server-sent events: first the complete state, then changes.", media{sseType, api.LiveState{}}}}},
		{"GET /deploys", "listDeploys", "List the deploys that the brain has run", nil, ok([]app.Deploy{}, "The last deploys, newest first.")},
		{"POST /deploys", "startDeploy", "Deploy a Compose file or other files. The brain runs the engine of `ltc apply` on them.",
			app.DeployRequest{}, []reply{{202, "The deploy, which goes on in the background.", media{jsonType, app.Deploy{}}}}},
		{"POST /deploys/plan", "planDeploy", "Find out what a deploy would do",
			app.DeployRequest{}, ok(app.DeployPlan{}, "The plan, or what is wrong with the files.")},
		{"GET /deploys/:id", "getDeploy", "Get a deploy", nil, ok(app.Deploy{}, "The deploy.")},
		{"GET /deploys/:id/output", "getDeployOutput", "Get the output of a deploy", nil, ok(app.DeployOutput{}, "The next lines.")},
		{"POST /deploys/:id/cancel", "cancelDeploy", "Cancel a deploy", nil, done("The deploy stops, and its changes are reverted.")},
		{"GET /log-drains", "listLogDrains", "List log drains", nil, ok([]app.LogDrainStatus{}, "The log drains, without their secrets.")},
		{"PUT /log-drains/:name", "setLogDrain", "Add or replace a log drain. Only admins can change one that is for all projects.",
			app.LogDrain{}, ok(api.LogDrainChange{}, "Whether anything has changed.")},
		{"DELETE /log-drains/:name", "removeLogDrain", "Remove a log drain", nil, done("The log drain was removed.")},
	},
	"repositories": {
		{"GET /repositories", "listRepositories", "List the Git repositories that projects follow",
			nil, ok([]app.RepositoryStatus{}, "The repositories, without their secrets.")},
		{"GET /repositories/:project", "getRepository", "Get a project's repository", nil, ok(app.RepositoryStatus{}, "The repository.")},
		{"PUT /repositories/:project", "setRepository", "Add or replace a project's repository. It fails unless the branch can be read.",
			app.Repository{}, append(ok(app.RepositoryStatus{}, "The repository. Its deploy goes on in the background."),
				ok(app.DeployPlan{}, "With `dry_run=true`, a `DeployPlan`.")...)},
		{"DELETE /repositories/:project", "removeRepository", "Stop following a repository", nil, done("It was removed. The apps stay.")},
		{"POST /repositories/:project/sync", "syncRepository", "Look for a new commit now",
			nil, ok(app.RepositoryStatus{}, "The repository, once a deploy has begun, or after five seconds.")},
		{"GET /repositories/:project/webhook", "getWebhook", "Get the URL and the secret of a repository's webhook",
			nil, ok(app.RepositoryWebhook{}, "The URL and the secret.")},
		{"POST /repositories/:project/webhook", "sendWebhook", "Announce new commits. The request needs the webhook's secret in " +
			"`X-Gitlab-Token`, or the body's HMAC-SHA256 in `X-Hub-Signature-256` or `X-Gitea-Signature`. The body is otherwise ignored.",
			nil, done("The branch will be read within a second.")},
	},
	"users": {
		{"POST /session", "logIn", "Log a browser in",
			api.LoginRequest{}, ok(api.LoginSession{}, "The session. The response sets its cookie.")},
		{"GET /session", "getSession", "Get the caller's name and role", nil, ok(api.LoginSession{}, "The caller's session.")},
		{"DELETE /session", "logOut", "Log a browser out", nil, done("The session has ended.")},
		{"POST /session/link", "createLoginLink", "Create a login link",
			nil, created(api.LoginLink{}, "A code that works once, for a minute.")},
		{"GET /users", "listUsers", "List users", nil, ok([]api.UserStatus{}, "The users, sorted by name.")},
		{"POST /users", "addUser", "Add a user", api.UserRequest{}, created(api.NewUser{}, "The user with their token.")},
		{"PUT /users/:name", "changeUser", "Change a user's rights, password or token. This ends the user's sessions and streams.",
			api.UserChange{}, ok(api.NewUser{}, "The user, with their token if it is new.")},
		{"DELETE /users/:name", "removeUser", "Remove a user", nil, done("The user was removed, and their sessions have ended.")},
		{"GET /ssh-keys", "listSSHKeys", "List SSH keys", nil, ok([]api.SSHKey{}, "All keys for admins, and their own keys for editors.")},
		{"POST /ssh-keys", "addSSHKey", "Add an SSH key", api.SSHKeyRequest{}, created(api.SSHKey{}, "The new key.")},
		{"DELETE /ssh-keys/:name", "removeSSHKey", "Remove an SSH key", nil, done("The key was removed.")},
	},
	"cells": {
		{"GET /cells", "listCells", "List cells", nil, watchable([]api.CellStatus{}, "The cells, sorted by ID.")},
		{"PUT /cells/:id/drain", "drainCell", "Move all instances off a cell", api.DrainRequest{}, done("The drain has started.")},
		{"DELETE /cells/:id/drain", "undrainCell", "Let a drained cell run instances again", nil, done("The drain has ended.")},
		{"POST /cells/:id/revoke", "revokeCell", "Remove a cell from the cluster", nil, ok(api.CellRevocation{}, "What was revoked.")},
		{"GET /rebalance", "getRebalance", "Get the moves that would balance the cells",
			nil, ok(app.RebalanceStatus{}, "What rebalancing would move, or still has to move.")},
		{"POST /rebalance", "startRebalance", "Start rebalancing",
			api.RebalanceRequest{}, ok(app.RebalanceStatus{}, "The moves, which continue after the response.")},
		{"DELETE /rebalance", "stopRebalance", "Stop rebalancing", nil, done("The remaining moves were canceled.")},
		{"GET /strays", "listStrays", "List strays. A stray is a running container whose app the brain doesn't know.",
			nil, ok([]app.Instance{}, "The strays, sorted by cell.")},
		{"POST /strays/adopt", "adoptStrays", "Adopt strays",
			api.StraysRequest{}, ok([]app.Instance{}, "The instances that are now managed.")},
		{"POST /strays/discard", "discardStrays", "Stop strays",
			api.StraysRequest{}, ok([]app.Instance{}, "The instances that will stop.")},
		{"GET /brains", "listBrains", "List the brains", nil, ok([]app.Brain{}, "The brains, sorted by name.")},
		{"POST /brains", "joinBrain", "Join the cluster as a brain, with a join token for a brain", api.BrainJoinRequest{},
			ok(api.BrainJoinResponse{}, "The brain's credentials.")},
		{"DELETE /brains/:name", "removeBrain", "Remove a brain", nil, done("The removal has begun. It is done when the brain isn't listed.")},
		{"GET /tokens", "listJoinTokens", "List join tokens", nil, ok([]api.JoinTokenStatus{}, "The join tokens, oldest first.")},
		{"POST /tokens", "createJoinToken", "Create a join token", api.JoinTokenRequest{}, created(api.NewJoinToken{}, "The new token.")},
		{"DELETE /tokens/:id", "revokeJoinToken", "Revoke a join token", nil, done("The token was revoked. Cells that have joined stay.")},
		{"POST /gossip/rotate", "rotateGossipKey", "Replace the gossip key. The response arrives when all reachable cells use the new key.",
			nil, ok(api.GossipKeyRotation{}, "Which cells have the new key.")},
	},
	"cluster": {
		{"GET /ping", "ping", "Check that the brain responds", nil, ok(struct{}{}, "An empty object.")},
		{"GET /openapi.yaml", "getOpenAPI", "Get this document", nil, file("application/yaml", "The description of this brain's API.")},
		{"GET /info", "getInfo", "Get the brain's version and addresses", nil, ok(api.Info{}, "Information about the brain.")},
		{"GET /projects", "listProjects", "List projects", nil, ok([]app.Project{}, "The projects that have apps or settings.")},
		{"PATCH /projects/:name", "changeProject", "Change a project's settings", api.ProjectChange{}, ok(app.Project{}, "The project.")},
		{"PUT /projects/:name/follow", "setProjectFollow", "Set which tags a project's apps follow, unless they have settings of their own",
			app.Follow{}, ok(app.Project{}, "The project.")},
		{"PATCH /projects/:name/sleep", "changeProjectSleep", "Change when a project's apps sleep, unless they have settings of their own",
			api.SleepChange{}, ok(app.Project{}, "The project.")},
		{"POST /projects/:name/forget-path", "forgetHostPath", "Let a project's apps leave the cell that has their host path",
			api.ForgetPathRequest{}, done("The apps may start on other cells. No file was changed.")},
		{"GET /domains", "listDomains", "List additional domains. Inside containers, the hosts of routes in these domains resolve to the " +
			"routers.", nil, ok([]string{}, "The domains.")},
		{"PUT /domains/:name", "addDomain", "Add a domain", nil, done("The domain was added.")},
		{"DELETE /domains/:name", "removeDomain", "Remove a domain", nil, done("The domain was removed.")},
		{"GET /features", "listFeatures", "List features", nil, ok([]app.Feature{}, "The features, sorted by name.")},
		{"PUT /features/:name", "setFeature", "Enable or disable a feature", api.FeatureRequest{}, ok(app.Feature{}, "The feature.")},
		{"GET /doctor", "diagnose", "Look for problems in the cluster", nil, ok([]app.Finding{}, "The brain's findings.")},
		{"GET /problems", "listProblems", "List background work that keeps failing",
			nil, ok([]app.Problem{}, "The problems that the caller can see.")},
		{"GET /alerts", "listAlerts", "List the open alerts", nil, ok([]app.Alert{}, "The alerts that the caller can see, the newest first.")},
		{"GET /alert-receivers", "listAlertReceivers", "List the receivers of alerts",
			nil, ok([]app.AlertReceiver{}, "The receivers, without their secrets.")},
		{"POST /alert-receivers", "addAlertReceiver", "Add a receiver of alerts. Only admins can add one for the whole cluster.",
			app.AlertReceiver{}, created(app.AlertReceiver{}, "The receiver, without its secrets.")},
		{"DELETE /alert-receivers/:name", "removeAlertReceiver", "Remove a receiver of alerts", nil, done("The receiver was removed.")},
		{"POST /alert-receivers/:name/test", "testAlertReceiver", "Send a receiver a test message", nil, done("The receiver took it.")},
		{"GET /silences", "listSilences", "List silences", nil, ok([]app.Silence{}, "The silences that haven't ended.")},
		{"POST /silences", "addSilence", "Silence alerts for a while", app.Silence{}, created(app.Silence{}, "The silence.")},
		{"DELETE /silences/:id", "removeSilence", "End a silence", nil, done("The silence has ended.")},
		{"GET /support", "getSupportFiles", "Get the files for a support bundle",
			nil, ok(map[string][]byte{}, "The content of each file by its name, without secrets.")},
		{"GET /store", "getStoreSnapshot", "Download a snapshot of the store", nil, file(binaryType, "A bbolt database.")},
		{"GET /clients/:os/:arch", "downloadClient", "Download ltc", nil, file(binaryType, "The ltc binary for the platform.")},
	},
	"cell-protocol": {
		{"POST /join", "joinCell", "Join the cluster", api.JoinRequest{}, ok(api.JoinResponse{}, "The cell's credentials.")},
		{"POST /cells/:id/certificate", "renewCertificate", "Renew a cell's certificate",
			api.CertificateRenewal{}, ok(api.CertificateRenewal{}, "The new certificate.")},
		{"POST /cells/:id/late-renewal", "renewExpiredCertificate", "Renew a cell's expired certificate, with a signature by its key",
			api.LateRenewal{}, ok(api.CertificateRenewal{}, "The new certificate.")},
		{"GET /cells/:id/membership", "watchMembership", "Watch gossip keys and members",
			nil, lines(api.Membership{}, "A stream with the membership, at once and after every change.")},
		{"POST /cells/:id/ring", "confirmKeyring", "Confirm a gossip keyring",
			api.KeyringConfirmation{}, done("The brain has recorded it.")},
		{"GET /cells/:id/work", "watchDesiredState", "Watch a cell's desired state",
			nil, lines(app.CellDesiredState{}, "A stream with the whole desired state, at once and after every change.")},
		{"POST /cells/:id/report", "sendReport", "Report a cell's instances", app.CellReport{}, done("The report was accepted.")},
		{"PATCH /cells/:id/report", "sendUsageReport", "Report only the usage of a cell's instances. The report has `usage` instead of " +
			"`instances`. The error is `conflict` if the brain needs a full report.", app.CellReport{}, done("The report was accepted.")},
		{"GET /cells/:id/routing", "watchRoutes", "Watch the route table",
			nil, lines(app.RouteUpdate{}, "A stream with the whole table and then its changes. None are skipped.")},
		{"POST /cells/:id/router", "sendRouterReport", "Report the state of a cell's router",
			app.RouterReport{}, done("The report was accepted.")},
		{"POST /cells/:id/acme", "shareACME", "Read, write or lock the ACME certificates that routers share",
			app.ACMERequest{}, ok(app.ACMEResponse{}, "The result of the operation.")},
		{"POST /cells/:id/apps-certificate", "issueAppsCertificate", "Get a certificate for the host names of apps",
			api.CertificateRenewal{}, ok(api.CertificateRenewal{}, "The new certificate.")},
		{"GET /cells/:id/secrets/:secret", "getSecretContent", "Get a secret that an instance on the cell uses",
			nil, ok(api.SecretContent{}, "The secret's content.")},
		{"GET /cells/:id/sessions", "watchPendingSessions", "Watch the sessions that wait for a cell",
			nil, lines([]app.PendingSession{}, "A stream with all waiting sessions, at once and after every change.")},
		{"GET /cells/:id/sessions/:session", "connectSession", "Connect the cell's end of a session", nil, webSocket},
		{"POST /cells/:id/logs", "sendLogs", "Send log lines. Each line has nine tab-separated fields: app, index, GUID, sequence " +
			"number, time in Unix nanoseconds, stream, source, `+` if it is partial, and text.",
			media{"text/plain", nil}, done("The lines were stored.")},
		{"POST /cells/:id/log-cursors", "getLogCursors", "Ask which log lines the brain has. The body lists the GUIDs of containers.",
			[]string{}, ok(map[string]uint64{}, "The last sequence number for each GUID that the brain knows.")},
	},
}

// otherTypes are in no body, but descriptions refer to them.
var otherTypes = []any{app.SessionRequest{}, app.SessionControl{}, app.SessionEnd{}, app.BuildResult{}}

// A parameter is a part of the path, a query parameter or a header.
type parameter struct {
	value any // of its type
	text  string
}

// parameters are found by "ID NAME" for a single operation, by "RESOURCE NAME" for all paths that begin with /RESOURCE,
// or else by name.
var parameters = map[string]parameter{
	"name":                  {"", "`NAME.PROJECT`, or `NAME` in the project `default`."},
	"client":                {"", "The other app, as `NAME.PROJECT`."},
	"host":                  {"", "The registry's host name, with its port if it has one."},
	"os":                    {"", "The operating system: `linux`, `darwin` or `windows`."},
	"arch":                  {"", "The architecture: `amd64` or `arm64`."},
	"secret":                {"", "The secret's name."},
	"session":               {"", "The session's ID."},
	"builds name":           {"", "The name of the build's task."},
	"cells id":              {"", "The cell's ID."},
	"deploys id":            {"", "The deploy's ID."},
	"silences id":           {"", "The silence's ID."},
	"listDeploys project":   {"", "Only the deploys of this project."},
	"offset":                {0, "Where to begin: the `offset` of the previous response."},
	"getDeployOutput wait":  {false, "If there are no new lines yet, wait some seconds for them."},
	"domains name":          {"", "The domain, such as `example.com`."},
	"features name":         {"", "The feature's name."},
	"projects name":         {"", "The project's name."},
	"ssh-keys name":         {"", "The key's name, or `USER:NAME` if several users have a key with that name."},
	"brains name":           {"", "The brain's name."},
	"tokens id":             {"", "The join token's ID."},
	"users name":            {"", "The user's name."},
	"volume-backups name":   {"", "The backup's name."},
	"volumes snapshot":      {"", "The snapshot's `name`, from `GET /volumes`."},
	"volumes id":            {"", "The volume's `id`, from `GET /volumes`."},
	"planVolumeFailover to": {"", "The cell whose copy to use. By default, the one with the newest."},

	"repositories project": {"", "The project's name."},
	"syncRepository force": {false, "Deploy the newest commit even if it has been deployed or has failed."},

	"watch":   {false, "Keep the response open, and send the value again after every change."},
	"dry_run": {false, "Change nothing, and only return what would happen. Errors are the same as without it."},
	"volumes": {false, "Also delete the app's volumes and their data."},
	"check":   {false, "Test the connection to the registry first."},
	"version": {"", "The version of the secret that the instance uses."},

	"execInApp index": {0, "The instance's index. The default is any running instance."},

	"follow":   {false, "Keep the response open, and send new lines as they arrive."},
	"lines":    {0, "How many of the latest matching lines to send, or -1 for all. The default is 100."},
	"since":    {timeValue, "Only lines from this time on."},
	"until":    {timeValue, "Only lines before this time."},
	"grep":     {"", "Only lines that match this regular expression, in RE2 syntax."},
	"index":    {[]int{}, "Only lines from these instances."},
	"source":   {[]string{}, "Only lines from these sources, such as `APP`, `CELL`, `HEALTH` or `RTR`."},
	"stream":   {[]string{}, "Only lines from these streams: `stdout`, `stderr` or `event`."},
	"where":    {[]string{}, "Only JSON lines that meet all these conditions, such as `level=error` or `http.status>=500`."},
	"position": {uint64(0), "Where the history ends. To resume, pass the highest position or line `id` you got, and `lines=0`."},

	"logs app":     {[]string{}, "Only these apps or tasks. The default is all."},
	"logs project": {"", "Only projects that match this pattern, such as `shop-*`."},

	"events app":     {"", "Only this app's events."},
	"events task":    {"", "Only this task's events."},
	"events cell":    {"", "Only this cell's events."},
	"events project": {"", "Only events in projects that match this pattern, such as `shop-*`."},
	"events kind":    {"", "Only these kinds, separated by commas. `instance` stands for all kinds that begin with `instance.`."},
	"events since":   {uint64(0), "Only events with a higher `seq`."},
	"events lines":   {0, "How many of the latest events to send, or -1 for all. The default is 100, or all with `since`."},
	"events follow":  {false, "Keep the response open, and send new events as they happen."},

	"images project": {"", "The project. The default is `default`, or the caller's first if they have no access to that."},
	"images image":   {[]string{}, "Only these names, which may also be of the cluster's registry. The default is all of the project's."},

	"history app":   {"", "The app's name. Set either `app` or `cell`."},
	"history range": {"", "How far back to go: `1h` (the default), `1d` or `30d`."},
	"history cell":  {"", "The cell's ID. Set either `app` or `cell`."},

	"Last-Event-ID": {uint64(0), "The default for `since`. Browsers send it when they reconnect."},
	csrfHeader:      {"", "Must be `1`. It protects against cross-site requests."},
	api.PullCredentialsHeader: {"", "Registry credentials for the image, as `Basic BASE64(USER:PASSWORD)`. They are stored encrypted, " +
		"deleted with the app, task or schedule, and never returned."},

	api.LogPositionHeader: {uint64(0), "Lines up to this `id` are history, sorted by time. Later lines follow in the order of their IDs."},
	"ETag":                {"", "The file's SHA-256 in hex, in quotes."},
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
	"VolumeMoveRequest": {"cell"}, "LogDrain": {"url"}, "BuildRequest": {"image"}, "SessionRequest": {"kind"},
}
