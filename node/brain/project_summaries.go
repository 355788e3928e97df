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
func (l *leader) projectSummaries() (all []api.ProjectSummary) {
	volumes := l.sched.Volumes()
	facts := explain.Input{Now: time.Now(), Apps: l.sched.Statuses(), Requests: l.history.FailedRequests(explain.ErrorWindow)}
	failing := facts.FailingApps()
	protections := doctor.Protections(doctor.ClusterInput{
		Now:              time.Now(),
		Cells:            l.sched.Cells(),
		Apps:             facts.Apps,
		Volumes:          volumes.List(),
		Databases:        l.databasesAmong(facts.Apps),
		BackupsOn:        l.backups.OnBrain(),
		DirectoryBackups: volumes.LastBackups(),
	})

	names := slices.Collect(maps.Keys(protections))
	for _, p := range l.sched.Projects() {
		names = append(names, p.Name)
	}
	for _, r := range l.repositories.Repositories() {
		names = append(names, r.Project)
	}

	releases := newestReleases(slices.DeleteFunc(l.deploys.Releases(""), func(d app.Release) bool { return d.ProjectRemoved }))
	for name, r := range releases {
		if r.State != app.ReleaseSucceeded { // after a failed first deploy, there are no apps, but the project's page says why
			names = append(names, name)
		}
	}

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
		}
	}
	return newest
}
