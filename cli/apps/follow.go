package apps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/imagetag"
	"lattice/cli/cmdutil"
	"lattice/internal/backoff"
)

// followProject sets the default automatic-update settings for the apps of the project.
func (u *updateCmd) followProject(cmd *cobra.Command) error {
	ctx := cmd.Context()
	name := u.st.Project
	if err := cmdutil.OnlyWith(cmd, "project", append([]string{"output"}, cmdutil.FollowFlagNames...)...); err != nil {
		return err
	}

	all, err := u.brain.Projects(ctx)
	if err != nil {
		return fmt.Errorf("update the project %s: %w", name, err)
	}

	var before app.Follow
	if i := slices.IndexFunc(all, func(p app.Project) bool { return p.Name == name }); i >= 0 {
		before = all[i].Follow
	}

	p, err := u.brain.SetProjectFollow(ctx, name, u.Follow.Change(before))
	switch {
	case err != nil:
		return fmt.Errorf("update the project %s: %w", name, err)
	case *u.out != cmdutil.AsTable:
		return u.out.Encode(u.st.Out, p)
	case !p.Follow.IsOn():
		u.st.Success(name, "Apps in the project %s only follow tags if they have settings of their own.", name)
		return nil
	}

	u.st.Success(name, "Each app in the project %s that has no settings of its own follows %s.", name, p.Follow)
	return u.warnOfObstacles(ctx, p)
}

func (u *updateCmd) warnOfObstacles(ctx context.Context, p app.Project) error {
	apps, err := u.brain.Apps(ctx)
	if err != nil {
		return fmt.Errorf("list the apps: %w", err)
	}

	apps = slices.DeleteFunc(apps, func(s app.Status) bool { return app.ProjectOf(s.App.Name) != p.Name })
	if len(apps) == 0 {
		u.st.Warn("the project %s has no apps yet", p.Name)
	}

	var following []app.App
	for _, s := range apps {
		if s.App.Follow.Tags == "" {
			warnIfNotFollowed(u.st, s.App, p.Follow)
			following = append(following, s.App)
		}
	}

	warnIfNoTagMatches(ctx, u.st, u.brain, p.Follow, following...)
	return nil
}

// warnIfAlone names the services that share the image of a, but wouldn't be updated with it.
func (u *updateCmd) warnIfAlone(ctx context.Context, a app.App) {
	if !a.Compose || !a.Follow.IsOn() || a.Follow.Notify {
		return
	}

	apps, _ := u.brain.Apps(ctx) // without them there is no warning
	for _, s := range apps {
		if a.LeavesBehind(&s.App, s.App.Following.Inherited) {
			u.st.Warn("%s", a.LeftBehindWarning(s.App.Name))
		}
	}
}

// firstCheckTimeout is how long a command waits for the brain to look for the tags of a pattern.
const firstCheckTimeout = 20 * time.Second

// warnIfNoTagMatches waits for the first check of the apps that have just been told to follow f, unless their own tag matches its pattern.
func warnIfNoTagMatches(ctx context.Context, st *cmdutil.Streams, c *client.Client, f app.Follow, apps ...app.App) {
	ctx, cancel := context.WithTimeout(ctx, firstCheckTimeout)
	defer cancel()

	for _, a := range apps {
		earlier := a.Following.Error // it may be about other settings
		for f.HasPattern() && a.HasTag() && !a.Origin.OneOff && !knowsMatch(a, f.Tags) {
			if failure := a.Following.Error; (failure != "" && failure != earlier) || a.Following.Unmatched == f.Tags {
				st.Warn("%s gets no updates for now: %s", a.Name, failure)
				break
			}
			if !backoff.Sleep(ctx, cmdutil.PollInterval) {
				st.Warn("no tag that matches %s was found for %s yet: '%s status %[2]s' shows the last check", f.Tags, a.Name, st.Program)
				break
			}
			if s, err := c.App(ctx, a.Name); err == nil {
				a = s.App
			}
		}
	}
}

// knowsMatch reports whether an app has, or has been offered, a tag that matches a pattern.
func knowsMatch(a app.App, pattern string) bool {
	_, own := imagetag.Split(a.Image)
	tags := []string{own}
	for _, v := range slices.Concat(a.Following.Rejected, []app.ImageVersion{a.Following.Available}) {
		_, tag := imagetag.Split(v.Image)
		tags = append(tags, tag)
	}
	return imagetag.Newest(pattern, own, tags) != ""
}

// warnIfNotFollowed warns if a stored app can't get the updates that f asks for.
func warnIfNotFollowed(st *cmdutil.Streams, a app.App, f app.Follow) {
	obstacle := a.FollowObstacle(f)
	if f.IsOn() && !a.HasTag() {
		st.Warn("%s has nothing to follow: its image %s has no tag in a registry", a.Name, a.Image)
	} else if obstacle != "" {
		st.Warn("new versions of %s are only reported, because %s", a.Name, obstacle)
	}
}

// imageField returns the image of an app for a list, with a note if there is a newer one.
func imageField(a app.App) cmdutil.Field {
	_, tag := imagetag.Split(a.Following.Available.Image)
	image := human.ShortDigests(a.Image)
	switch v := a.Following.Available; {
	case v.Digest == "":
		return cmdutil.Styled(image, cmdutil.Plain)
	case v.Image == a.Image:
		tag = "update"
	}
	return cmdutil.Styled(image+" ("+tag+" available)", cmdutil.Yellow)
}
