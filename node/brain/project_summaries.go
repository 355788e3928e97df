package brain

import (
	"maps"
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/diagnose/doctor"
	"lattice/diagnose/explain"
)

// projectSummaries implements server.Config.ProjectSummaries.
func (l *leader) projectSummaries(project string) (all []api.ProjectSummary) {
	volumes := l.sched.Volumes()
	facts := explain.Input{Now: time.Now(), Apps: l.sched.ProjectStatuses(project)}
	facts.Requests = l.history.FailedRequests(project, explain.ErrorWindow)
	failing := facts.FailingApps()
	protections := doctor.Protections(doctor.ClusterInput{
		Now:              time.Now(),
		Cells:            l.sched.Cells(),
		Apps:             facts.Apps,
		Volumes:          volumes.ListOf(project),
		Databases:        l.databasesAmong(facts.Apps),
		BackupsOn:        l.backups.OnBrain(),
		DirectoryBackups: volumes.LastBackups(),
	})

	names := slices.AppendSeq(l.sched.ProjectsWithSettings(), maps.Keys(protections))
	for _, st := range facts.Apps {
		names = append(names, app.ProjectOf(st.App.Name))
	}
	for _, r := range l.repositories.Repositories() {
		names = append(names, r.Project)
	}

	releases := newestReleases(slices.DeleteFunc(l.deploys.Releases(project), func(d app.Release) bool { return d.ProjectRemoved }))
	for name, r := range releases {
		if r.State != app.ReleaseSucceeded { // after a failed first deploy, there are no apps, but the project's page says why
			names = append(names, name)
		}
	}

	names = slices.DeleteFunc(names, func(name string) bool { return project != "" && name != project })
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		fork := l.sched.Project(name).Fork
		if fork.IsRemoved() {
			continue
		}

		summary := api.ProjectSummary{Name: name, Release: releases[name], Protection: protections[name], Failing: failing[name]}
		if summary.Protection.Level == "" {
			summary.Protection.Level = api.ProtectionNoData
		}
		if fork != nil {
			summary.Parent = fork.Parent
		}
		all = append(all, summary)
	}
	return all
}

// databasesAmong returns the managed databases that some apps provide, by name.
func (l *leader) databasesAmong(apps []app.Status) map[string]app.Database {
	all := map[string]app.Database{}
	for _, st := range apps {
		if !st.App.IsDatabase() {
			continue
		}
		if db := l.databases.Server(st.App.Name); db != nil {
			all[st.App.Name] = *db
		}
	}
	return all
}

// newestReleases returns each project's first entry in a list that begins with the newest release.
func newestReleases(deploys []app.Release) map[string]*api.ReleaseSummary {
	newest := map[string]*api.ReleaseSummary{}
	for _, d := range deploys {
		if newest[d.Project] == nil {
			newest[d.Project] = &api.ReleaseSummary{ID: d.ID, Number: d.Number, State: d.State, User: d.User, CreatedAt: d.CreatedAt}
			newest[d.Project].Commit = d.CodeCommit().Commit
		}
	}
	return newest
}
