package server

import (
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/changes"
)

// A route is an entry in the table of API paths.
type route struct {
	method, path string

	// role is who may call it. Admin tokens give no access to cell paths,
	// and cells only to paths with their own :id.
	role app.Role

	scope scope

	handle gin.HandlerFunc
}

// A scope says which projects a path concerns, and with that what users who are limited to some
// projects can do with it.
type scope int

const (
	allProjects scope = iota // the whole cluster: they can't use it
	noProject                // shows nothing that belongs to a project: they can use it
	ofName                   // the project of :name, an app, task or schedule: without access, it isn't found
	ofHandler                // the handler leaves out other projects, or checks the body with checkChange
)

// Paths returns all API paths with their methods, such as "GET /api/v1/apps/:name".
func Paths() []string {
	var all []string
	for _, r := range new(server).routes() {
		all = append(all, r.method+" "+r.path)
	}
	return all
}

// routes returns the table of all API paths. After a change, describe it in
// openapi_operations_test.go and run `make docs`.
func (s *server) routes() []route {
	const v1 = "/api/v1"
	return []route{
		{http.MethodGet, v1 + "/ping", rolePublic, allProjects, s.ping},
		{http.MethodGet, v1 + "/openapi.yaml", rolePublic, allProjects, s.showOpenAPI},
		{http.MethodGet, v1 + "/info", app.RoleViewer, noProject, s.info},
		{http.MethodPost, v1 + "/apps", app.RoleEditor, ofHandler, s.createApp},
		{http.MethodGet, v1 + "/apps", app.RoleViewer, ofHandler, s.listApps},
		{http.MethodGet, v1 + "/apps/:name", app.RoleViewer, ofName, s.showApp},
		{http.MethodPut, v1 + "/apps/:name", app.RoleEditor, ofName, s.updateApp},
		{http.MethodPut, v1 + "/apps/:name/instances", app.RoleEditor, ofName, s.scaleApp},
		{http.MethodPut, v1 + "/apps/:name/clients/:client", app.RoleEditor, ofName, s.connectApp},
		{http.MethodDelete, v1 + "/apps/:name/clients/:client", app.RoleEditor, ofName, s.disconnectApp},
		{http.MethodGet, v1 + "/apps/:name/settings", app.RoleViewer, ofName, s.showSettings},
		{http.MethodGet, v1 + "/apps/:name/revisions", app.RoleViewer, ofName, s.listRevisions},
		{http.MethodPost, v1 + "/apps/:name/rollback", app.RoleEditor, ofName, s.rollbackApp},
		{http.MethodPost, v1 + "/apps/:name/restart", app.RoleEditor, ofName, s.restartApp},
		{http.MethodPost, v1 + "/apps/:name/stop", app.RoleEditor, ofName, s.stopApp},
		{http.MethodPost, v1 + "/apps/:name/start", app.RoleEditor, ofName, s.startApp},
		{http.MethodPost, v1 + "/apps/:name/orders", app.RoleEditor, ofName, s.orderApp},
		{http.MethodPost, v1 + "/apps/:name/promote", app.RoleEditor, ofName, s.promoteApp},
		{http.MethodDelete, v1 + "/apps/:name", app.RoleEditor, ofName, s.removeApp},
		{http.MethodGet, v1 + "/apps/:name/logs", app.RoleViewer, ofName, s.showLogs},
		{http.MethodGet, v1 + "/logs", app.RoleViewer, ofHandler, s.searchLogs},
		{http.MethodGet, v1 + "/apps/:name/exec", app.RoleEditor, ofName, s.execApp},
		{http.MethodGet, v1 + "/routes", app.RoleViewer, ofHandler, s.listRoutes},
		{http.MethodGet, v1 + "/events", app.RoleViewer, ofHandler, s.showEvents},
		{http.MethodGet, v1 + "/doctor", app.RoleViewer, noProject, s.diagnose},
		{http.MethodGet, v1 + "/problems", app.RoleViewer, ofHandler, s.listProblems},
		{http.MethodGet, v1 + "/alerts", app.RoleViewer, ofHandler, s.listAlerts},
		{http.MethodGet, v1 + "/alert-receivers", app.RoleViewer, ofHandler, s.listReceivers},
		{http.MethodPost, v1 + "/alert-receivers", app.RoleEditor, ofHandler, s.addReceiver},
		{http.MethodDelete, v1 + "/alert-receivers/:name", app.RoleEditor, ofHandler, s.removeReceiver},
		{http.MethodPost, v1 + "/alert-receivers/:name/test", app.RoleEditor, ofHandler, s.testReceiver},
		{http.MethodGet, v1 + "/silences", app.RoleViewer, ofHandler, s.listSilences},
		{http.MethodPost, v1 + "/silences", app.RoleEditor, ofHandler, s.addSilence},
		{http.MethodDelete, v1 + "/silences/:id", app.RoleEditor, ofHandler, s.removeSilence},
		{http.MethodGet, v1 + "/support", app.RoleAdmin, allProjects, s.showSupportFiles},
		{http.MethodPost, v1 + "/tasks", app.RoleEditor, ofHandler, s.createTask},
		{http.MethodGet, v1 + "/tasks", app.RoleViewer, ofHandler, s.listTasks},
		{http.MethodGet, v1 + "/tasks/:name", app.RoleViewer, ofName, s.showTask},
		{http.MethodPost, v1 + "/tasks/:name/cancel", app.RoleEditor, ofName, s.cancelTask},
		{http.MethodDelete, v1 + "/tasks/:name", app.RoleEditor, ofName, s.deleteTask},
		{http.MethodGet, v1 + "/tasks/:name/exec", app.RoleEditor, ofName, s.execTask},
		{http.MethodPost, v1 + "/builds", app.RoleEditor, ofHandler, s.createBuild},
		{http.MethodGet, v1 + "/builds", app.RoleViewer, ofHandler, s.listBuilds},
		{http.MethodPut, sourcePath, app.RoleEditor, ofName, s.uploadSource},
		{http.MethodPost, v1 + "/schedules", app.RoleEditor, ofHandler, s.createSchedule},
		{http.MethodGet, v1 + "/schedules", app.RoleViewer, ofHandler, s.listSchedules},
		{http.MethodGet, v1 + "/schedules/:name", app.RoleViewer, ofName, s.showSchedule},
		{http.MethodDelete, v1 + "/schedules/:name", app.RoleEditor, ofName, s.removeSchedule},
		{http.MethodGet, v1 + "/debug-logs", app.RoleAdmin, allProjects, s.showDebugLogs},
		{http.MethodGet, v1 + "/clients/:os/:arch", app.RoleViewer, noProject, s.downloadCLI},
		{http.MethodGet, v1 + "/cells", app.RoleViewer, noProject, s.listCells},
		{http.MethodPut, v1 + "/cells/:id/drain", roleAdminOrCell, allProjects, s.drainCell},
		{http.MethodDelete, v1 + "/cells/:id/drain", roleAdminOrCell, allProjects, s.undrainCell},
		{http.MethodGet, v1 + "/rebalance", app.RoleViewer, ofHandler, s.showRebalance},
		{http.MethodPost, v1 + "/rebalance", app.RoleAdmin, allProjects, s.rebalance},
		{http.MethodDelete, v1 + "/rebalance", app.RoleAdmin, allProjects, s.stopRebalance},
		{http.MethodGet, v1 + "/strays", app.RoleViewer, ofHandler, s.listStrays},
		{http.MethodPost, v1 + "/strays/adopt", app.RoleAdmin, allProjects, s.adoptStrays},
		{http.MethodPost, v1 + "/strays/discard", app.RoleAdmin, allProjects, s.discardStrays},

		{http.MethodPost, v1 + "/session", rolePublic, allProjects, s.login},
		{http.MethodGet, v1 + "/session", app.RoleViewer, noProject, s.showSession},
		{http.MethodDelete, v1 + "/session", app.RoleViewer, noProject, s.logout},
		{http.MethodPost, v1 + "/session/link", app.RoleViewer, noProject, s.createLoginLink},
		{http.MethodGet, v1 + "/live", app.RoleViewer, ofHandler, s.live},
		{http.MethodGet, v1 + "/history", app.RoleViewer, ofHandler, s.showHistory},
		{http.MethodGet, v1 + "/metrics", app.RoleViewer, ofHandler, s.showMetrics},

		{http.MethodGet, v1 + "/users", app.RoleAdmin, allProjects, s.listUsers},
		{http.MethodPost, v1 + "/users", app.RoleAdmin, allProjects, s.addUser},
		{http.MethodPut, v1 + "/users/:name", app.RoleAdmin, allProjects, s.changeUser},
		{http.MethodDelete, v1 + "/users/:name", app.RoleAdmin, allProjects, s.removeUser},

		{http.MethodGet, v1 + "/ssh-keys", app.RoleEditor, noProject, s.listSSHKeys},
		{http.MethodPost, v1 + "/ssh-keys", app.RoleEditor, noProject, s.addSSHKey},
		{http.MethodDelete, v1 + "/ssh-keys/:name", app.RoleEditor, noProject, s.removeSSHKey},

		{http.MethodGet, v1 + "/registries", app.RoleViewer, noProject, s.listRegistries},
		{http.MethodPut, v1 + "/registries/:host", app.RoleAdmin, allProjects, s.putRegistry},
		{http.MethodDelete, v1 + "/registries/:host", app.RoleAdmin, allProjects, s.removeRegistry},
		{http.MethodGet, v1 + "/volumes", app.RoleViewer, ofHandler, s.listVolumes},
		{http.MethodGet, v1 + "/volume-settings", app.RoleViewer, noProject, s.showVolumeSettings},
		{http.MethodPatch, v1 + "/volume-settings", app.RoleEditor, ofHandler, s.changeVolumeSettings},
		{http.MethodDelete, v1 + "/volumes/:id", app.RoleEditor, ofHandler, s.removeVolume},
		{http.MethodPost, v1 + "/volumes/:id/backup", app.RoleEditor, ofHandler, s.backUpVolume},
		{http.MethodPost, v1 + "/volumes/:id/snapshots", app.RoleEditor, ofHandler, s.takeSnapshot},
		{http.MethodDelete, v1 + "/volumes/:id/snapshots/:snapshot", app.RoleEditor, ofHandler, s.removeSnapshot},
		{http.MethodPost, v1 + "/volumes/:id/snapshots/:snapshot/rollback", app.RoleEditor, ofHandler, s.rollBackVolume},
		{http.MethodPost, v1 + "/volumes/:id/snapshots/:snapshot/clone", app.RoleEditor, ofHandler, s.cloneSnapshot},
		{http.MethodPost, v1 + "/volumes/:id/move", app.RoleEditor, ofHandler, s.moveVolume},
		{http.MethodPost, v1 + "/volumes/:id/undo-restore", app.RoleEditor, ofHandler, s.undoRestore},
		{http.MethodGet, v1 + "/volumes/:id/failover", app.RoleViewer, ofHandler, s.planVolumeFailover},
		{http.MethodPost, v1 + "/volumes/:id/failover", app.RoleEditor, ofHandler, s.failOverVolume},
		{http.MethodPut, v1 + "/volumes/:id/backups", app.RoleEditor, ofHandler, s.planVolumeBackups},
		{http.MethodGet, v1 + "/volume-backups", app.RoleViewer, ofHandler, s.listVolumeBackups},
		{http.MethodPost, v1 + "/volume-backups/:name/restore", app.RoleEditor, ofHandler, s.restoreVolume},
		{http.MethodDelete, v1 + "/volume-backups/:name", app.RoleEditor, ofHandler, s.removeVolumeBackup},
		{http.MethodPost, v1 + "/volume-backups", app.RoleEditor, ofHandler, s.backUp},
		{http.MethodGet, v1 + "/backup-status", app.RoleViewer, ofHandler, s.showBackupStatus},
		{http.MethodPut, v1 + "/backup-plans", app.RoleEditor, ofHandler, s.planBackups},
		{http.MethodPost, v1 + "/backup-checks", app.RoleEditor, ofHandler, s.checkBackups},
		{http.MethodPut, v1 + "/backup-passphrase", app.RoleAdmin, allProjects, s.setBackupPassphrase},
		{http.MethodGet, v1 + "/secrets", app.RoleViewer, ofHandler, s.listSecrets},
		{http.MethodPut, v1 + "/secrets/:name", app.RoleEditor, ofName, s.setSecret},
		{http.MethodDelete, v1 + "/secrets/:name", app.RoleEditor, ofName, s.removeSecret},
		{http.MethodGet, v1 + "/services", app.RoleViewer, ofHandler, s.listServices},
		{http.MethodGet, v1 + "/services/:name", app.RoleEditor, ofName, s.showService},
		{http.MethodPut, v1 + "/services/:name", app.RoleEditor, ofName, s.setService},
		{http.MethodDelete, v1 + "/services/:name", app.RoleEditor, ofName, s.removeService},
		{http.MethodGet, v1 + "/deploys", app.RoleViewer, ofHandler, s.listDeploys},
		{http.MethodPost, v1 + "/deploys", app.RoleEditor, ofHandler, s.startDeploy},
		{http.MethodPost, v1 + "/deploys/plan", app.RoleEditor, ofHandler, s.planDeploy},
		{http.MethodGet, v1 + "/deploys/:id", app.RoleViewer, ofHandler, s.showDeploy},
		{http.MethodGet, v1 + "/deploys/:id/output", app.RoleEditor, ofHandler, s.showDeployOutput},
		{http.MethodPost, v1 + "/deploys/:id/cancel", app.RoleEditor, ofHandler, s.cancelDeploy},
		{http.MethodGet, v1 + "/log-drains", app.RoleViewer, ofHandler, s.listLogDrains},
		{http.MethodPut, v1 + "/log-drains/:name", app.RoleEditor, ofName, s.putLogDrain},
		{http.MethodDelete, v1 + "/log-drains/:name", app.RoleEditor, ofName, s.removeLogDrain},
		{http.MethodGet, v1 + "/repositories", app.RoleViewer, ofHandler, s.listRepositories},
		{http.MethodGet, v1 + "/repositories/:project", app.RoleViewer, ofHandler, s.showRepository},
		{http.MethodPut, v1 + "/repositories/:project", app.RoleEditor, ofHandler, s.putRepository},
		{http.MethodDelete, v1 + "/repositories/:project", app.RoleEditor, ofHandler, s.removeRepository},
		{http.MethodPost, v1 + "/repositories/:project/sync", app.RoleEditor, ofHandler, s.syncRepository},
		{http.MethodGet, webhookPath, app.RoleEditor, ofHandler, s.showWebhook},
		{http.MethodPost, webhookPath, rolePublic, allProjects, s.acceptWebhook}, // it has the repository's secret
		{http.MethodGet, v1 + "/images", app.RoleViewer, ofHandler, s.listImages},
		{http.MethodGet, v1 + "/images/allowed", app.RoleViewer, noProject, s.showAllowedImages},
		{http.MethodPut, v1 + "/images/allowed", app.RoleAdmin, allProjects, s.setAllowedImages},
		{http.MethodPost, v1 + "/images/prune", app.RoleAdmin, allProjects, s.pruneImages},
		{http.MethodGet, v1 + "/images/tags", app.RoleViewer, ofHandler, s.listTags},
		{http.MethodPost, v1 + "/images/tag", app.RoleEditor, ofHandler, s.tagImage},
		{http.MethodPost, v1 + "/images/untag", app.RoleEditor, ofHandler, s.untagImage},
		{http.MethodPost, v1 + "/images/pull", app.RoleEditor, ofHandler, s.pullImage},
		{http.MethodPost, v1 + "/images/push", app.RoleEditor, ofHandler, s.pushImage},

		{http.MethodGet, v1 + "/projects", app.RoleViewer, ofHandler, s.listProjects},
		{http.MethodPatch, v1 + "/projects/:name", app.RoleAdmin, allProjects, s.changeProject},
		{http.MethodPut, v1 + "/projects/:name/follow", app.RoleEditor, ofHandler, s.setProjectFollow},
		{http.MethodPatch, v1 + "/projects/:name/sleep", app.RoleEditor, ofHandler, s.changeProjectSleep},
		{http.MethodPost, v1 + "/projects/:name/forget-path", app.RoleEditor, ofHandler, s.forgetHostPath},
		{http.MethodGet, v1 + "/domains", app.RoleViewer, noProject, s.listDomains},
		{http.MethodPut, v1 + "/domains/:name", app.RoleAdmin, allProjects, s.addDomain},
		{http.MethodDelete, v1 + "/domains/:name", app.RoleAdmin, allProjects, s.removeDomain},
		{http.MethodGet, v1 + "/features", app.RoleViewer, noProject, s.listFeatures},
		{http.MethodPut, v1 + "/features/:name", app.RoleAdmin, allProjects, s.setFeature},

		{http.MethodGet, v1 + "/tokens", app.RoleAdmin, allProjects, s.listJoinTokens},
		{http.MethodPost, v1 + "/tokens", app.RoleAdmin, allProjects, s.createJoinToken},
		{http.MethodDelete, v1 + "/tokens/:id", app.RoleAdmin, allProjects, s.revokeJoinToken},
		{http.MethodPost, v1 + "/cells/:id/revoke", app.RoleAdmin, allProjects, s.revokeCell},
		{http.MethodPost, v1 + "/gossip/rotate", app.RoleAdmin, allProjects, s.rotateGossipKey},
		{http.MethodGet, v1 + "/brains", app.RoleViewer, noProject, s.listBrains},
		{http.MethodPost, v1 + "/brains", app.RoleJoin, allProjects, s.joinBrain},
		{http.MethodDelete, v1 + "/brains/:name", app.RoleAdmin, allProjects, s.removeBrain},
		{http.MethodGet, v1 + "/store", app.RoleAdmin, allProjects, s.snapshot},

		{http.MethodPost, v1 + "/join", app.RoleJoin, allProjects, s.joinCell},
		{http.MethodPost, v1 + "/cells/:id/certificate", app.RoleCell, allProjects, s.renewCertificate},
		{http.MethodPost, v1 + "/cells/:id/late-renewal", rolePublic, allProjects, s.renewExpiredCertificate}, // the body is signed
		{http.MethodGet, v1 + "/cells/:id/membership", app.RoleCell, allProjects, s.watchMembership},
		{http.MethodPost, v1 + "/cells/:id/ring", app.RoleCell, allProjects, s.confirmKeyring},
		{http.MethodGet, v1 + "/cells/:id/routing", app.RoleCell, allProjects, s.watchRoutes},
		{http.MethodPost, v1 + "/cells/:id/router", app.RoleCell, allProjects, s.acceptRouterReport},
		{http.MethodPost, v1 + "/cells/:id/apps-certificate", app.RoleCell, allProjects, s.issueAppsCertificate},
		{http.MethodPost, v1 + "/cells/:id/acme", app.RoleCell, allProjects, s.shareACME},
		{http.MethodGet, v1 + "/cells/:id/work", app.RoleCell, allProjects, s.watchDesiredState},
		{http.MethodPost, v1 + "/cells/:id/report", app.RoleCell, allProjects, s.acceptReport},
		{http.MethodPatch, v1 + "/cells/:id/report", app.RoleCell, allProjects, s.acceptReport},
		{http.MethodGet, v1 + "/cells/:id/secrets/:secret", app.RoleCell, allProjects, s.sendSecret},
		{http.MethodGet, v1 + "/cells/:id/sessions", app.RoleCell, allProjects, s.watchPendingSessions},
		{http.MethodGet, v1 + "/cells/:id/sessions/:session", app.RoleCell, allProjects, s.connectSession},
		{http.MethodPost, v1 + "/cells/:id/logs", app.RoleCell, allProjects, s.appendLogs},
		{http.MethodPost, v1 + "/cells/:id/log-cursors", app.RoleCell, allProjects, s.logCursors},
	}
}

func (s *server) ping(c *gin.Context) { s.writeJSON(c, http.StatusOK, struct{}{}) }

func (s *server) info(c *gin.Context) { s.writeJSON(c, http.StatusOK, s.cfg.Info) }

func (s *server) showOpenAPI(c *gin.Context) { c.Data(http.StatusOK, "application/yaml", api.OpenAPI) }

// respond sends v, or err if it isn't nil.
func (s *server) respond(c *gin.Context, status int, v any, err error) {
	if err != nil {
		s.respondError(c, err)
		return
	}
	s.writeJSON(c, status, v)
}

// respondOrWatch sends the result of get, or if the query has watch=true,
// streams it whenever one of the keys changes.
func respondOrWatch[T any](s *server, c *gin.Context, keys []changes.Key, get func() (T, error)) {
	watching, err := boolQuery(c, "watch")
	if err != nil {
		s.respondError(c, err)
		return
	}
	if mustRedact(c) {
		shown := get
		get = func() (T, error) {
			v, err := shown()
			return app.Redact(v), err
		}
	}
	if watching {
		feed := s.cfg.Apps.Subscribe(keys...)
		s.watch(c, s.stream, watchSource{
			changed: feed.Changed, get: func() (any, error) { return get() }, interval: viewInterval, release: feed.Close,
		})
		return
	}
	v, err := get()
	s.respond(c, http.StatusOK, v, err)
}

// viewInterval is the least average time between updates of a watched value:
// short enough for users, and long enough for a brain that receives reports
// from many cells.
const viewInterval = 50 * time.Millisecond

// boolQuery returns a boolean query parameter.
func boolQuery(c *gin.Context, name string) (bool, error) {
	text, ok := c.GetQuery(name)
	if !ok {
		return false, nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, app.Invalid("invalid query parameter %s=%.40q: use true or false", name, text)
	}
	return v, nil
}
