package catalogs

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"lattice/api/server"
	"lattice/app"
	"lattice/internal/printable"
	"lattice/leader/deploys"
)

// A deployment is the request that deploys a template.
type deployment struct {
	deploys.Request
	generated []app.GeneratedSecret // in its variables
}

// Plan returns what Deploy would do, or why it would refuse.
func (s *Set) Plan(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDeploy, error) {
	result, _, err := s.prepare(ctx, who, r)
	return result, err
}

// Deploy stores a template's variables, and begins to deploy its files.
func (s *Set) Deploy(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDeploy, error) {
	release, err := s.lock(ctx, r.Project)
	if err != nil {
		return app.TemplateDeploy{}, err
	}
	defer release()

	result, request, err := s.prepare(ctx, who, r)
	if err != nil {
		return result, err
	}
	if err := s.checkUnused(result.Template); err != nil { // again, because the plan has taken a while
		return result, err
	}

	// A release would only store the variables if it succeeds, but a failed one can leave a database that needs its password.
	if err := s.cfg.Deploys.AddVariables(who.Owner(), r.Project, request.Variables.Set, request.generated); err != nil {
		return result, err
	}
	request.Variables = app.VariablesChange{}
	result.Deploy, _, err = s.cfg.Deploys.Start(request.Request)
	return result, err
}

// Export stores a template's variables without deploying it, so that the user can adapt its files first. A project that
// the template was deployed to stays as it is.
func (s *Set) Export(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDetails, error) {
	release, err := s.lock(ctx, r.Project)
	if err != nil {
		return app.TemplateDetails{}, err
	}
	defer release()

	if details, _, err := s.convert(r, nil); err != nil || s.wasDeployed(details) {
		return details, err
	}
	details, added, err := s.render(who, r)
	if err != nil {
		return details, err
	}
	return details, s.cfg.Deploys.AddVariables(who.Owner(), r.Project, added.values, added.generated)
}

func (s *Set) wasDeployed(t app.TemplateDetails) bool {
	return slices.ContainsFunc(s.cfg.Deploys.Releases(t.Project), func(d app.Release) bool { return d.Subject == subjectOf(t) })
}

// prepare makes all checks, and changes nothing.
func (s *Set) prepare(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDeploy, deployment, error) {
	details, added, err := s.render(who, r)
	if err != nil {
		return app.TemplateDeploy{}, deployment{}, err
	}

	request := deployment{generated: added.generated}
	request.Request, err = deploys.RequestFor(who.Name, app.DeployRequest{Project: r.Project, Files: details.Files, Variables: added.values})
	if err != nil {
		return app.TemplateDeploy{}, request, refusal(details, err.Error())
	}

	// This is the source that 'ltc deploy' has in the user's copy, so both have the same rights and grants.
	request.Trigger = app.TriggerPush
	request.Repository = r.Project + "/" + r.Project
	request.Subject = subjectOf(details)
	request.UserID = who.ID

	// A template has a value for each variable that it needs, so the others are its optional settings.
	request.Blanks.AreMeant = true

	plan, err := s.cfg.Deploys.Plan(ctx, request.Request)
	if err == nil && plan.Error != "" {
		reason := strings.TrimSuffix(plan.Error, deploys.DirectoryAdvice) // that advice is for projects that already run
		reason = strings.ReplaceAll(reason, server.CheckoutDir+"/"+r.Project+"/", "")
		target := r.Project
		if r.Host != "" {
			target += " --host " + r.Host
		}
		err = refusal(details, fmt.Sprintf("%s\n'ltc catalog export %s --project %s' writes its files, if you want to adapt them.",
			reason, details.FullName(), target))
	}
	return app.TemplateDeploy{Template: details, Plan: plan}, request, err
}

// render returns the files for a request, and the variables that its project doesn't have yet.
func (s *Set) render(who app.Principal, r app.TemplateRequest) (details app.TemplateDetails, added variables, err error) {
	stored, err := s.cfg.Deploys.VariablesFor(who, r.Project)
	if err != nil {
		return details, variables{}, err
	}

	known := stored.Env()
	maps.Copy(known, r.Variables)
	details, all, err := s.convert(r, known)
	if err != nil {
		return details, variables{}, err
	}
	if details.Problem != "" {
		return details, variables{}, refusal(details, details.Problem)
	}
	if err := s.checkUnused(details); err != nil {
		return details, variables{}, err
	}

	values := all.values
	maps.Copy(values, r.Variables)
	added.generated = all.generated
	if added.values, err = newVariables(r.Project, stored, values); err != nil {
		return details, variables{}, err
	}
	for _, name := range slices.Sorted(maps.Keys(added.values)) {
		if _, isGiven := r.Variables[name]; !isGiven && s.hasVolumes(r.Project) {
			return details, variables{}, app.Conflict("the project %s has data but no value for %s, and a new one may not fit that data: "+
				"add -e %[2]s=VALUE, or choose another project", r.Project, printable.Line(name))
		}
	}
	details.Notes = append(details.Notes, s.notesOnValues(r, details, values)...)
	if kept := len(values) - len(added.values); kept > 0 {
		details.Notes = append(details.Notes,
			fmt.Sprintf("the project already has %d of the variables, and keeps their values: 'ltc catalog values %s' shows them", kept, r.Project))
	}

	if _, err := s.cfg.Deploys.CheckVariables(who, r.Project, app.VariablesChange{Set: added.values}); err != nil {
		return details, variables{}, refusal(details, err.Error())
	}
	return details, added, nil
}

// notesOnValues names the values that the template doesn't define, and the stored ones that lack its host name.
func (s *Set) notesOnValues(r app.TemplateRequest, details app.TemplateDetails, values map[string]string) (notes []string) {
	host := ""
	if len(details.URLs) > 0 {
		if u, err := url.Parse(details.URLs[0]); err == nil {
			host = u.Hostname()
		}
	}

	_, fresh, _ := s.convert(r, r.Variables) // it has just worked
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch value, isDefined := fresh.values[name]; {
		case !isDefined:
			notes = append(notes, printable.Line(name)+" isn't one of the template's variables, but is set anyway")
		case strings.Contains(value, host) && !strings.Contains(values[name], host):
			notes = append(notes, fmt.Sprintf("%s keeps its earlier host instead of %s: change it with 'ltc env set --project %s %[1]s=VALUE'",
				printable.Line(name), host, r.Project))
		}
	}
	return notes
}

func (s *Set) hasVolumes(project string) bool {
	return slices.ContainsFunc(s.cfg.Scheduler.Volumes().List(), func(v app.VolumeStatus) bool {
		return app.ProjectOf(v.Owner()) == project && !v.Removing
	})
}

// newVariables returns the values that a project lacks, or an error if a stored one is in the way.
func newVariables(project string, stored app.ProjectVariables, values map[string]string) (map[string]string, error) {
	added := map[string]string{}
	foreign := ""
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch old, exists := stored.Values[name]; {
		case !exists:
			added[name] = values[name]
		case old.Value != values[name]:
			return nil, app.Conflict("the project %s has another value for %s, which its data may need: "+
				"leave it out, or first run 'ltc env set --project %[1]s --no-deploy %[2]s=VALUE'", project, name)
		case old.Foreign:
			foreign = name
		}
	}

	if foreign != "" && len(added) > 0 { // its value could get into the new ones, and would then count as this user's choice
		return nil, app.Conflict("another editor has set the variable %s of %s: choose another project, "+
			"or set it yourself with 'ltc env set --project %[2]s --no-deploy %[1]s=VALUE'", foreign, project)
	}
	return added, nil
}

// checkUnused returns an ErrConflict if a template could replace something in its project, or start on another app's data.
func (s *Set) checkUnused(t app.TemplateDetails) error {
	releases := s.cfg.Deploys.Releases(t.Project)
	_, noRepository := s.cfg.Repositories.Repository(t.Project)
	hasApps := slices.ContainsFunc(s.cfg.Scheduler.Statuses(), func(s app.Status) bool { return app.ProjectOf(s.App.Name) == t.Project })
	hasVolumes := s.hasVolumes(t.Project)
	isRetry := len(releases) > 0 && releases[0].Subject == subjectOf(t)

	var reason string
	switch {
	case t.Project == app.DefaultProject:
		reason = "is shared by all apps without a project"
	case slices.ContainsFunc(releases, func(d app.Release) bool { return !d.Ended() }):
		reason = "is being deployed"
	case hasApps:
		reason = "already has apps"
	case noRepository == nil:
		reason = "follows a repository"
	case hasVolumes && !isRetry && s.wasDeployed(t):
		return app.Conflict("the project %s still has its data, and was last deployed from your own files: run 'ltc deploy' in their directory, "+
			"or get new ones with 'ltc catalog export %s --project %[1]s'", t.Project, t.FullName())
	case hasVolumes && !isRetry:
		reason = "still has the volumes of former apps"
	default:
		return nil
	}
	return app.Conflict("the project %s %s, and a template needs one of its own: choose another, as in "+
		"'ltc catalog deploy %s --project NAME'", t.Project, reason, t.FullName())
}

func subjectOf(t app.TemplateDetails) string { return "template " + t.FullName() }

func refusal(t app.TemplateDetails, reason string) error {
	return app.Invalid("the template %s can't be deployed here, and nothing was created: %s", t.FullName(), printable.Text(reason))
}
