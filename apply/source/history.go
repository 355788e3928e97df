package source

import (
	"context"
	"fmt"
	"strings"

	"lattice/app"
	"lattice/apply"
)

// A History runs Git in a repository, and returns the output. Its methods only read commits, which starts no filter and no hook.
type History func(args ...string) (string, error)

// HistoryIn returns the history of the repository that has a directory.
func HistoryIn(ctx context.Context, dir string) History { return gitIn(ctx, dir) }

// lineage says whether the commit head includes the commit deployed. Either may be empty.
func (git History) lineage(head, deployed string) app.Lineage {
	isAncestor := func(older, newer string) bool {
		_, err := git("merge-base", "--is-ancestor", "--end-of-options", older, newer)
		return err == nil
	}
	switch {
	case head == "" || deployed == "":
		return app.LineageUnknown
	case head == deployed || isAncestor(deployed, head):
		return app.LineageIncludes
	case isAncestor(head, deployed):
		return app.LineageLacks
	}

	// While a push from a shallow clone is arriving, the repository isn't marked as shallow yet, but lacks the parents.
	isShallow, _ := git("rev-parse", "--is-shallow-repository")
	if _, err := git("rev-list", "--count", "--end-of-options", head); err != nil || strings.TrimSpace(isShallow) != "false" {
		return app.LineageUnknown
	}
	return app.LineageLacks
}

// IsBehind is app.Checkout.IsBehind for a commit of this history.
func (git History) IsBehind(c, deployed app.Checkout) bool {
	return c.IsBehind(deployed, git.lineage(c.Commit, deployed.Commit))
}

// CheckNotBehind returns a Failure if a checkout lacks the commit of a release, which may be zero.
func (git History) CheckNotBehind(c app.Checkout, deployed app.Release) error {
	if !git.IsBehind(c, deployed.CodeCommit()) {
		return nil
	}
	return &apply.Failure{
		Kind: apply.Failed,
		Err: fmt.Errorf("nothing was deployed, because this checkout is behind the project %s: it lacks the commit %s of release %d, by %s",
			deployed.Project, app.ShortCommit(deployed.CodeCommit().Commit), deployed.Number, deployed.User),
		Hint: "run 'git pull' first, or add --force to replace that commit",
	}
}
