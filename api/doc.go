// Package api defines the brain's HTTP API: the requests and responses that
// client and server share, and the table that maps errors to HTTP statuses and
// back. Package client is the Go client, and package server the implementation.
//
// # Authentication
//
// All paths are under /api/v1. Users send "Authorization: Bearer TOKEN" and can
// call everything except the paths for cells. Editors can only change apps, tasks,
// schedules and volumes. Viewers can only read, see **** in place of secret values,
// and have no access to users and tokens. For editors and viewers who are limited to
// projects, whatever is in others doesn't exist. Browsers log in and get a session
// cookie; with it, all requests but GET need the header "X-Lattice: 1", which
// protects against cross-site requests. A cell exchanges a join token for a client
// certificate, with which it can call the paths of its own ID only. GET /api/v1/ping
// is public.
//
// # Paths
//
//	GET    /api/v1/ping                 {}
//	GET    /api/v1/info                 Info
//	POST   /api/v1/apps                 app.App → 201 app.App
//	GET    /api/v1/apps                 []app.Status; ?watch=true
//	GET    /api/v1/apps/NAME            app.Status; ?watch=true
//	PUT    /api/v1/apps/NAME            UpdateRequest → app.App
//	PUT    /api/v1/apps/NAME/instances  {"instances":N} → app.App
//	PUT    /api/v1/apps/NAME/clients/CLIENT  → app.App; lets the app CLIENT of another project connect to it
//	DELETE /api/v1/apps/NAME/clients/CLIENT  → app.App; undoes that
//	GET    /api/v1/apps/NAME/settings   []app.Setting
//	GET    /api/v1/apps/NAME/revisions  []app.ComparedRevision, newest first
//	POST   /api/v1/apps/NAME/rollback   {"revision":N} → app.App; 0: the one before the current
//	POST   /api/v1/apps/NAME/restart    {"index":N} → app.App; without index: all instances
//	POST   /api/v1/apps/NAME/stop       → app.App; instances are still stopping when it responds
//	POST   /api/v1/apps/NAME/start      → app.App
//	POST   /api/v1/apps/NAME/promote    → app.App; continues a paused canary rollout
//	DELETE /api/v1/apps/NAME            204; instances are still stopping when it responds; ?volumes=true also deletes its volumes
//	GET    /api/v1/apps/NAME/logs       stream of app.LogLine; ?lines=N (default 100, -1: all) &follow=true; also for tasks
//	                                    &since= &until= (RFC 3339) &grep= &index= &source= &stream= &where= &position=; see LogOptions
//	GET    /api/v1/logs                 the same for several: ?app=NAME (repeated), or ?project=PATTERN; default: all
//	GET    /api/v1/apps/NAME/exec       WebSocket: session in instance ?index=N, or in any running one; see below
//	POST   /api/v1/tasks                app.Task → 201 app.Task; the name is optional
//	GET    /api/v1/tasks                []app.Task without results, newest first; ?watch=true
//	GET    /api/v1/tasks/NAME           app.Task; ?watch=true
//	POST   /api/v1/tasks/NAME/cancel    → app.Task; its container is still stopping when it responds
//	DELETE /api/v1/tasks/NAME           204; its container is still stopping when it responds
//	GET    /api/v1/tasks/NAME/exec      WebSocket: session in the task's container
//	POST   /api/v1/builds               app.BuildRequest → 201 app.Task, which waits for its source
//	GET    /api/v1/builds               []app.Task that build images, newest first; ?watch=true
//	PUT    /api/v1/builds/NAME/source   gzipped tar stream → 204 when the build has received it
//	POST   /api/v1/schedules            app.Schedule → 201 app.Schedule
//	GET    /api/v1/schedules            []app.Schedule; ?watch=true
//	GET    /api/v1/schedules/NAME       app.Schedule; ?watch=true
//	DELETE /api/v1/schedules/NAME       204; keeps the tasks it created
//	GET    /api/v1/routes               []app.RouteStatus
//	GET    /api/v1/events               stream of app.Event; ?app= &task= &cell= &kind= &project= &since=SEQ &lines=N (default 100, or all with since; -1: all) &follow=true
//	GET    /api/v1/doctor               []app.Finding of the brain
//	GET    /api/v1/support              map of file names to contents (base64) for a support bundle, without secrets
//	GET    /api/v1/debug-logs           stream of app.LogLine of lattice itself, from all nodes; ?lines= &follow= as above
//	GET    /api/v1/clients/OS/ARCH      ltc binary for the platform; the ETag is its SHA-256 in hex
//	GET    /api/v1/cells                []CellStatus; ?watch=true
//	PUT    /api/v1/cells/ID/drain       {"max_in_flight":N} → 204; also allowed for the cell itself
//	DELETE /api/v1/cells/ID/drain       204; also allowed for the cell itself
//	GET    /api/v1/rebalance            app.RebalanceStatus: what rebalancing would move, or still has to
//	POST   /api/v1/rebalance            {"max_in_flight":N} → app.RebalanceStatus; continues after the response
//	DELETE /api/v1/rebalance            204; cancels the remaining moves
//	GET    /api/v1/strays               []app.Instance
//	POST   /api/v1/strays/adopt         {"app":NAME} → []app.Instance that are now managed; "": all
//	POST   /api/v1/strays/discard       {"app":NAME} → []app.Instance that will be stopped; "": all
//	POST   /api/v1/cells/ID/revoke      → CellRevocation; removes the cell from the cluster
//	POST   /api/v1/session              LoginRequest → LoginSession and its cookie; public
//	GET    /api/v1/session              LoginSession of the caller
//	DELETE /api/v1/session              204; logs out
//	POST   /api/v1/session/link         → 201 LoginLink
//	GET    /api/v1/live                 server-sent events of LiveState
//	GET    /api/v1/history              MetricsSeries; ?app=NAME or ?cell=ID
//	GET    /api/v1/users                []UserStatus
//	POST   /api/v1/users                UserRequest → 201 NewUser
//	PUT    /api/v1/users/NAME           UserChange → NewUser; changes the rights or the password, or else creates a new token
//	DELETE /api/v1/users/NAME           204; ends the user's sessions
//	GET    /api/v1/ssh-keys             []SSHKey; editors only get their own
//	POST   /api/v1/ssh-keys             SSHKeyRequest → 201 SSHKey
//	DELETE /api/v1/ssh-keys/NAME        204
//	GET    /api/v1/registries           []app.Registry, without passwords
//	PUT    /api/v1/registries/HOST      app.Registry → 204; ?check=true tests the connection first
//	DELETE /api/v1/registries/HOST      204
//	GET    /api/v1/images               []app.StoredImage in the brain's registry
//	GET    /api/v1/images/allowed       AllowedImages
//	PUT    /api/v1/images/allowed       AllowedImages → 204
//	POST   /api/v1/images/prune         PruneRequest → app.PruneResult
//	GET    /api/v1/volumes              []app.VolumeStatus
//	DELETE /api/v1/volumes/ID           204; the cell deletes it after the response
//	POST   /api/v1/volumes/ID/backup    VolumeBackupRequest → app.VolumeProgress as lines, until it's done
//	POST   /api/v1/volumes/ID/move      VolumeMoveRequest → the same
//	PUT    /api/v1/volumes/ID/backups   app.VolumeBackupPlan → 204
//	GET    /api/v1/volume-backups       []app.VolumeBackup
//	POST   /api/v1/volume-backups/NAME/restore  VolumeRestoreRequest → app.VolumeProgress as lines, until it's done
//	DELETE /api/v1/volume-backups/NAME  204
//	GET    /api/v1/projects             []app.Project that have apps or settings
//	PATCH  /api/v1/projects/NAME        ProjectChange → app.Project
//	GET    /api/v1/secrets              []app.Secret, without content
//	PUT    /api/v1/secrets/NAME         SecretContent → SecretChange; ?dry_run=true changes nothing
//	DELETE /api/v1/secrets/NAME         204
//	GET    /api/v1/services             []app.Service, without credentials
//	GET    /api/v1/services/NAME        app.Service with credentials; not for viewers
//	PUT    /api/v1/services/NAME        app.ServiceSpec → SecretChange
//	DELETE /api/v1/services/NAME        204
//	GET    /api/v1/log-drains           []app.LogDrainStatus, without secrets
//	PUT    /api/v1/log-drains/NAME      app.LogDrain → LogDrainChange; ?dry_run=true changes nothing
//	DELETE /api/v1/log-drains/NAME      204
//	GET    /api/v1/domains              []string; names of apps in them lead containers to the routers
//	PUT    /api/v1/domains/NAME         204
//	DELETE /api/v1/domains/NAME         204
//	GET    /api/v1/features             []app.Feature
//	PUT    /api/v1/features/NAME        {"enabled":BOOL} → app.Feature
//	GET    /api/v1/tokens               []JoinTokenStatus
//	POST   /api/v1/tokens               JoinTokenRequest → 201 NewJoinToken
//	DELETE /api/v1/tokens/ID            204
//	POST   /api/v1/gossip/rotate        → GossipKeyRotation; replaces the gossip key and responds when that is done
//	GET    /api/v1/store                the store as a bbolt file, for backups
//
// For cells:
//
//	POST   /api/v1/join                 JoinRequest → JoinResponse; with a join token
//	POST   /api/v1/cells/ID/certificate CertificateRenewal → CertificateRenewal
//	GET    /api/v1/cells/ID/membership  stream of Membership
//	POST   /api/v1/cells/ID/ring        KeyringConfirmation → 204
//	GET    /api/v1/cells/ID/work        stream of app.CellDesiredState
//	POST   /api/v1/cells/ID/report      app.CellReport → 204
//	PATCH  /api/v1/cells/ID/report      the same with Usage instead of Instances → 204, or 409
//	GET    /api/v1/cells/ID/routing     stream of app.RouteUpdate, for cells that run a router
//	POST   /api/v1/cells/ID/router      app.RouterReport → 204
//	POST   /api/v1/cells/ID/apps-certificate CertificateRenewal → CertificateRenewal, for names of apps
//	GET    /api/v1/cells/ID/secrets/NAME SecretContent of the ?version= that something on the cell uses
//	GET    /api/v1/cells/ID/sessions    stream of []app.PendingSession that the cell should connect to
//	GET    /api/v1/cells/ID/sessions/SID WebSocket: the cell's end of a session
//	POST   /api/v1/cells/ID/logs        lines as app.AppendLogLine writes them → 204
//	POST   /api/v1/cells/ID/log-cursors []string of GUIDs → map of GUID to the last Seq the brain has
//
// # Requests
//
// Bodies are JSON of at most 1 MiB, or 16 MiB from cells. Requests of users must
// not contain unknown fields. Requests of cells may, so that brain and cells can
// have different versions. A new app has one instance and 128 MiB of memory unless
// set otherwise; app.App.WithDefaults sets the other defaults.
//
// An update replaces the whole specification of an app. It must contain the
// revision that the client read; if the app has changed since, the error is
// conflict. Changes that need new containers start a rollout, which continues
// after the response; see app.App's Rollout. The environment of apps and revisions
// contains secrets. Tasks are returned without the values of their environment,
// and only with the host of their callback_url.
//
// With ?dry_run=true, requests that create, update or scale an app change nothing
// and return an app.DryRun: which instances would be placed where, and which would
// fit nowhere. Errors are the same as without it.
//
// Requests that create or update an app, a task or a schedule can contain registry
// credentials for its image in the header X-Registry-Authorization, in the format
// of basic authentication. They are stored encrypted, deleted with the object, and
// never returned.
//
// # Builds and tasks
//
// A build creates an image from source with a Dockerfile or buildpacks. It runs as
// a task, with the same logs, states and cancellation, and its result is an
// app.BuildResult as JSON. The values of its args are secrets. The source is passed
// through to the cell without being stored. A build that receives no source within
// 10 minutes fails.
//
// The spec of a task is an app without name, instances, checks and routes. When a
// task with a callback_url (webhook) has ended, it is sent there by POST in the same
// form as GET returns it. If the response isn't 2xx, the brain retries up to 10
// times within half an hour. Receivers may get the same task twice.
//
// # Errors and streams
//
// An error is {"error":{"code":"not_found","message":"…"}}; errors.go has all codes.
// A message about several problems has one per line.
//
// A stream has one JSON value per line, and an empty line as a heartbeat after 15 s
// without data. With watch=true, and for a cell's desired state, the current value is
// sent at once and again after every change. Slow clients skip intermediate values
// but always get the latest. Route updates are incremental and are never skipped.
// If a stream can't continue, because the app was deleted or the brain is stopping,
// its last line is an error. A stream that ends without one was cut off, except for
// logs that aren't followed. Clients that accept text/event-stream get events as
// server-sent events; they can resume with Last-Event-ID, and a final error has the
// type end.
//
// # Sessions
//
// A session runs a program in a container or forwards a connection into it. It uses
// a WebSocket with binary messages, called frames. The first byte of a frame is its
// channel (app.Channel):
//
//	0  to the instance: standard input; an empty frame closes it
//	1  from the instance: standard output; likewise
//	2  from the instance: standard error; likewise. With a terminal it is part of 1
//	3  control messages as JSON; an empty frame is a heartbeat
//	4  from the instance, the last frame: {"code":N}, or {"code":N,"reason":"…"} if
//	   the program didn't exit by itself
//
// The client's first frame is an app.SessionRequest on channel 3. For a shell with a
// terminal it is
//
//	{"kind":"shell","tty":true,"term":"xterm-256color","size":{"cols":80,"rows":24}}
//
// Later it can send {"resize":{"cols":100,"rows":30}} and {"signal":"INT"}. Problems
// with the path or the caller are returned as HTTP errors, all later ones on channel
// 4. Frames have at most 32 KiB; the server accepts up to 1 MiB. A client that reads
// slowly slows down the program. The program is killed when the client disconnects.
// The session ends when the caller loses access, the cell dies or is revoked, the
// brain stops, or after 24 hours. Browsers can only connect from the brain's own
// pages (Origin).
package api
