package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"lattice/app/buildpacks"
)

// orderHeader matches the line that begins a group of buildpacks in an order.toml.
var orderHeader = regexp.MustCompile(`(?m)^[ \t]*\[\[order\]\].*\n`)

// orderFile returns an order.toml for app.Build.Buildpacks. dir has the builder's buildpacks, and the builder's own
// order is next to dir.
func orderFile(dir string, packs []string) (string, error) {
	group := "[[order]]\n"
	for _, pack := range packs {
		if pack == buildpacks.DetectedBuildpacks {
			continue
		}
		entry, err := orderEntry(dir, pack)
		if err != nil {
			return "", err
		}
		group += entry
	}

	if !slices.Contains(packs, buildpacks.DetectedBuildpacks) {
		return group, nil
	}

	own, err := os.ReadFile(filepath.Join(dir, "..", "order.toml"))
	if err == nil && !orderHeader.Match(own) {
		err = errors.New("the builder's order.toml has no [[order]] tables: name all buildpacks of the app")
	}
	return orderHeader.ReplaceAllLiteralString(string(own), group), err
}

// orderEntry returns the table for a buildpack in dir, or "" for an optional buildpack that is missing. The version may
// be omitted if dir has a single version.
func orderEntry(dir, pack string) (string, error) {
	pack, optional := strings.CutSuffix(pack, buildpacks.OptionalBuildpack)
	id, version, _ := strings.Cut(pack, "@")
	if id == buildpacks.AptBuildpack {
		var err error
		if id, err = findAptBuildpack(dir); err != nil {
			return "", err
		}
	}

	entries, err := os.ReadDir(filepath.Join(dir, strings.ReplaceAll(id, "/", "_")))
	switch {
	case errors.Is(err, fs.ErrNotExist) && optional:
		fmt.Printf("The builder has no buildpack %s, so it is left out.\n", id)
		return "", nil
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("the builder has no buildpack %s", id)
	case err != nil:
		return "", err
	case version == "" && len(entries) != 1:
		return "", fmt.Errorf("the builder has %d versions of buildpack %s: choose one with %[2]s@VERSION", len(entries), id)
	case version == "":
		version = entries[0].Name()
	}

	entry := fmt.Sprintf("[[order.group]]\nid = %q\nversion = %q\n", id, version)
	if optional {
		entry += "optional = true\n"
	}
	return entry, nil
}

// aptName matches the directories of buildpacks such as paketo-buildpacks/apt and fagiani/apt.
var aptName = regexp.MustCompile(`(^|[_.-])apt(-buildpack)?$`)

func findAptBuildpack(dir string) (id string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}

	for _, e := range entries {
		if aptName.MatchString(e.Name()) {
			return strings.ReplaceAll(e.Name(), "_", "/"), nil // IDs have no underscores
		}
	}
	return "", errors.New("the builder has no buildpack for apt.yml. " + buildpacks.AptAdvice)
}
