package api

import (
	"cmp"
	"net/http"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/appform"
)

// The endpoints for apps.
var (
	CreateApp = declare[app.App, app.App]("apps.createApp", "POST /apps", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Deploys: true,
		Audit:   OwnEvent,
		Status:  http.StatusCreated,
		Params:  []Param{pullCredentials},
		Summary: "Create an app. It gets one instance and no memory limit unless the request says otherwise. The instances start after the " +
			"response.",
		Returns: "The new app, with its defaults.",
	}).naming(func(r app.App) Subjects { return creates(r.Name) })
	DryRunCreateApp = dryRunOf[app.DryRun](CreateApp)

	ListApps = declare[None, []app.Status]("apps.listApps", "GET /apps", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Deploys: true,
		Params:  []Param{watchParam},
		Summary: "List apps",
		Returns: "The apps with their instances, sorted by name.",
	}).perProject(byName(func(v app.Status) string { return v.App.Name }))
	GetApp = declare[None, app.Status]("apps.getApp", "GET /apps/:name", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Deploys: true,
		Params:  []Param{watchParam},
		Summary: "Get an app and its instances. The values of its environment can be secrets.",
		Returns: "The app with its instances.",
	})
	UpdateApp = declare[UpdateRequest, app.App]("apps.updateApp", "PUT /apps/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Params:  []Param{pullCredentials},
		Summary: "Update an app. This replaces its whole specification: get the app, change it, and send it back with the same `revision`. " +
			"If the app has changed in between, the error is `conflict`. Changes that need new containers start a rollout, which " +
			"continues after the response; watch the app's `rollout` to follow it.",
		Returns: "The app after the change.",
	})
	DryRunUpdateApp = dryRunOf[app.DryRun](UpdateApp)

	RemoveApp = declare[None, None]("apps.removeApp", "DELETE /apps/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Summary: "Remove an app",
		Returns: "The app was removed. Its instances are still stopping.",
		Params:  []Param{param[bool](InQuery, "volumes", "Also delete the app's volumes and their data.")},
	})
	ScaleApp = declare[ScaleRequest, app.App]("apps.scaleApp", "PUT /apps/:name/instances", Operation{
		Role:    Editors,
		Scope:   ByName,
		Audit:   OwnEvent,
		Summary: "Set the number of instances",
		Returns: "The app after the change.",
	})
	DryRunScaleApp = dryRunOf[app.DryRun](ScaleApp)

	ConnectApp = declare[None, app.App]("apps.connectApp", "PUT /apps/:name/clients/:client", Operation{
		Role:     Editors,
		Scope:    ByName,
		Audit:    OwnEvent,
		OwnCheck: "The path names a second app, in another project.",
		Summary:  "Let an app in another project connect to this app",
		Returns:  "The app after the change.",
	})
	DisconnectApp = declare[None, app.App]("apps.disconnectApp", "DELETE /apps/:name/clients/:client", Operation{
		Role:    Editors,
		Scope:   ByName,
		Audit:   OwnEvent,
		Summary: "Stop an app in another project from connecting",
		Returns: "The app after the change.",
	})
	GetAppSettings = declare[None, []appdiff.Setting]("apps.getAppSettings", "GET /apps/:name/settings", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Summary: "Get an app's settings as text",
		Returns: "The main settings, and all others that don't have their default value.",
	})
	GetNewAppForm = declare[None, []appform.FormField]("apps.getNewAppForm", "GET /app-form", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Get the form for a new app",
		Returns: "The fields in display order, with their defaults.",
	})
	DraftNewApp = declare[appform.NewAppForm, appform.AppDraft]("apps.draftNewApp", "POST /app-form", Operation{
		Role:    Editors,
		Scope:   NoProject,
		Audit:   Unaudited,
		Summary: "Translate a form to a new app. This changes nothing: send the result's `app` to `POST /apps`.",
		Returns: "The app, or what is wrong with the form.",
	})
	GetAppForm = declare[None, []appform.FormField]("apps.getAppForm", "GET /apps/:name/form", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Summary: "Get the form for an app's everyday settings",
		Returns: "The fields in display order, with their current values.",
	})
	DraftAppUpdate = declare[appform.UpdateForm, appform.AppDraft]("apps.draftAppUpdate", "POST /apps/:name/form", Operation{
		Role:    Editors,
		Scope:   ByName,
		Audit:   Unaudited,
		Summary: "Translate a form to an update of an app. This changes nothing: send the result's `app` to `PUT /apps/{name}`.",
		Returns: "The app with the changes, or what is wrong with the form.",
	})
	ListRevisions = declare[None, []appdiff.ComparedRevision]("apps.listRevisions", "GET /apps/:name/revisions", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Deploys: true,
		Summary: "List an app's revisions",
		Returns: "The revisions with their changes, newest first.",
	})
	RollBackApp = declare[RollbackRequest, app.App]("apps.rollBackApp", "POST /apps/:name/rollback", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Roll back to an earlier revision",
		Returns: "The app after the change.",
	})
	RestartApp = declare[RestartRequest, app.App]("apps.restartApp", "POST /apps/:name/restart", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Summary: "Restart one or all instances",
		Returns: "The app after the change.",
	})
	StopApp = declare[None, app.App]("apps.stopApp", "POST /apps/:name/stop", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Summary: "Stop an app. Its instances are still stopping when the response arrives.",
		Returns: "The app after the change.",
	})
	StartApp = declare[None, app.App]("apps.startApp", "POST /apps/:name/start", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Summary: "Start a stopped app",
		Returns: "The app after the change.",
	})
	OrderApp = declare[app.Order, app.App]("apps.orderApp", "POST /apps/:name/orders", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Summary: "Start, stop, restart, signal or pause the containers of a Compose service, and keep them",
		Returns: "The app after the change.",
	})
	PromoteApp = declare[None, app.App]("apps.promoteApp", "POST /apps/:name/promote", Operation{
		Role:    Editors,
		Scope:   ByName,
		Audit:   OwnEvent,
		Summary: "Continue a paused canary rollout",
		Returns: "The app after the change.",
	})
	ExecInApp = declare[None, None]("apps.execInApp", "GET /apps/:name/exec", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Status:  http.StatusSwitchingProtocols,
		Summary: "Open a session in an instance",
		Returns: "A WebSocket with the frames of a session. See Sessions in the introduction.",
		Params:  []Param{param[int](InQuery, "index", "The instance's index. The default is any running instance.")},
	})
	ListRoutes = declare[None, []app.RouteStatus]("apps.listRoutes", "GET /routes", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List routes",
		Returns: "The routes with their instances, sorted by host and path.",
	}).filtered(visibleRoutes)
)

// The endpoints for tasks and schedules.
var (
	CreateTask = declare[app.Task, app.Task]("tasks.createTask", "POST /tasks", Operation{
		Role:   Editors,
		Scope:  ByBody,
		Audit:  OwnEvent,
		Status: http.StatusCreated,
		Params: []Param{pullCredentials},
		Summary: "Run a task. Its `spec` is an app without instances, health checks and routes. The name is optional. Responses never " +
			"include the values of a task's environment, and only the host of its `callback_url`.",
		Returns: "The new task.",
	}).naming(func(r app.Task) Subjects { return creates(cmp.Or(r.Name, r.App.Name, r.As)) })
	ListTasks = declare[None, []app.Task]("tasks.listTasks", "GET /tasks", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Params:  []Param{watchParam},
		Summary: "List tasks",
		Returns: "The tasks without their results, newest first.",
	}).filtered(byName(func(v app.Task) string { return v.Name }))
	GetTask = declare[None, app.Task]("tasks.getTask", "GET /tasks/:name", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Deploys: true,
		Params:  []Param{watchParam},
		Summary: "Get a task",
		Returns: "The task.",
	})
	CancelTask = declare[None, app.Task]("tasks.cancelTask", "POST /tasks/:name/cancel", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Summary: "Cancel a task",
		Returns: "The task. Its container is still stopping.",
	})
	DeleteTask = declare[None, None]("tasks.deleteTask", "DELETE /tasks/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Audit:   OwnEvent,
		Summary: "Delete a task",
		Returns: "The task was deleted. Its container is still stopping.",
	})
	ExecInTask = declare[None, None]("tasks.execInTask", "GET /tasks/:name/exec", Operation{
		Role:    Editors,
		Scope:   ByName,
		Status:  http.StatusSwitchingProtocols,
		Summary: "Open a session in a task's container",
		Returns: "A WebSocket with the frames of a session. See Sessions in the introduction.",
	})
	CreateSchedule = declare[app.Schedule, app.Schedule]("tasks.createSchedule", "POST /schedules", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Status:  http.StatusCreated,
		Params:  []Param{pullCredentials},
		Summary: "Run a task on a schedule",
		Returns: "The new schedule.",
	}).naming(func(r app.Schedule) Subjects { return creates(r.Name) })
	ListSchedules = declare[None, []app.Schedule]("tasks.listSchedules", "GET /schedules", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Params:  []Param{watchParam},
		Summary: "List schedules",
		Returns: "The schedules, sorted by name.",
	}).perProject(byName(func(v app.Schedule) string { return v.Name }))
	GetSchedule = declare[None, app.Schedule]("tasks.getSchedule", "GET /schedules/:name", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Params:  []Param{watchParam},
		Summary: "Get a schedule",
		Returns: "The schedule.",
	})
	RunSchedule = declare[None, app.Task]("tasks.runSchedule", "POST /schedules/:name/run", Operation{
		Role:   Editors,
		Scope:  ByName,
		Status: http.StatusCreated,
		Summary: "Start a task of a schedule now. It has the rights of the schedule's owner. The error is `conflict` if the " +
			"schedule's concurrency policy forbids another task.",
		Returns: "The new task. The time of the schedule's next run stays.",
	})
	RemoveSchedule = declare[None, None]("tasks.removeSchedule", "DELETE /schedules/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Remove a schedule",
		Returns: "The schedule was removed. Its tasks are kept.",
	})
)

// The endpoints for secrets and services.
var (
	ListSecrets = declare[None, []app.Secret]("secrets.listSecrets", "GET /secrets", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Deploys: true,
		Summary: "List secrets",
		Returns: "The secrets without their content, sorted by name.",
	}).perProject(byName(func(v app.Secret) string { return v.Name }))
	SetSecret = declare[SecretContent, SecretChange]("secrets.setSecret", "PUT /secrets/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Summary: "Create or change a secret",
		Returns: "What has changed.",
	})
	DryRunSetSecret = dryRunOf[SecretChange](SetSecret)

	RemoveSecret = declare[None, None]("secrets.removeSecret", "DELETE /secrets/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Remove a secret. The error is `conflict` while it is in use.",
		Returns: "The secret was removed.",
	})
	ListServices = declare[None, []app.Service]("secrets.listServices", "GET /services", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List services",
		Returns: "The services, without their credentials.",
	}).perProject(byName(func(v app.Service) string { return v.Name }))
	GetService = declare[None, app.Service]("secrets.getService", "GET /services/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Get a service",
		Returns: "The service with its credentials.",
	})
	SetService = declare[app.ServiceSpec, SecretChange]("secrets.setService", "PUT /services/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Create or change a service",
		Returns: "What has changed.",
	})
	RemoveService = declare[None, None]("secrets.removeService", "DELETE /services/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Remove a service. The error is `conflict` while it is in use.",
		Returns: "The service was removed.",
		Params:  []Param{param[bool](InQuery, "data", "Also delete a database's data, even if the database was removed earlier.")},
	})
	ListServiceTemplates = declare[None, []app.DatabaseTemplate]("secrets.listServiceTemplates", "GET /service-templates", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "List the databases that Lattice can create",
		Returns: "The templates.",
	})
	CreateService = declare[DatabaseRequest, app.Service]("secrets.createService", "POST /services/:name", Operation{
		Role:    Editors,
		Scope:   ByName,
		Deploys: true,
		Summary: "Create a database from a template",
		Returns: "The service, without its credentials. Its app is still starting.",
	})
	UpgradeService = declare[DatabaseUpgrade, DatabaseProgress]("secrets.upgradeService", "POST /services/:name/upgrade", Operation{
		Role:     Editors,
		Scope:    ByName,
		Produces: JSONLines,
		Summary:  "Move a database to another major version. Closing the connection cancels that.",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	})
	ChangeServicePassword = declare[None, DatabaseProgress]("secrets.changeServicePassword", "POST /services/:name/password", Operation{
		Role:     Editors,
		Scope:    ByName,
		Produces: JSONLines,
		Summary:  "Give a database a new password, and restart it and the apps that are bound to it",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	})
	RollBackService = declare[None, DatabaseProgress]("secrets.rollBackService", "POST /services/:name/rollback", Operation{
		Role:     Editors,
		Scope:    ByName,
		Produces: JSONLines,
		Summary:  "Return a database to the version and the data from before its upgrade",
		Params:   []Param{param[string](InQuery, "volume", "The kept volume to return to, such as data-2. The default is the last one.")},
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	})
	RestoreService = declare[DatabaseRestore, DatabaseProgress]("secrets.restoreService", "POST /services/:name/restore", Operation{
		Role:     Editors,
		Scope:    ByName,
		Produces: JSONLines,
		Summary:  "Restore a managed database to a point in time, in place or as a new database",
		Returns:  "A stream of progress reports. The last line is the restored database, or an `ErrorBody`.",
	})
	SetServiceRecovery = declare[RecoverySettings, app.Database]("secrets.setServiceRecovery", "PUT /services/:name/recovery", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Turn the point-in-time recovery of a managed database on or off, or bound its archive",
		Returns: "The database.",
	})
	ImportDatabase = declare[None, DatabaseImportResult]("secrets.importDatabase", "POST /apps/:name/import", Operation{
		Role:     Editors,
		Scope:    ByName,
		Consumes: "application/gzip",
		Produces: JSONLines,
		Summary:  "Replace the data of a database with a gzipped dump. Losing the connection before the dump has arrived changes nothing.",
		Returns:  "A stream, which begins while the dump is sent. The last line is the result, or an `ErrorBody`.",
		Params: []Param{
			param[string](InQuery, "database", "The database in the server. The default is the one that the app's variables name."),
			param[int](InQuery, "index", "The instance's index. The default is any running instance."),
			param[bool](InQuery, "undo", "Ignore the body, and return to the data that the last import has replaced."),
			param[bool](InQuery, "inexact", "Accept that the engine reads some values differently, such as coordinates from MySQL.").
				since(Protocol8),
		},
	})
	BindService = declare[BindingRequest, BindingResult]("secrets.bindService", "PUT /apps/:name/services/:service", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Bind an app to a service in its project. For a database, the app need not exist yet.",
		Returns: "What has changed.",
	})
	UnbindService = declare[None, BindingResult]("secrets.unbindService", "DELETE /apps/:name/services/:service", Operation{
		Role:    Editors,
		Scope:   ByName,
		Summary: "Remove the binding of an app to a service",
		Returns: "What has changed.",
	})
)

// Parameters that several endpoints have.
var (
	watchParam      = param[bool](InQuery, "watch", "Keep the response open, and send the value again after every change.")
	dryRunParam     = param[bool](InQuery, "dry_run", "Change nothing, and only return what would happen. Errors are the same as without it.")
	pullCredentials = param[string](InHeader, PullCredentialsHeader,
		"Registry credentials for the image, as `Basic BASE64(USER:PASSWORD)`. They are stored encrypted, deleted with the app, "+
			"task or schedule, and never returned.")
)
