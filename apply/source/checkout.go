package source

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// checkoutTimeout bounds how long a huge repository can delay a deploy.
const checkoutTimeout = 5 * time.Second

// Checkout is CheckoutOf for the directory of the first file. It's zero on the brain, which knows its commits.
func (d *Files) Checkout(ctx context.Context) app.Checkout {
	if len(d.paths) == 0 || !filepath.IsAbs(d.paths[0]) || d.IsStored() || d.Source.Repository != "" {
		return app.Checkout{}
	}
	return CheckoutOf(ctx, filepath.Dir(d.paths[0]))
}

// CheckoutOf returns the commit that is checked out in a directory. The result is zero if Git is missing or fails, or if the commit
// has no files in dir: no deploy depends on it.
//
// A service may have written .git/config, whose filters and hooks would run programs. So Git only uses that repository to find its
// files, and compares them in an empty repository that borrows the objects and the index.
func CheckoutOf(ctx context.Context, dir string) app.Checkout {
	ctx, cancel := context.WithTimeout(ctx, checkoutTimeout)
	defer cancel()

	git := gitIn(ctx, dir)
	found, err := git("rev-parse", "--path-format=absolute", "--show-toplevel", "--git-path", "objects", "--git-path", "index",
		"--show-prefix", "HEAD")
	lines := strings.Split(found, "\n")
	if err != nil || len(lines) != 5 {
		return app.Checkout{}
	}

	empty, err := os.MkdirTemp("", "lattice-checkout-")
	if err != nil {
		return app.Checkout{}
	}
	defer os.RemoveAll(empty)

	commit := lines[4]
	origin, _ := git("config", "--get", "remote.origin.url")
	if _, err := git("--git-dir", empty, "init", "--bare", "--template="); err != nil {
		return app.Checkout{}
	}
	git = gitIn(ctx, dir, "GIT_DIR="+empty, "GIT_WORK_TREE="+lines[0], "GIT_OBJECT_DIRECTORY="+lines[1], "GIT_INDEX_FILE="+lines[2])
	if _, err := git("update-ref", "--no-deref", "HEAD", commit); err != nil {
		return app.Checkout{}
	}

	files, filesErr := git("ls-tree", "--name-only", "HEAD")
	object, objectErr := git("cat-file", "commit", "HEAD")
	changes, changesErr := git("status", "--porcelain", "--untracked-files=no", "--ignore-submodules", "--", ".")
	if files == "" || errors.Join(filesErr, objectErr, changesErr) != nil {
		return app.Checkout{}
	}

	_, message, _ := strings.Cut(object, "\n\n")
	subject, _, _ := strings.Cut(message, "\n")
	c := app.Checkout{
		Commit:   commit,
		Subject:  fmt.Sprintf("%.200s", subject),
		Modified: changes != "",
		Origin:   repositoryName(origin),
		Path:     strings.TrimSuffix(lines[3], "/"),
	}
	timestamp, _ := gitIn(ctx, dir)("rev-list", "--no-walk", "--timestamp", commit)
	_, _ = fmt.Sscan(timestamp, &c.CommitTime)
	return c
}

// gitIn returns a function that runs Git in a directory, with more variables, and keeps it from fetching and from starting a monitor.
func gitIn(ctx context.Context, dir string, env ...string) History {
	return func(args ...string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, checkoutTimeout)
		defer cancel()

		cmd := exec.CommandContext(ctx, "git", append([]string{"-c", "core.fsmonitor=", "-c", "core.fileMode=false"}, args...)...)
		cmd.Dir = dir
		cmd.Env = slices.Concat(os.Environ(), []string{"GIT_NO_LAZY_FETCH=1", "GIT_ALLOW_PROTOCOL=", "GIT_OPTIONAL_LOCKS=0"}, env)
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)), err
	}
}

// repositoryName returns the part of a remote's URL that is the same over HTTPS and SSH, and has no credentials.
func repositoryName(url string) string {
	url, _, _ = strings.Cut(url, "?")
	url = strings.TrimRight(strings.TrimSuffix(strings.TrimRight(url, `/\.`), ".git"), `/\`)
	return strings.ToLower(url[strings.LastIndexAny(url, `/\:@`)+1:])
}
