package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

// volumeArgumentHelp is the help's description of the names that findVolumes takes.
const volumeArgumentHelp = `

VOLUME is a name or an ID from 'volumes', or an app or a Compose service for all volumes that it uses.`

// currentVolumes returns the volumes that are neither outdated nor being deleted.
func currentVolumes(ctx context.Context, c *client.Client) ([]app.VolumeStatus, error) {
	all, err := c.Volumes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	return slices.DeleteFunc(all, func(v app.VolumeStatus) bool { return v.State == app.VolumeSpare || v.State == app.VolumeRemoving }), nil
}

// findVolumes returns the volumes among all that names refer to, each once. Unlike in selectVolumes, which is for deleting,
// an app also stands for the shared volumes that it mounts.
func findVolumes(st *cmdutil.Streams, all []app.VolumeStatus, names ...string) ([]app.VolumeStatus, error) {
	var chosen []app.VolumeStatus
	for _, name := range names {
		full := st.FullName(name)
		found, err := selectVolumes(st, all, []string{name}, "")
		if !slices.ContainsFunc(found, func(v app.VolumeStatus) bool { return v.VolumeKey.String() == full }) {
			isOnlyOfApp := func(v app.VolumeStatus) bool { return v.App == full && !v.IsCurrent() && v.State != app.VolumeSpare }
			found = append(slices.DeleteFunc(found, isOnlyOfApp), volumesOfApp(all, full)...) // an app's name means its current volumes
		}
		if len(found) == 0 {
			if other := cmp.Or(inOtherProject(all, name), withSameWords(all, name)); other != "" {
				return nil, &cmdutil.Failure{Code: cmdutil.ExitCode(err), Err: err, Hint: "did you mean " + other + "?"}
			}
			return nil, noSuchVolume(st, err)
		}

		for _, v := range found {
			if !slices.ContainsFunc(chosen, func(o app.VolumeStatus) bool { return o.ID == v.ID }) {
				chosen = append(chosen, v)
			}
		}
	}

	return chosen, nil
}

func volumesOfApp(all []app.VolumeStatus, name string) []app.VolumeStatus {
	return slices.DeleteFunc(slices.Clone(all), func(v app.VolumeStatus) bool { return !slices.Contains(v.Apps, name) })
}

// inOtherProject returns the full names of the volumes, and apps with volumes, that are called name in their projects, joined
// by "or". It leaves none out, or the user might back up a fork instead of production.
func inOtherProject(all []app.VolumeStatus, name string) string {
	var found []string
	for _, v := range all {
		for _, full := range append([]string{v.Owner()}, v.Apps...) {
			if short, _ := app.SplitName(full); short == name && full != name {
				found = append(found, full)
			}
		}
	}

	slices.Sort(found)
	return strings.Join(slices.Compact(found), " or ")
}

// withSameWords returns the volumes whose names and apps have all the words of a name such as shop/db/data, joined by "or".
func withSameWords(all []app.VolumeStatus, name string) string {
	words := func(names ...string) []string {
		return strings.FieldsFunc(strings.Join(names, "/"), func(r rune) bool { return strings.ContainsRune("./:_", r) })
	}

	var found []string
	for _, v := range all {
		has := words(append([]string{v.VolumeKey.String()}, v.Apps...)...)
		lacksOne := slices.ContainsFunc(words(name), func(word string) bool { return !slices.Contains(has, word) })
		if !lacksOne && v.VolumeKey.String() != name {
			found = append(found, v.VolumeKey.String())
		}
	}
	return strings.Join(found[:min(len(found), 5)], " or ")
}

func noSuchVolume(st *cmdutil.Streams, err error) error {
	return &cmdutil.Failure{Code: cmdutil.ExitCode(err), Err: err, Hint: "'" + st.Program + " volumes' lists the volumes"}
}

func volumeIDs(all []app.VolumeStatus) (ids []string) {
	for _, v := range all {
		ids = append(ids, v.ID)
	}
	return ids
}
