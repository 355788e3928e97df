package server

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/changes"
)

// routes pairs each endpoint of package api with a handler, in the order used in openapi.yaml.
func (s *server) routes() []route {
	return []route{
		outOnly(api.Ping, s.ping),
		raw(api.GetOpenAPI, s.showOpenAPI),
		outOnly(api.GetInfo, s.info),

		inOut(api.CreateApp, s.createApp),
		inOut(api.DryRunCreateApp, s.dryRunCreateApp),
		watchable(api.ListApps, s.listApps, changes.App, changes.Usage),
		watchable(api.GetApp, s.showApp, changes.App, changes.Usage),
		inOut(api.UpdateApp, s.updateApp),
		inOut(api.DryRunUpdateApp, s.dryRunUpdateApp),
		inOut(api.ScaleApp, s.scaleApp),
		inOut(api.DryRunScaleApp, s.dryRunScaleApp),
		outOnly(api.ConnectApp, s.connectApp),
		outOnly(api.DisconnectApp, s.disconnectApp),
		outOnly(api.GetAppSettings, s.showSettings),
		outOnly(api.ListRevisions, s.listRevisions),
		inOut(api.RollBackApp, s.rollBackAndHold),
		inOut(api.RestartApp, s.restartApp),
		outOnly(api.StopApp, s.stopApp),
		outOnly(api.StartApp, s.startApp),
		inOut(api.OrderApp, s.orderApp),
		outOnly(api.PromoteApp, s.promoteApp),
		noBodies(api.RemoveApp, s.removeApp),
		raw(api.GetLogs, s.showLogs),
		raw(api.SearchLogs, s.searchLogs),
		raw(api.ExecInApp, s.execApp),
		outOnly(api.ListRoutes, s.listRoutes),
		raw(api.GetEvents, s.showEvents),
		outOnly(api.Diagnose, s.diagnose),
		outOnly(api.ListProblems, s.listProblems),

		outOnly(api.ListAlerts, s.listAlerts),
		outOnly(api.ListAlertReceivers, s.listReceivers),
		inOut(api.AddAlertReceiver, s.addReceiver),
		noBodies(api.RemoveAlertReceiver, s.removeReceiver),
		noBodies(api.TestAlertReceiver, s.testReceiver),
		outOnly(api.ListSilences, s.listSilences),
		inOut(api.AddSilence, s.addSilence),
		noBodies(api.RemoveSilence, s.removeSilence),
		outOnly(api.GetSupportFiles, s.showSupportFiles),

		inOut(api.CreateTask, s.createTask),
		watchable(api.ListTasks, s.listTasks, changes.Task),
		watchable(api.GetTask, s.showTask, changes.Task),
		outOnly(api.CancelTask, s.cancelTask),
		noBodies(api.DeleteTask, s.deleteTask),
		raw(api.ExecInTask, s.execTask),
		inOut(api.CreateBuild, s.createBuild),
		watchable(api.ListBuilds, s.listBuilds, changes.Task),
		noBodies(api.UploadSource, s.uploadSource),
		inOut(api.CreateSchedule, s.createSchedule),
		watchable(api.ListSchedules, s.listSchedules, changes.Schedule),
		watchable(api.GetSchedule, s.showSchedule, changes.Schedule),
		noBodies(api.RemoveSchedule, s.removeSchedule),
		raw(api.GetDebugLogs, s.showDebugLogs),
		raw(api.DownloadClient, s.downloadCLI),

		watchable(api.ListCells, s.listCells, changes.Cell),
		inOnly(api.DrainCell, s.drainCell),
		noBodies(api.UndrainCell, s.undrainCell),
		outOnly(api.GetRebalance, s.showRebalance),
		inOut(api.StartRebalance, s.rebalance),
		noBodies(api.StopRebalance, s.stopRebalance),
		outOnly(api.ListStrays, s.listStrays),
		inOut(api.AdoptStrays, s.adoptStrays),
		inOut(api.DiscardStrays, s.discardStrays),

		raw(api.LogIn, s.login),
		raw(api.GetSession, s.showSession),
		raw(api.LogOut, s.logout),
		raw(api.CreateLoginLink, s.createLoginLink),
		raw(api.WatchCluster, s.live),
		outOnly(api.GetMetrics, s.showHistory),
		raw(api.ScrapeMetrics, s.showMetrics),

		outOnly(api.ListUsers, s.listUsers),
		inOut(api.AddUser, s.addUser),
		inOut(api.ChangeUser, s.changeUser),
		inOut(api.DryRunChangeUser, s.changeUser),
		noBodies(api.RemoveUser, s.removeUser),
		outOnly(api.DryRunRemoveUser, s.dryRunRemoveUser),
		inOut(api.Invite, s.invite),
		inOut(api.AcceptInvitation, s.acceptInvitation),
		inOut(api.ChangeAccount, s.changeAccount),
		outOnly(api.ListNamedTokens, s.listNamedTokens),
		inOut(api.AddNamedToken, s.addNamedToken),
		noBodies(api.RemoveNamedToken, s.removeNamedToken),
		outOnly(api.ListSSHKeys, s.listSSHKeys),
		inOut(api.AddSSHKey, s.addSSHKey),
		noBodies(api.RemoveSSHKey, s.removeSSHKey),
		outOnly(api.ListRegistries, s.listRegistries),
		inOnly(api.SetRegistry, s.putRegistry),
		noBodies(api.RemoveRegistry, s.removeRegistry),

		outOnly(api.ListVolumes, s.listVolumes),
		outOnly(api.ShowVolumeSettings, s.showVolumeSettings),
		inOnly(api.ChangeVolumeSettings, s.changeVolumeSettings),
		noBodies(api.RemoveVolume, s.removeVolume),
		longRunning(api.BackUpVolume, s.backUpVolume),
		longRunning(api.TakeSnapshot, s.takeSnapshot),
		noBodies(api.RemoveSnapshot, s.removeSnapshot),
		longRunning(api.RollBackVolume, s.rollBackVolume),
		longRunning(api.CloneSnapshot, s.cloneSnapshot),
		longRunning(api.MoveVolume, s.moveVolume),
		outOnly(api.ImportVolume, s.importVolume),
		longRunning(api.UndoRestore, s.undoRestore),
		outOnly(api.PlanVolumeFailover, s.planVolumeFailover),
		longRunning(api.FailOverVolume, s.failOverVolume),
		inOnly(api.ScheduleVolumeBackups, s.planVolumeBackups),
		outOnly(api.ListVolumeBackups, s.listVolumeBackups),
		longRunning(api.RestoreVolume, s.restoreVolume),
		noBodies(api.RemoveVolumeBackup, s.removeVolumeBackup),
		longRunning(api.BackUp, s.backUp),
		outOnly(api.GetBackupStatus, s.showBackupStatus),
		inOnly(api.ScheduleBackups, s.planBackups),
		longRunning(api.CheckBackups, s.checkBackups),
		longRunning(api.ChangeBackupPassphrase, s.changeBackupPassphrase),
		longRunning(api.ChangeBackupLocation, s.changeBackupLocation),
		inOnly(api.SetBackupPassphrase, s.setBackupPassphrase),

		outOnly(api.ListVariables, s.listVariables),
		outOnly(api.GetVariables, s.showVariables),
		inOut(api.ChangeVariables, s.changeVariables),
		noBodies(api.PurgeVariables, s.purgeVariables),
		outOnly(api.ListSecrets, s.listSecrets),
		inOut(api.SetSecret, s.setSecret),
		inOut(api.DryRunSetSecret, s.setSecret),
		noBodies(api.RemoveSecret, s.removeSecret),
		outOnly(api.ListServices, s.listServices),
		outOnly(api.GetService, s.showService),
		inOut(api.SetService, s.setService),
		noBodies(api.RemoveService, s.removeService),

		outOnly(api.ListDeploys, s.listDeploys),
		inOut(api.StartDeploy, s.startDeploy),
		outOnly(api.UploadDeploy, s.uploadDeploy),
		inOut(api.PlanDeploy, s.planDeploy),
		outOnly(api.GetDeploy, s.findDeploy),
		outOnly(api.GetDeployOutput, s.showDeployOutput),
		noBodies(api.CancelDeploy, s.cancelDeploy),
		inOut(api.BeginRelease, s.beginRelease),
		inOnly(api.ReportRelease, s.reportRelease),
		inOut(api.RollBackProject, s.rollBackProject),
		outOnly(api.ListLogDrains, s.listLogDrains),
		inOut(api.SetLogDrain, s.putLogDrain),
		inOut(api.DryRunSetLogDrain, s.putLogDrain),
		noBodies(api.RemoveLogDrain, s.removeLogDrain),
		outOnly(api.ListRepositories, s.listRepositories),
		outOnly(api.GetRepository, s.showRepository),
		inOut(api.SetRepository, s.putRepository),
		inOut(api.DryRunSetRepository, s.planRepository),
		noBodies(api.RemoveRepository, s.removeRepository),
		outOnly(api.SyncRepository, s.syncRepository),
		outOnly(api.GetWebhook, s.showWebhook),
		noBodies(api.SendWebhook, s.acceptWebhook),

		outOnly(api.ListImages, s.listImages),
		outOnly(api.GetAllowedImages, s.showAllowedImages),
		inOnly(api.SetAllowedImages, s.setAllowedImages),
		inOut(api.PruneImages, s.pruneImages),
		inOut(api.PruneProjectImages, s.pruneProjectImages),
		outOnly(api.ListImageTags, s.listTags),
		inOnly(api.TagImage, s.tagImage),
		inOnly(api.UntagImage, s.untagImage),
		inOut(api.PullImage, s.pullImage),
		inOnly(api.PushImage, s.pushImage),

		outOnly(api.ListProjects, s.listProjects),
		inOut(api.ChangeProject, s.changeProject),
		inOut(api.SetProjectFollow, s.setProjectFollow),
		inOut(api.ChangeProjectSleep, s.changeProjectSleep),
		inOnly(api.ForgetHostPath, s.forgetHostPath),
		outOnly(api.GetSettings, s.clusterSettings),
		inOut(api.ChangeSettings, s.changeSettings),
		outOnly(api.ListHosts, s.listHosts),
		outOnly(api.ListDomains, s.listDomains),
		noBodies(api.AddDomain, s.addDomain),
		noBodies(api.RemoveDomain, s.removeDomain),
		outOnly(api.ListFeatures, s.listFeatures),
		inOut(api.SetFeature, s.setFeature),

		outOnly(api.ListJoinTokens, s.listJoinTokens),
		inOut(api.CreateJoinToken, s.createJoinToken),
		noBodies(api.RevokeJoinToken, s.revokeJoinToken),
		outOnly(api.RevokeCell, s.revokeCell),
		outOnly(api.RotateGossipKey, s.rotateGossipKey),
		outOnly(api.ListBrains, s.listBrains),
		inOut(api.JoinBrain, s.joinBrain),
		noBodies(api.RemoveBrain, s.removeBrain),
		raw(api.GetStoreSnapshot, s.snapshot),

		inOut(api.JoinCell, s.joinCell),
		inOut(api.RenewCertificate, s.renewCertificate),
		inOut(api.RenewExpiredCertificate, s.renewExpiredCertificate),
		raw(api.WatchMembership, s.watchMembership),
		inOnly(api.ConfirmKeyring, s.confirmKeyring),
		raw(api.WatchRoutes, s.watchRoutes),
		inOnly(api.SendRouterReport, s.acceptRouterReport),
		inOut(api.IssueAppsCertificate, s.issueAppsCertificate),
		inOut(api.ShareACME, s.shareACME),
		raw(api.WatchDesiredState, s.watchDesiredState),
		raw(api.SendReport, s.acceptReport),
		raw(api.SendUsageReport, s.acceptReport),
		outOnly(api.GetSecretContent, s.sendSecret),
		raw(api.WatchPendingSessions, s.watchPendingSessions),
		raw(api.ConnectSession, s.connectSession),
		noBodies(api.SendLogs, s.appendLogs),
		inOut(api.GetLogCursors, s.logCursors),
	}
}

func (s *server) ping(*gin.Context) (struct{}, error) { return struct{}{}, nil }

func (s *server) info(*gin.Context) (api.Info, error) {
	info := s.cfg.Info
	info.Protocol = app.CurrentProtocol
	if s.cfg.Settings != nil {
		info.DashboardURL = s.cfg.Settings.DashboardURL()
	}
	if s.cfg.Backups != nil {
		info.BackupsOn = s.cfg.Backups.OnBrain()
	}
	return info, nil
}

func (s *server) showOpenAPI(c *gin.Context) {
	c.Data(http.StatusOK, api.GetOpenAPI.Produces, api.OpenAPI)
}
