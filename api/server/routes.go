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
	role Role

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
		{http.MethodGet, v1 + "/info", RoleViewer, noProject, s.info},
		{http.MethodPost, v1 + "/apps", RoleEditor, ofHandler, s.createApp},
		{http.MethodGet, v1 + "/apps", RoleViewer, ofHandler, s.listApps},
		{http.MethodGet, v1 + "/apps/:name", RoleViewer, ofName, s.showApp},
		{http.MethodPut, v1 + "/apps/:name", RoleEditor, ofName, s.updateApp},
		{http.MethodPut, v1 + "/apps/:name/instances", RoleEditor, ofName, s.scaleApp},
		{http.MethodPut, v1 + "/apps/:name/clients/:client", RoleEditor, ofName, s.connectApp},
		{http.MethodDelete, v1 + "/apps/:name/clients/:client", RoleEditor, ofName, s.disconnectApp},
		{http.MethodGet, v1 + "/apps/:name/settings", RoleViewer, ofName, s.showSettings},
		{http.MethodGet, v1 + "/apps/:name/revisions", RoleViewer, ofName, s.listRevisions},
		{http.MethodPost, v1 + "/apps/:name/rollback", RoleEditor, ofName, s.rollbackApp},
		{http.MethodPost, v1 + "/apps/:name/restart", RoleEditor, ofName, s.restartApp},
		{http.MethodPost, v1 + "/apps/:name/stop", RoleEditor, ofName, s.stopApp},
		{http.MethodPost, v1 + "/apps/:name/start", RoleEditor, ofName, s.startApp},
		{http.MethodPost, v1 + "/apps/:name/orders", RoleEditor, ofName, s.orderApp},
		{http.MethodPost, v1 + "/apps/:name/promote", RoleEditor, ofName, s.promoteApp},
		{http.MethodDelete, v1 + "/apps/:name", RoleEditor, ofName, s.removeApp},
		{http.MethodGet, v1 + "/apps/:name/logs", RoleViewer, ofName, s.showLogs},
		{http.MethodGet, v1 + "/logs", RoleViewer, ofHandler, s.searchLogs},
		{http.MethodGet, v1 + "/apps/:name/exec", RoleEditor, ofName, s.execApp},
		{http.MethodGet, v1 + "/routes", RoleViewer, ofHandler, s.listRoutes},
		{http.MethodGet, v1 + "/events", RoleViewer, ofHandler, s.showEvents},
		{http.MethodGet, v1 + "/doctor", RoleViewer, noProject, s.diagnose},
		{http.MethodGet, v1 + "/problems", RoleViewer, ofHandler, s.listProblems},
		{http.MethodGet, v1 + "/alerts", RoleViewer, ofHandler, s.listAlerts},
		{http.MethodGet, v1 + "/alert-receivers", RoleViewer, ofHandler, s.listReceivers},
		{http.MethodPost, v1 + "/alert-receivers", RoleEditor, ofHandler, s.addReceiver},
		{http.MethodDelete, v1 + "/alert-receivers/:name", RoleEditor, ofHandler, s.removeReceiver},
		{http.MethodPost, v1 + "/alert-receivers/:name/test", RoleEditor, ofHandler, s.testReceiver},
		{http.MethodGet, v1 + "/silences", RoleViewer, ofHandler, s.listSilences},
		{http.MethodPost, v1 + "/silences", RoleEditor, ofHandler, s.addSilence},
		{http.MethodDelete, v1 + "/silences/:id", RoleEditor, ofHandler, s.removeSilence},
		{http.MethodGet, v1 + "/support", RoleAdmin, allProjects, s.showSupportFiles},
		{http.MethodPost, v1 + "/tasks", RoleEditor, ofHandler, s.createTask},
		{http.MethodGet, v1 + "/tasks", RoleViewer, ofHandler, s.listTasks},
		{http.MethodGet, v1 + "/tasks/:name", RoleViewer, ofName, s.showTask},
		{http.MethodPost, v1 + "/tasks/:name/cancel", RoleEditor, ofName, s.cancelTask},
		{http.MethodDelete, v1 + "/tasks/:name", RoleEditor, ofName, s.deleteTask},
		{http.MethodGet, v1 + "/tasks/:name/exec", RoleEditor, ofName, s.execTask},
		{http.MethodPost, v1 + "/builds", RoleEditor, ofHandler, s.createBuild},
		{http.MethodGet, v1 + "/builds", RoleViewer, ofHandler, s.listBuilds},
		{http.MethodPut, sourcePath, RoleEditor, ofName, s.uploadSource},
		{http.MethodPost, v1 + "/schedules", RoleEditor, ofHandler, s.createSchedule},
		{http.MethodGet, v1 + "/schedules", RoleViewer, ofHandler, s.listSchedules},
		{http.MethodGet, v1 + "/schedules/:name", RoleViewer, ofName, s.showSchedule},
		{http.MethodDelete, v1 + "/schedules/:name", RoleEditor, ofName, s.removeSchedule},
		{http.MethodGet, v1 + "/debug-logs", RoleAdmin, allProjects, s.showDebugLogs},
		{http.MethodGet, v1 + "/clients/:os/:arch", RoleViewer, noProject, s.downloadCLI},
		{http.MethodGet, v1 + "/cells", RoleViewer, noProject, s.listCells},
		{http.MethodPut, v1 + "/cells/:id/drain", roleAdminOrCell, allProjects, s.drainCell},
		{http.MethodDelete, v1 + "/cells/:id/drain", roleAdminOrCell, allProjects, s.undrainCell},
		{http.MethodGet, v1 + "/rebalance", RoleViewer, ofHandler, s.showRebalance},
		{http.MethodPost, v1 + "/rebalance", RoleAdmin, allProjects, s.rebalance},
		{http.MethodDelete, v1 + "/rebalance", RoleAdmin, allProjects, s.stopRebalance},
		{http.MethodGet, v1 + "/strays", RoleViewer, ofHandler, s.listStrays},
		{http.MethodPost, v1 + "/strays/adopt", RoleAdmin, allProjects, s.adoptStrays},
		{http.MethodPost, v1 + "/strays/discard", RoleAdmin, allProjects, s.discardStrays},

		{http.MethodPost, v1 + "/session", rolePublic, allProjects, s.login},
		{http.MethodGet, v1 + "/session", RoleViewer, noProject, s.showSession},
		{http.MethodDelete, v1 + "/session", RoleViewer, noProject, s.logout},
		{http.MethodPost, v1 + "/session/link", RoleViewer, noProject, s.createLoginLink},
		{http.MethodGet, v1 + "/live", RoleViewer, ofHandler, s.live},
		{http.MethodGet, v1 + "/history", RoleViewer, ofHandler, s.showHistory},
		{http.MethodGet, v1 + "/metrics", RoleViewer, ofHandler, s.showMetrics},

		{http.MethodGet, v1 + "/users", RoleAdmin, allProjects, s.listUsers},
		{http.MethodPost, v1 + "/users", RoleAdmin, allProjects, s.addUser},
		{http.MethodPut, v1 + "/users/:name", RoleAdmin, allProjects, s.changeUser},
		{http.MethodDelete, v1 + "/users/:name", RoleAdmin, allProjects, s.removeUser},

		{http.MethodGet, v1 + "/ssh-keys", RoleEditor, noProject, s.listSSHKeys},
		{http.MethodPost, v1 + "/ssh-keys", RoleEditor, noProject, s.addSSHKey},
		{http.MethodDelete, v1 + "/ssh-keys/:name", RoleEditor, noProject, s.removeSSHKey},

		{http.MethodGet, v1 + "/registries", RoleViewer, noProject, s.listRegistries},
		{http.MethodPut, v1 + "/registries/:host", RoleAdmin, allProjects, s.putRegistry},
		{http.MethodDelete, v1 + "/registries/:host", RoleAdmin, allProjects, s.removeRegistry},
		{http.MethodGet, v1 + "/volumes", RoleViewer, ofHandler, s.listVolumes},
		{http.MethodGet, v1 + "/volume-settings", RoleViewer, noProject, s.showVolumeSettings},
		{http.MethodPatch, v1 + "/volume-settings", RoleEditor, ofHandler, s.changeVolumeSettings},
		{http.MethodDelete, v1 + "/volumes/:id", RoleEditor, ofHandler, s.removeVolume},
		{http.MethodPost, v1 + "/volumes/:id/backup", RoleEditor, ofHandler, s.backUpVolume},
		{http.MethodPost, v1 + "/volumes/:id/snapshots", RoleEditor, ofHandler, s.takeSnapshot},
		{http.MethodDelete, v1 + "/volumes/:id/snapshots/:snapshot", RoleEditor, ofHandler, s.removeSnapshot},
		{http.MethodPost, v1 + "/volumes/:id/snapshots/:snapshot/rollback", RoleEditor, ofHandler, s.rollBackVolume},
		{http.MethodPost, v1 + "/volumes/:id/snapshots/:snapshot/clone", RoleEditor, ofHandler, s.cloneSnapshot},
		{http.MethodPost, v1 + "/volumes/:id/move", RoleEditor, ofHandler, s.moveVolume},
		{http.MethodPost, v1 + "/volumes/:id/undo-restore", RoleEditor, ofHandler, s.undoRestore},
		{http.MethodGet, v1 + "/volumes/:id/failover", RoleViewer, ofHandler, s.planVolumeFailover},
		{http.MethodPost, v1 + "/volumes/:id/failover", RoleEditor, ofHandler, s.failOverVolume},
		{http.MethodPut, v1 + "/volumes/:id/backups", RoleEditor, ofHandler, s.planVolumeBackups},
		{http.MethodGet, v1 + "/volume-backups", RoleViewer, ofHandler, s.listVolumeBackups},
		{http.MethodPost, v1 + "/volume-backups/:name/restore", RoleEditor, ofHandler, s.restoreVolume},
		{http.MethodDelete, v1 + "/volume-backups/:name", RoleEditor, ofHandler, s.removeVolumeBackup},
		{http.MethodPost, v1 + "/volume-backups", RoleEditor, ofHandler, s.backUp},
		{http.MethodGet, v1 + "/backup-status", RoleViewer, ofHandler, s.showBackupStatus},
		{http.MethodPut, v1 + "/backup-plans", RoleEditor, ofHandler, s.planBackups},
		{http.MethodPost, v1 + "/backup-checks", RoleEditor, ofHandler, s.checkBackups},
		{http.MethodPut, v1 + "/backup-passphrase", RoleAdmin, allProjects, s.setBackupPassphrase},
		{http.MethodGet, v1 + "/secrets", RoleViewer, ofHandler, s.listSecrets},
		{http.MethodPut, v1 + "/secrets/:name", RoleEditor, ofName, s.setSecret},
		{http.MethodDelete, v1 + "/secrets/:name", RoleEditor, ofName, s.removeSecret},
		{http.MethodGet, v1 + "/services", RoleViewer, ofHandler, s.listServices},
		{http.MethodGet, v1 + "/services/:name", RoleEditor, ofName, s.showService},
		{http.MethodPut, v1 + "/services/:name", RoleEditor, ofName, s.setService},
		{http.MethodDelete, v1 + "/services/:name", RoleEditor, ofName, s.removeService},
		{http.MethodGet, v1 + "/deploys", RoleViewer, ofHandler, s.listDeploys},
		{http.MethodPost, v1 + "/deploys", RoleEditor, ofHandler, s.startDeploy},
		{http.MethodPost, v1 + "/deploys/plan", RoleEditor, ofHandler, s.planDeploy},
		{http.MethodGet, v1 + "/deploys/:id", RoleViewer, ofHandler, s.showDeploy},
		{http.MethodGet, v1 + "/deploys/:id/output", RoleEditor, ofHandler, s.showDeployOutput},
		{http.MethodPost, v1 + "/deploys/:id/cancel", RoleEditor, ofHandler, s.cancelDeploy},
		{http.MethodGet, v1 + "/log-drains", RoleViewer, ofHandler, s.listLogDrains},
		{http.MethodPut, v1 + "/log-drains/:name", RoleEditor, ofName, s.putLogDrain},
		{http.MethodDelete, v1 + "/log-drains/:name", RoleEditor, ofName, s.removeLogDrain},
		{http.MethodGet, v1 + "/repositories", RoleViewer, ofHandler, s.listRepositories},
		{http.MethodGet, v1 + "/repositories/:project", RoleViewer, ofHandler, s.showRepository},
		{http.MethodPut, v1 + "/repositories/:project", RoleEditor, ofHandler, s.putRepository},
		{http.MethodDelete, v1 + "/repositories/:project", RoleEditor, ofHandler, s.removeRepository},
		{http.MethodPost, v1 + "/repositories/:project/sync", RoleEditor, ofHandler, s.syncRepository},
		{http.MethodGet, webhookPath, RoleEditor, ofHandler, s.showWebhook},
		{http.MethodPost, webhookPath, rolePublic, allProjects, s.acceptWebhook}, // it has the repository's secret
		{http.MethodGet, v1 + "/images", RoleViewer, ofHandler, s.listImages},
		{http.MethodGet, v1 + "/images/allowed", RoleViewer, noProject, s.showAllowedImages},
		{http.MethodPut, v1 + "/images/allowed", RoleAdmin, allProjects, s.setAllowedImages},
		{http.MethodPost, v1 + "/images/prune", RoleAdmin, allProjects, s.pruneImages},
		{http.MethodGet, v1 + "/images/tags", RoleViewer, ofHandler, s.listTags},
		{http.MethodPost, v1 + "/images/tag", RoleEditor, ofHandler, s.tagImage},
		{http.MethodPost, v1 + "/images/untag", RoleEditor, ofHandler, s.untagImage},
		{http.MethodPost, v1 + "/images/pull", RoleEditor, ofHandler, s.pullImage},
		{http.MethodPost, v1 + "/images/push", RoleEditor, ofHandler, s.pushImage},

		{http.MethodGet, v1 + "/projects", RoleViewer, ofHandler, s.listProjects},
		{http.MethodPatch, v1 + "/projects/:name", RoleAdmin, allProjects, s.changeProject},
		{http.MethodPut, v1 + "/projects/:name/follow", RoleEditor, ofHandler, s.setProjectFollow},
		{http.MethodPatch, v1 + "/projects/:name/sleep", RoleEditor, ofHandler, s.changeProjectSleep},
		{http.MethodPost, v1 + "/projects/:name/forget-path", RoleEditor, ofHandler, s.forgetHostPath},
		{http.MethodGet, v1 + "/domains", RoleViewer, noProject, s.listDomains},
		{http.MethodPut, v1 + "/domains/:name", RoleAdmin, allProjects, s.addDomain},
		{http.MethodDelete, v1 + "/domains/:name", RoleAdmin, allProjects, s.removeDomain},
		{http.MethodGet, v1 + "/features", RoleViewer, noProject, s.listFeatures},
		{http.MethodPut, v1 + "/features/:name", RoleAdmin, allProjects, s.setFeature},

		{http.MethodGet, v1 + "/tokens", RoleAdmin, allProjects, s.listJoinTokens},
		{http.MethodPost, v1 + "/tokens", RoleAdmin, allProjects, s.createJoinToken},
		{http.MethodDelete, v1 + "/tokens/:id", RoleAdmin, allProjects, s.revokeJoinToken},
		{http.MethodPost, v1 + "/cells/:id/revoke", RoleAdmin, allProjects, s.revokeCell},
		{http.MethodPost, v1 + "/gossip/rotate", RoleAdmin, allProjects, s.rotateGossipKey},
		{http.MethodGet, v1 + "/brains", RoleViewer, noProject, s.listBrains},
		{http.MethodPost, v1 + "/brains", RoleJoin, allProjects, s.joinBrain},
		{http.MethodDelete, v1 + "/brains/:name", RoleAdmin, allProjects, s.removeBrain},
		{http.MethodGet, v1 + "/store", RoleAdmin, allProjects, s.snapshot},

		{http.MethodPost, v1 + "/join", RoleJoin, allProjects, s.joinCell},
		{http.MethodPost, v1 + "/cells/:id/certificate", RoleCell, allProjects, s.renewCertificate},
		{http.MethodPost, v1 + "/cells/:id/late-renewal", rolePublic, allProjects, s.renewExpiredCertificate}, // the body is signed
		{http.MethodGet, v1 + "/cells/:id/membership", RoleCell, allProjects, s.watchMembership},
		{http.MethodPost, v1 + "/cells/:id/ring", RoleCell, allProjects, s.confirmKeyring},
		{http.MethodGet, v1 + "/cells/:id/routing", RoleCell, allProjects, s.watchRoutes},
		{http.MethodPost, v1 + "/cells/:id/router", RoleCell, allProjects, s.acceptRouterReport},
		{http.MethodPost, v1 + "/cells/:id/apps-certificate", RoleCell, allProjects, s.issueAppsCertificate},
		{http.MethodPost, v1 + "/cells/:id/acme", RoleCell, allProjects, s.shareACME},
		{http.MethodGet, v1 + "/cells/:id/work", RoleCell, allProjects, s.watchDesiredState},
		{http.MethodPost, v1 + "/cells/:id/report", RoleCell, allProjects, s.acceptReport},
		{http.MethodPatch, v1 + "/cells/:id/report", RoleCell, allProjects, s.acceptReport},
		{http.MethodGet, v1 + "/cells/:id/secrets/:secret", RoleCell, allProjects, s.sendSecret},
		{http.MethodGet, v1 + "/cells/:id/sessions", RoleCell, allProjects, s.watchPendingSessions},
		{http.MethodGet, v1 + "/cells/:id/sessions/:session", RoleCell, allProjects, s.connectSession},
		{http.MethodPost, v1 + "/cells/:id/logs", RoleCell, allProjects, s.appendLogs},
		{http.MethodPost, v1 + "/cells/:id/log-cursors", RoleCell, allProjects, s.logCursors},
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
