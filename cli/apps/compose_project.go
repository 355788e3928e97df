package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/manifest"
	"lattice/cli/cmdutil"
)

// composeNames are the files that Compose looks for, in this order. Each may have an override.
var composeNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// prepare finds the files of the project, and sets the variables that choose what is in them.
func (c *composeCmd) prepare() error {
	if len(c.profiles) > 0 {
		os.Setenv("COMPOSE_PROFILES", strings.Join(c.profiles, ","))
	}
	if c.envFile != "" {
		vars, err := compose.ReadEnvFile(c.envFile, os.LookupEnv)
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, err)
		}
		for name, value := range vars {
			if _, set := os.LookupEnv(name); !set {
				os.Setenv(name, value)
			}
		}
	}
	if given := os.Getenv("COMPOSE_FILE"); len(c.files) == 0 && given != "" {
		c.files = filepath.SplitList(given)
	}
	if len(c.files) > 0 {
		return nil
	}
	dir, err := os.Getwd()
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	for ; ; dir = filepath.Dir(dir) {
		for _, name := range composeNames {
			if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
				continue
			}
			c.files = []string{filepath.Join(dir, name)}
			ext := filepath.Ext(name)
			if override := filepath.Join(dir, strings.TrimSuffix(name, ext)+".override"+ext); isFile(override) {
				c.files = append(c.files, override)
			}
			return nil
		}
		if dir == filepath.Dir(dir) {
			return cmdutil.Fail(cmdutil.ExitFile, errors.New("there is no compose.yaml in this folder or above it: name a file with -f"))
		}
	}
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// project returns the name of the project. With --project, there need not be a file.
func (c *composeCmd) project(ctx context.Context) (string, error) {
	if c.st.Project != "" {
		return c.st.Project, nil
	}
	if err := c.prepare(); err != nil {
		return "", err
	}
	files, err := readFiles(c.files)
	if err != nil {
		return "", err
	}
	dir, err := filepath.Abs(filepath.Dir(c.files[0]))
	if err != nil {
		return "", cmdutil.Fail(cmdutil.ExitFile, err)
	}
	p, err := compose.Load(ctx, dir, files, environment())
	if err != nil {
		return "", cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%s: %w", c.files[0], err))
	}
	return p.Name, nil
}

// services returns the apps and tasks of the project, or only those with the given names.
func (c *composeCmd) services(ctx context.Context, only []string) (b *client.Client, apps []app.Status, tasks []app.Task, err error) {
	project, err := c.project(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	if b, err = cmdutil.Client(); err != nil {
		return nil, nil, nil, err
	}
	if apps, err = b.Apps(ctx); err == nil {
		tasks, err = b.Tasks(ctx)
	}
	if err != nil {
		return nil, nil, nil, fmt.Errorf("list the services: %w", err)
	}
	for i, service := range only {
		only[i] = compose.AppName(service)
	}
	unknown := slices.Clone(only)
	other := func(full, set string) bool {
		name, in := app.SplitName(full)
		unknown = slices.DeleteFunc(unknown, func(s string) bool { return s == name && in == project })
		return in != project || set == "" || len(only) > 0 && !slices.Contains(only, name)
	}
	apps = slices.DeleteFunc(apps, func(s app.Status) bool { return other(s.App.Name, s.App.ApplySet) })
	tasks = slices.DeleteFunc(tasks, func(t app.Task) bool { return other(t.Name, t.App.ApplySet) })
	if len(unknown) > 0 {
		return nil, nil, nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("the project %s has no service %s", project, strings.Join(unknown, ", ")))
	}
	return b, apps, tasks, nil
}

// addComposeFiles adds the files of one Compose project. Later ones override earlier ones.
func (d *manifests) addComposeFiles(ctx context.Context, paths []string) error {
	files, err := readFiles(paths)
	if err != nil {
		return err
	}
	for i, file := range files {
		if !manifest.IsCompose(file.Content) {
			return cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%s is not a Compose file: use 'apply'", paths[i]))
		}
	}
	return d.addProject(ctx, filepath.Dir(paths[0]), files)
}

func readFiles(paths []string) ([]compose.File, error) {
	files := make([]compose.File, len(paths))
	for i, path := range paths {
		var err error
		if files[i], err = readFile(path); err != nil {
			return nil, err
		}
	}
	return files, nil
}
