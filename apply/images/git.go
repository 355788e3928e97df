package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// checkOut fetches a build context into the empty directory dir, and returns the directory to build. Git runs here, so it has
// the user's keys and credential helpers, and the cluster connects nowhere.
func checkOut(ctx context.Context, g manifest.GitURL, dir string) (string, error) {
	ref := g.Ref
	if ref == "" {
		ref = "HEAD"
	}
	if strings.HasPrefix(ref, "-") || strings.ContainsAny(ref, "*+") || (g.Dir != "" && !filepath.IsLocal(strings.TrimPrefix(g.Dir, "/"))) {
		return "", apply.Fail(apply.BadInput, fmt.Errorf("%s: write #BRANCH or #BRANCH:DIRECTORY after it", g))
	}

	if err := fetchTree(ctx, g, ref, dir); err != nil {
		return "", apply.Fail(apply.BadImage, fmt.Errorf("fetch %s: %w", g, err))
	}
	return subdirectory(g, dir)
}

// fetchTree puts the files of ref and of its submodules into dir, without .git.
func fetchTree(ctx context.Context, g manifest.GitURL, ref, dir string) error {
	if err := runGit(ctx, g, dir, "init", "--quiet"); err != nil {
		return err
	}
	commit, err := fetchCommit(ctx, g, ref, dir)
	if err != nil {
		return err
	}
	if err := runGit(ctx, g, dir, "checkout", "--quiet", "--detach", commit); err != nil {
		return err
	}

	if !localpath.IsMissing(filepath.Join(dir, ".gitmodules")) {
		if err := runGit(ctx, g, dir, "submodule", "update", "--quiet", "--init", "--recursive"); err != nil {
			return err
		}
	}
	return safefs.RemoveAll(filepath.Join(dir, ".git"))
}

// fetchCommit fetches ref into the repository in dir, and returns the name that the commit has there.
func fetchCommit(ctx context.Context, g manifest.GitURL, ref, dir string) (string, error) {
	if runGit(ctx, g, dir, "fetch", "--quiet", "--depth=1", "origin", ref) == nil {
		return "FETCH_HEAD", nil
	}

	// A server of plain files has no shallow copies, and an abbreviated commit can't be asked for.
	err := runGit(ctx, g, dir, "fetch", "--quiet", "origin", ref)
	mayBeAbbreviated := g.Ref != "" && strings.Trim(ref, "0123456789abcdef") == ""
	if err == nil || !mayBeAbbreviated {
		return "FETCH_HEAD", err
	}
	return ref, runGit(ctx, g, dir, "fetch", "--quiet", "--tags", "origin", "+refs/heads/*:refs/remotes/origin/*")
}

// subdirectory returns g.Dir in a checkout. It must be no link, which could point to the user's other files.
func subdirectory(g manifest.GitURL, dir string) (string, error) {
	root, err := safefs.RealPath(dir)
	if err != nil {
		return "", err
	}
	sub := filepath.Join(root, filepath.FromSlash(g.Dir))
	if target, err := safefs.RealPath(sub); err != nil || target != sub {
		return "", apply.Fail(apply.BadInput, fmt.Errorf("%s has no directory %s", g, g.Dir))
	}
	return sub, nil
}

// runGit runs git in dir, with g as the remote origin. The URL may contain a password, and so is passed in the
// environment.
func runGit(ctx context.Context, g manifest.GitURL, dir string, args ...string) error {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); name != "GIT_DIR" && name != "GIT_WORK_TREE" && name != "GIT_INDEX_FILE" { // set in Git's hooks
			cmd.Env = append(cmd.Env, v)
		}
	}

	cmd.Env = append(cmd.Env, "GIT_ALLOW_PROTOCOL=http:https:git:ssh",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=remote.origin.url", "GIT_CONFIG_VALUE_0="+g.Remote)
	out, err := cmd.CombinedOutput()
	switch text := strings.TrimSpace(strings.ReplaceAll(string(out), g.Remote, g.String())); {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("git is not installed")
	case err != nil && text != "":
		return errors.New(text)
	}
	return err
}
