package deploys

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/apply/source"
)

// This file shows the files of a release, and deploys them after an edit. An edit has the rights of any files that its user
// sends to the brain, no matter who wrote the release.

// Files implements server.Deploys.
func (r *Runner) Files(who app.Principal, d app.Release) (api.ReleaseFiles, error) {
	c, err := r.contentOf(d.ID)
	if err != nil {
		return api.ReleaseFiles{}, err
	}

	p := r.project(d.Project)
	files := filesOf(c.source)
	if reason := whyWithheld(who, p, c.source); reason != "" {
		files = api.ReleaseFiles{ReadOnly: reason}
	}
	if files.ReadOnly != "" {
		files.Command = deployCommand(d, c.source, p.Fork != nil)
	}
	return files, nil
}

// deployCommand returns the command that deploys a new version of d in the way in which its source came. source may be nil.
// A fork has its parent's source, so a push would go to the parent.
func deployCommand(d app.Release, source *app.ReleaseSource, isFork bool) string {
	author := app.SourceAuthor{Trigger: d.Trigger, Commit: d.Commit}
	if source != nil && source.Author.Trigger != "" {
		author = source.Author
	}

	switch {
	case author.Trigger == app.TriggerUp:
		return fmt.Sprintf("ltc compose -p %s up --detach --build", d.Project)
	case author.Trigger == app.TriggerApply:
		return fmt.Sprintf("ltc apply --project %s -f FILE", d.Project)
	case author.Trigger == app.TriggerPush && author.Commit != "" && !isFork:
		return "git push lattice HEAD"
	}
	return fmt.Sprintf("ltc deploy --project %s --name %s", d.Project, d.Name)
}

// whyWithheld returns why an editor of p may not read a source, or "". Such files can have the secrets of other projects.
func whyWithheld(who app.Principal, p app.Project, source *app.ReleaseSource) string {
	if source == nil || who.IsAdmin() {
		return ""
	}

	author := source.Author
	isAuthor := who.Name == author.User && who.ID == author.UserID
	switch {
	case isAuthor:
		return ""
	case isPrivate(*source):
		return "These files came from " + author.User + "'s machine. Only that user and admins can read them."
	case p.Fork != nil && who.CheckEdit(p.Fork.Parent) != nil:
		return "Only the editors of a fork's parent can read its files."
	}
	return ""
}

// isPrivate reports whether a source came from a user's machine, and may have secrets that the project doesn't use. An upload
// only counts if it has further files, such as an uncommitted .env.
func isPrivate(source app.ReleaseSource) bool {
	isUpload := source.Author.Trigger == app.TriggerPush && source.Author.Commit == ""
	hasFurtherFiles := slices.ContainsFunc(source.Files, func(f app.SourceFile) bool { return f.Content != "" })
	return source.Author.Trigger.IsLocal() || (isUpload && hasFurtherFiles)
}

// filesOf returns the files of a source, which may be nil, under the names that a deploy on the brain looks for.
func filesOf(source *app.ReleaseSource) api.ReleaseFiles {
	switch {
	case source != nil && source.App != "":
		return api.ReleaseFiles{ReadOnly: "This release was built from source code, and has no Compose file."}
	case source == nil, len(source.Parts) == 0:
		return api.ReleaseFiles{ReadOnly: "The files of this release weren't kept."}
	}

	dir := source.Parts[0].Dir + "/"
	result := api.ReleaseFiles{Files: map[string]string{}}
	for _, f := range source.Files {
		if isKept(f) {
			result.Files[strings.TrimPrefix(f.Path, dir)] = f.Content
		}
	}

	obstacle := obstacleToEdit(*source)
	for _, part := range source.Parts {
		for i, f := range part.Files {
			name := strings.TrimPrefix(f.Path, dir)
			if obstacle == "" {
				delete(result.Files, name)
				name = standardNames(part)[i]
			}
			result.Files[name] = f.Content
		}
	}

	switch {
	case obstacle != "":
		result.ReadOnly = "These files can't be edited here, because " + obstacle + ". Change the originals, and deploy them again."
	case isPrivate(*source):
		result.Note = "These files came from " + source.Author.User + "'s machine. Change them there too, or the next deploy undoes your edit. " +
			"After an edit, all of the project's editors can read them."
	case source.Author.Commit != "":
		result.Note = "These files came from Git. Change them there too, or the next commit undoes your edit."
	}
	return result
}

// isKept reports whether a source has the content of f, rather than only its name.
func isKept(f app.SourceFile) bool {
	return f.Content != "" || (!f.IsDir && path.Base(f.Path) == ".env")
}

// standardNames returns the names under which the files of a part are loaded without being asked for.
func standardNames(part app.SourcePart) []string {
	if len(part.Compose) == 0 {
		return []string{"lattice.yaml"}
	}
	return []string{"compose.yaml", "compose.override.yaml"}
}

// obstacleToEdit returns why the stored files alone would describe other apps than the source did, or "".
func obstacleToEdit(stored app.ReleaseSource) string {
	part := stored.Parts[0]
	switch {
	case len(stored.Parts) > 1, len(part.Files) > len(standardNames(part)):
		return "they were chosen or combined in a way that the brain can't repeat"
	case part.Compose["COMPOSE_PROFILES"] != "":
		return "they were deployed with profiles"
	case part.Compose["COMPOSE_FILE"] != "":
		return "they were chosen with COMPOSE_FILE"
	}

	// An edit is deployed at the top of a checkout, so only there do relative paths keep their meaning.
	keepsPaths := !stored.Author.Trigger.IsLocal() && path.Dir(part.Dir) == server.CheckoutDir
	for _, name := range slices.Sorted(maps.Keys(stored.Apps)) {
		switch inputs := stored.Apps[name]; {
		case inputs.Build != "":
			return name + " is built from source code, which releases don't keep"
		case source.HasMounts(inputs) && !keepsPaths:
			return name + " mounts files, which releases don't keep"
		}
	}

	for _, f := range stored.Files {
		name, isInside := strings.CutPrefix(f.Path, part.Dir+"/")
		isLoaded := slices.ContainsFunc(part.Files, func(other app.SourceFile) bool { return other.Path == f.Path })
		switch {
		case f.Path == "/etc/localtime", f.Path == "/etc/timezone": // every sandbox has them
		case !isKept(f):
			return "they need " + name + ", which releases don't keep"
		case !isInside:
			return "they need " + name + ", which is outside their directory"
		case slices.Contains(standardNames(part), name) && !isLoaded:
			return "they include another file called " + name
		}
	}
	return ""
}

// StartEdit implements server.Deploys.
func (r *Runner) StartEdit(who app.Principal, base app.Release, edit api.ReleaseEdit) (app.Release, error) {
	req, err := r.editRequest(who, base, edit)
	if err != nil {
		return app.Release{}, err
	}
	d, _, err := r.start(req)
	return d, err
}

// PlanEdit implements server.Deploys.
func (r *Runner) PlanEdit(ctx context.Context, who app.Principal, base app.Release, edit api.ReleaseEdit) (app.DeployPlan, error) {
	req, err := r.editRequest(who, base, edit)
	if err != nil {
		return app.DeployPlan{}, err
	}
	return r.Plan(ctx, req)
}

func (r *Runner) editRequest(who app.Principal, base app.Release, edit api.ReleaseEdit) (Request, error) {
	original, err := r.Files(who, base)
	if err != nil {
		return Request{}, err
	}
	if original.ReadOnly != "" {
		return Request{}, app.Invalid("%s", original.ReadOnly)
	}

	req, err := RequestFor(who.Name, app.DeployRequest{
		Project:   base.Project,
		Name:      base.Name,
		Files:     edit.Files,
		Variables: edit.Variables,
		Reset:     edit.Reset,
	})
	if err != nil {
		return Request{}, err
	}

	req.Prune = edit.Prune
	req.Subject = "edit the files"
	req.beforeEdit = original.Files
	return req, r.checkEdit(req)
}

// checkEdit returns an ErrConflict if req is an edit that would overwrite the changes of another release.
func (r *Runner) checkEdit(req Request) error {
	if req.beforeEdit == nil {
		return nil
	}
	if id := r.localRelease(req.Project, req.Name); id != "" {
		return errBusy(req.Project, id)
	}

	current := r.current(req.Project, req.Name)
	c, err := r.contentOf(current.ID)
	if err != nil {
		return err
	}
	if now := filesOf(c.source); now.ReadOnly != "" || !maps.Equal(now.Files, req.beforeEdit) {
		return app.Conflict("the files have changed since you opened them: make your edit in release %d", current.Number)
	}
	return nil
}
