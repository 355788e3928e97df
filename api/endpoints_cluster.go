package api

import (
	"net/http"

	"lattice/app"
)

// The endpoints for users.
var (
	LogIn = declare[LoginRequest, LoginSession]("users.logIn", "POST /session", Operation{
		Role:    Anyone,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Summary: "Log a browser in",
		Returns: "The session, with its token.",
		Params:  []Param{param[string](InHeader, "X-Lattice", "Must be `1`. It protects against cross-site requests.")},
	})
	LogInWithPassword = declare[PasswordLogin, LoginToken]("users.logInWithPassword", "POST /session/token", Operation{
		Role:    Anyone,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Status:  http.StatusCreated,
		Summary: "Exchange a password for a token",
		Returns: "A token with the user's rights. Only a user's latest 20 work.",
	})
	GetSession = declare[None, LoginSession]("users.getSession", "GET /session", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Deploys: true,
		Summary: "Get the caller's name and role",
		Returns: "The caller's session.",
	})
	LogOut = declare[None, None]("users.logOut", "DELETE /session", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "End the caller's session, or revoke the token that they got for their password",
		Returns: "The session has ended.",
	})
	CreateLoginLink = declare[None, LoginLink]("users.createLoginLink", "POST /session/link", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Status:  http.StatusCreated,
		Summary: "Create a login link",
		Returns: "A code that works once, for a minute.",
	})
	ListUsers = declare[None, []UserStatus]("users.listUsers", "GET /users", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "List users",
		Returns: "The users, sorted by name.",
	})
	AddUser = declare[UserRequest, NewUser]("users.addUser", "POST /users", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Status:  http.StatusCreated,
		Summary: "Add a user",
		Returns: "The user with their token.",
	})
	ChangeUser = declare[UserChange, NewUser]("users.changeUser", "PUT /users/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Change a user's rights, password or token. This ends the user's sessions and streams.",
		Returns: "The user, with their token if it is new.",
	})
	RemoveUser = declare[None, None]("users.removeUser", "DELETE /users/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Remove a user",
		Returns: "The user was removed, and their sessions have ended.",
	})
	DryRunChangeUser = dryRunOf[NewUser](ChangeUser)
	DryRunRemoveUser = dryRunOf[RemovedUser](RemoveUser)

	Invite = declare[InvitationRequest, Invitation]("users.invite", "POST /invitations", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Status:  http.StatusCreated,
		Summary: "Invite a user",
		Returns: "The invitation, which works once, for a week.",
	})
	AcceptInvitation = declare[Acceptance, NewUser]("users.acceptInvitation", "POST /invitations/accept", Operation{
		Role:    Anyone,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Summary: "Accept an invitation",
		Returns: "The user with their token.",
	})
	ChangeAccount = declare[AccountChange, NewUser]("users.changeAccount", "PUT /account", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Change the caller's own password or token. This ends their sessions and streams.",
		Returns: "The user, with their token if it is new.",
	})
	ListNamedTokens = declare[None, []app.NamedToken]("users.listNamedTokens", "GET /named-tokens", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "List named tokens",
		Returns: "All tokens for admins, and their own for other users, without secrets.",
	})
	AddNamedToken = declare[NamedTokenRequest, NewNamedToken]("users.addNamedToken", "POST /named-tokens", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Status:  http.StatusCreated,
		Summary: "Create a named token for the caller",
		Returns: "The token with its secret.",
	})
	RemoveNamedToken = declare[None, None]("users.removeNamedToken", "DELETE /named-tokens/:id", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Remove a named token. This ends its sessions and streams, and what it has set up.",
		Returns: "The token was removed.",
	})

	ListSSHKeys = declare[None, []SSHKey]("users.listSSHKeys", "GET /ssh-keys", Operation{
		Role:    Editors,
		Scope:   NoProject,
		Summary: "List SSH keys",
		Returns: "All keys for admins, and their own keys for editors.",
	})
	AddSSHKey = declare[SSHKeyRequest, SSHKey]("users.addSSHKey", "POST /ssh-keys", Operation{
		Role:    Editors,
		Scope:   NoProject,
		Status:  http.StatusCreated,
		Summary: "Add an SSH key",
		Returns: "The new key.",
	})
	RemoveSSHKey = declare[None, None]("users.removeSSHKey", "DELETE /ssh-keys/:name", Operation{
		Role:    Editors,
		Scope:   NoProject,
		Summary: "Remove an SSH key",
		Returns: "The key was removed.",
	})
)

// The endpoints for projects, alerts and the cluster as a whole.
var (
	Ping = declare[None, struct{}]("cluster.ping", "GET /ping", Operation{
		Role:    Anyone,
		Scope:   WholeCluster,
		Summary: "Check that the brain responds",
		Returns: "An empty object.",
	})
	GetOpenAPI = declare[None, None]("cluster.getOpenAPI", "GET /openapi.yaml", Operation{
		Role:     Anyone,
		Scope:    WholeCluster,
		Produces: "application/yaml",
		Summary:  "Get this document",
		Returns:  "The description of this brain's API.",
	})
	GetInfo = declare[None, Info]("cluster.getInfo", "GET /info", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Deploys: true,
		Summary: "Get the brain's version and addresses",
		Returns: "Information about the brain.",
	})
	GetSettings = declare[None, Settings]("cluster.getSettings", "GET /settings", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Get the settings that can be changed while the cluster runs",
		Returns: "The settings in force.",
	})
	ChangeSettings = declare[Settings, Settings]("cluster.changeSettings", "PATCH /settings", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Status:  http.StatusAccepted,
		Summary: "Change the domain or the ACME settings. The leader then restarts its work, which interrupts deploys, backups and sessions.",
		Returns: "All settings, which are stored, and in force within seconds.",
	})
	ListHosts = declare[None, []app.RoutedHost]("cluster.listHosts", "GET /hosts", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the host names of apps, with their certificates",
		Returns: "An entry for each app and host, sorted by app.",
	}).filtered(byName(func(h app.RoutedHost) string { return h.App }))
	CheckProjectHosts = declare[None, []CheckedHost]("cluster.checkProjectHosts", "GET /projects/:name/hosts", Operation{
		Role:    Viewers,
		Scope:   ByProject,
		Summary: "Check the host names of a project's apps. The brain looks up at most 100 names in DNS, for at most 3 seconds.",
		Returns: "An entry for each route, sorted by app.",
	})
	ListProjects = declare[None, []app.Project]("cluster.listProjects", "GET /projects", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Deploys: true,
		Summary: "List projects",
		Returns: "The projects that have apps or settings.",
	}).filtered(byProject(func(v app.Project) string { return v.Name }))
	ListProjectSummaries = declare[None, []ProjectSummary]("cluster.listProjectSummaries", "GET /project-summaries", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List projects with their last release and the protection of their data",
		Returns: "The projects that have apps, data, settings, a repository or a release that hasn't succeeded, by name.",
	}).perProject(byProject(func(v ProjectSummary) string { return v.Name }))
	GetProject = declare[None, app.Project]("cluster.getProject", "GET /projects/:name", Operation{
		Role:    Viewers,
		Scope:   ByProject,
		Summary: "Show a project's settings",
		Returns: "The project without its usage. A project that has no settings, or doesn't exist, has the defaults.",
	})
	ChangeProject = declare[ProjectChange, app.Project]("cluster.changeProject", "PATCH /projects/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Change a project's settings",
		Returns: "The project.",
	})
	DryRunChangeProject = dryRunOf[ProjectChangePlan](ChangeProject).Needing(Protocol8)

	SetProjectFollow = declare[app.Follow, app.Project]("cluster.setProjectFollow", "PUT /projects/:name/follow", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Set which tags a project's apps follow, unless they have settings of their own",
		Returns: "The project.",
	})
	ChangeProjectSleep = declare[SleepChange, app.Project]("cluster.changeProjectSleep", "PATCH /projects/:name/sleep", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Change when a project's apps sleep, unless they have settings of their own",
		Returns: "The project.",
	})
	ForgetHostPath = declare[ForgetPathRequest, None]("cluster.forgetHostPath", "POST /projects/:name/forget-path", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Let a project's apps leave the cell that has their host path",
		Returns: "The apps may start on other cells. No file was changed.",
	})
	ListDomains = declare[None, []string]("cluster.listDomains", "GET /domains", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "List additional domains. Inside containers, the hosts of routes in these domains resolve to the routers.",
		Returns: "The domains.",
	})
	AddDomain = declare[None, None]("cluster.addDomain", "PUT /domains/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Add a domain",
		Returns: "The domain was added.",
	})
	RemoveDomain = declare[None, None]("cluster.removeDomain", "DELETE /domains/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Remove a domain",
		Returns: "The domain was removed.",
	})
	ListFeatures = declare[None, []app.Feature]("cluster.listFeatures", "GET /features", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "List features",
		Returns: "The features, sorted by name.",
	})
	SetFeature = declare[FeatureRequest, app.Feature]("cluster.setFeature", "PUT /features/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Summary: "Enable or disable a feature",
		Returns: "The feature.",
	})
	Diagnose = declare[None, []app.Finding]("cluster.diagnose", "GET /doctor", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Look for problems in the cluster",
		Returns: "The brain's findings.",
	})
	DiagnoseCluster = declare[None, []app.Finding]("cluster.diagnoseCluster", "GET /doctor/cluster", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Check the brain, cells, apps and volumes. These are the checks of `ltc doctor`, on what the caller can see.",
		Returns: "The findings, including what the loss of each machine would cost.",
	})
	ExplainApp = declare[None, Explanation]("apps.explainApp", "GET /apps/:name/explanation", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Summary: "Explain the state of an app",
		Returns: "The explanation for its least healthy instance.",
	})
	ExplainTask = declare[None, Explanation]("tasks.explainTask", "GET /tasks/:name/explanation", Operation{
		Role:    Viewers,
		Scope:   ByName,
		Summary: "Explain the state of a task",
		Returns: "The explanation.",
	})
	ExplainCell = declare[None, Explanation]("cells.explainCell", "GET /cells/:id/explanation", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Explain the state of a cell or a brain",
		Returns: "The explanation, based on what the caller can see.",
	})
	ListProblems = declare[None, []app.Problem]("cluster.listProblems", "GET /problems", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List background work that keeps failing",
		Returns: "The problems that the caller can see.",
	}).filtered(byProject(func(v app.Problem) string { return v.Project }))
	ListAlerts = declare[None, []app.Alert]("cluster.listAlerts", "GET /alerts", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the open alerts",
		Returns: "The alerts that the caller can see, the newest first.",
	}).perProject(byProject(func(v app.Alert) string { return v.Project }))
	ListAlertReceivers = declare[None, []app.AlertReceiver]("cluster.listAlertReceivers", "GET /alert-receivers", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the receivers of alerts",
		Returns: "The receivers, without their secrets.",
	}).filtered(byProject(func(v app.AlertReceiver) string { return v.Project }))
	AddAlertReceiver = declare[app.AlertReceiver, app.AlertReceiver]("cluster.addAlertReceiver", "POST /alert-receivers", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		Status:   http.StatusCreated,
		OwnCheck: "Its project defaults to the caller's own, or to the cluster for an admin.",
		Summary:  "Add a receiver of alerts. Only admins can add one for the whole cluster.",
		Returns:  "The receiver, without its secrets.",
	})
	RemoveAlertReceiver = declare[None, None]("cluster.removeAlertReceiver", "DELETE /alert-receivers/:name", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		OwnCheck: "Only the stored receiver says whether it is a project's or the cluster's.",
		Summary:  "Remove a receiver of alerts",
		Returns:  "The receiver was removed.",
	})
	TestAlertReceiver = declare[None, None]("cluster.testAlertReceiver", "POST /alert-receivers/:name/test", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		OwnCheck: "Only the stored receiver says whether it is a project's or the cluster's.",
		Summary:  "Send a receiver a test message",
		Returns:  "The receiver took it.",
	})
	ListSilences = declare[None, []app.Silence]("cluster.listSilences", "GET /silences", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List silences",
		Returns: "The silences that haven't ended.",
	}).filtered(byProject(func(v app.Silence) string { return v.Project }))
	AddSilence = declare[app.Silence, app.Silence]("cluster.addSilence", "POST /silences", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		Status:   http.StatusCreated,
		OwnCheck: "Its project defaults to the caller's own, or to the cluster for an admin.",
		Summary:  "Silence alerts for a while",
		Returns:  "The silence.",
	})
	RemoveSilence = declare[None, None]("cluster.removeSilence", "DELETE /silences/:id", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		OwnCheck: "Only the stored silence says whether it is a project's or the cluster's.",
		Summary:  "End a silence",
		Returns:  "The silence has ended.",
	})
	GetSupportFiles = declare[None, map[string][]byte]("cluster.getSupportFiles", "GET /support", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Get the files for a support bundle",
		Returns: "The content of each file by its name, without secrets.",
	})
	GetProfile = declare[None, None]("cluster.getProfile", "GET /debug/pprof/:profile", Operation{
		Role:     Admins,
		Scope:    WholeCluster,
		Produces: Binary,
		Summary:  "Profile the leader's process",
		Returns:  "A file for `go tool pprof`, or for `go tool trace`.",
		Params: []Param{
			param[int](InQuery, "seconds", "How long to record. The default is 30 for `profile`, and 1 for `trace`."),
			param[int](InQuery, "gc", "With 1, garbage is collected before the heap is sampled."),
		},
	})
	GetStoreSnapshot = declare[None, None]("cluster.getStoreSnapshot", "GET /store", Operation{
		Role:     Admins,
		Scope:    WholeCluster,
		Produces: Binary,
		Summary:  "Download a snapshot of the store",
		Returns:  "A bbolt database.",
	})
	DownloadClient = declare[None, None]("cluster.downloadClient", "GET /clients/:os/:arch", Operation{
		Role:     Viewers,
		Scope:    NoProject,
		Produces: Binary,
		Summary:  "Download ltc",
		Returns:  "The ltc binary for the platform.",
		Params:   []Param{param[string](InResponse, "ETag", "The file's SHA-256 in hex, in quotes.")},
	})
)
