package images

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"lattice/app"
	"lattice/app/buildpacks"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/apply/source"
	"lattice/internal/safefs"
)

// withDescriptor adds the builder, buildpacks and variables of the project.toml in dir, if r leaves the builder open. The buildpacks
// and variables that r has take precedence.
func withDescriptor(e *apply.Env, reader *safefs.Reader, r app.BuildRequest, dir string) (app.BuildRequest, error) {
	if r.Builder != buildpacks.AutoBuilder {
		return r, nil
	}

	var file struct {
		IO struct {
			Buildpacks struct {
				Builder string
				Group   []struct{ ID, Version string }
				Build   struct {
					Env []struct{ Name, Value string }
				}
			}
		}
	}

	text, err := reader.ReadFile(filepath.Join(dir, source.DescriptorName), manifest.MaxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, apply.Fail(apply.BadFile, fmt.Errorf("read %s: %w", source.DescriptorName, err))
	}
	if err := toml.Unmarshal(text, &file); err != nil {
		return r, apply.Fail(apply.BadFile, fmt.Errorf("read %s: %w", source.DescriptorName, err))
	}

	said := file.IO.Buildpacks
	args := map[string]string{}
	for _, v := range said.Build.Env {
		args[v.Name] = v.Value
	}

	maps.Copy(args, r.Args)
	r.Builder = cmp.Or(said.Builder, r.Builder)
	r.Args = args
	if len(r.Buildpacks) > 0 {
		return r, nil
	}

	for _, pack := range said.Group {
		if pack.ID == "" {
			e.Progress.Warn("the buildpacks in %s are ignored, because one has no id: only the builder's own can be used", source.DescriptorName)
			r.Buildpacks = nil
			break
		}
		r.Buildpacks = append(r.Buildpacks, strings.TrimSuffix(pack.ID+"@"+strings.TrimPrefix(pack.Version, "latest"), "@"))
	}
	return r, nil
}

// withHerokusBuilder replaces buildpacks.AutoBuilder in r if the app in dir was written for Heroku, unless its project.toml
// names a builder or buildpacks.
func withHerokusBuilder(e *apply.Env, reader *safefs.Reader, r app.BuildRequest, dir string) (app.BuildRequest, error) {
	if !source.IsForHeroku(dir) {
		return r, nil
	}
	described, err := withDescriptor(e, reader, r, dir)
	if err != nil || described.Builder != buildpacks.AutoBuilder || len(described.Buildpacks) > 0 {
		return r, err
	}

	described.Builder = buildpacks.HerokuBuilder
	e.Progress.Info("Using the builder %s, because there is an app.json. To choose another, name it in %s.",
		described.Builder, source.DescriptorName)
	return described, nil
}

// withBuilder replaces buildpacks.AutoBuilder in r. If r names no platform, the builder is for one of the cells.
func withBuilder(e *apply.Env, r app.BuildRequest, dir string, cells []app.Cell) (app.BuildRequest, error) {
	if r.Builder != buildpacks.AutoBuilder {
		return r, nil
	}

	platforms := strings.Fields(r.Platform)
	if r.Platform == "" {
		platforms = buildpacks.BuildPlatforms(app.App{}, cells)
	}

	b, ids, err := buildpacks.ChooseBuilder(r.Buildpacks, source.LanguagesIn(dir), platforms)
	if err != nil {
		return r, &apply.Failure{
			Kind: apply.BadImage,
			Err:  err,
			Hint: "name a builder in " + source.DescriptorName + " or with --builder IMAGE, or write a Dockerfile",
		}
	}

	r.Builder = b.Image
	r.Buildpacks = ids
	e.Progress.Info("Using the builder %s. To choose another, name it in %s.", b.Image, source.DescriptorName)
	return r, nil
}
