package brain

import (
	"context"
	"slices"

	"lattice/app"
	"lattice/leader/forks"
)

// The functions in this file ask app.Mounts. They are called below the API, so that SSH, cf and deploys get the same answers.

// checkEntry returns an error unless the principal of ctx may run a as the app, task or schedule with a name.
func (l *leader) checkEntry(ctx context.Context, name string, a app.App) error {
	who := app.PrincipalFromContext(ctx)
	if err := forks.CheckEntry(ctx, l.sched, app.ProjectOf(name)); err != nil || who.IsAdmin() {
		return err
	}
	a.Name = name
	return l.sched.Mounts(app.ProjectOf(name)).CheckEntry(who, &a)
}

// checkSecretUsers returns an error unless the principal of ctx may change a secret, or the secret of a service.
func (l *leader) checkSecretUsers(ctx context.Context, name string) error {
	return l.sched.Mounts(app.ProjectOf(name)).CheckInput(app.PrincipalFromContext(ctx), func(a *app.App) bool {
		return slices.ContainsFunc(a.UsedSecrets(), func(secret string) bool { return a.SecretName(secret) == name })
	})
}

// checkTagUsers is registry.Config.CheckTag. The next 'up' runs whichever image a tag stands for by then. An admin who
// lets an app follow a tag has chosen to trust everybody who can push that tag.
func (l *leader) checkTagUsers(who app.Principal, repo, tag string) error {
	if who.IsAdmin() {
		return nil
	}

	isTag := func(image string) bool {
		name, own := app.ClusterRepo(image)
		return own && (name == repo+":"+tag || (name == repo && tag == "latest"))
	}

	for _, project := range l.sched.ProjectsWithMounts() {
		mounts := l.sched.Mounts(project)
		err := mounts.CheckInput(who, func(a *app.App) bool {
			inHook := slices.ContainsFunc(a.PreStart, func(h app.Hook) bool { return isTag(h.Image) })
			follows := func(spec *app.App) bool { return spec.Name == a.Name && spec.Follow.HostAccess }
			return inHook || (isTag(a.ComposeImage()) && !slices.ContainsFunc(mounts.Specs, follows))
		})
		if err != nil {
			return err
		}
	}

	return nil
}
