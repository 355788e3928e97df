package directories

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// ConvertingApps returns the apps that have to stop while their directories are converted.
func ConvertingApps(conversions []Conversion) (names []string) {
	for _, c := range conversions {
		names = append(names, c.Users...)
	}
	return names
}

// Convert copies directories into their volumes. The apps that use them must have stopped.
func Convert(ctx context.Context, e *apply.Env, conversions []Conversion) error {
	var filled []app.VolumeKey
	for _, c := range conversions {
		if err := copyIntoVolume(ctx, e, c); err != nil {
			return &apply.Failure{
				Kind: apply.Failed,
				Err:  fmt.Errorf("copy %s into the volume %s: %w", c.From.Source, c.To.Source, err),
				Hint: "the directory is unchanged, and the services go back to it: try again",
			}
		}
		filled = append(filled, c.key())
	}
	return checkConverting(ctx, e, filled)
}

// checkConverting returns an error if one of the volumes' conversions has been disturbed. The brain would refuse to complete
// that one, but perhaps only after the others.
func checkConverting(ctx context.Context, e *apply.Env, keys []app.VolumeKey) error {
	if len(keys) == 0 {
		return nil
	}

	all, err := e.Brain.Volumes(ctx)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := apply.FindVolume(all, key).CheckConverting(); err != nil {
			return err
		}
	}
	return nil
}

// runHelper runs a as a task, and deletes that afterwards. It returns the content of resultFile, unless that is empty.
func runHelper(ctx context.Context, e *apply.Env, a app.App, resultFile string) (string, error) {
	t := app.Task{Name: a.Name, App: a, TaskOptions: app.TaskOptions{Replace: app.ReplaceFinished, ResultFile: resultFile}}
	if _, err := e.Brain.CreateTask(ctx, t.WithDefaults()); err != nil {
		return "", err
	}
	t, err := await.Task(ctx, e, a.Name)
	if err != nil {
		return "", err
	}

	err = e.Brain.DeleteTask(ctx, a.Name)
	if t.Failed {
		return "", errors.New(t.Reason)
	}
	return t.Result, err
}

// EndHelpers deletes the helper tasks that still have a volume in the projects of f, and updates state. They are left by a command
// that was killed. If that command is alive after all, it fails, which it must: this deploy may start the services that it has stopped.
func EndHelpers(ctx context.Context, e *apply.Env, f *source.Files, state *apply.State) (err error) {
	names := possibleHelpers(f, state.Volumes)
	for _, name := range names {
		t, err := e.Brain.Task(ctx, name)
		if err == nil && t.App.IsHelper() {
			e.Progress.Info("Ending the task %s, which was still copying a directory for an earlier command", name)
			err = e.Brain.DeleteTask(ctx, name)
		}
		if apply.IgnoreNotFound(err) != nil {
			return fmt.Errorf("end the task %s: %w", name, err)
		}
	}

	if len(names) > 0 {
		state.Volumes, err = e.Brain.Volumes(ctx)
	}
	return err
}

// possibleHelpers returns the users of volumes that are named like helper tasks of the projects of f.
func possibleHelpers(f *source.Files, volumes []app.VolumeStatus) (names []string) {
	for _, v := range volumes {
		for _, name := range v.Apps {
			inProject := func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) == app.ProjectOf(name) }
			if strings.HasPrefix(name, helperPrefix) && slices.ContainsFunc(f.Specs, inProject) {
				names = append(names, name)
			}
		}
	}
	return names
}

const helperPrefix = "switch-"

// helperName returns the name of a helper task. id has at least 8 characters.
func helperName(id, project string) string { return app.JoinName(helperPrefix+id[:8], project) }

// helperApp returns the workload of a task that runs the program in cells/helper.
func helperApp(name, cell string, mounts []app.Volume, args ...string) app.App {
	return app.App{
		Name: name,
		Spec: app.Spec{
			Image:          "lattice/hello",
			User:           "0:0",
			Volumes:        mounts,
			PlacementRules: app.PlacementRules{Cell: cell},
			Command:        append([]string{app.HelperProgram}, args...),
		},
	}
}
