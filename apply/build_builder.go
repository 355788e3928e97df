package apply

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"lattice/app"
	"lattice/app/buildpacks"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// descriptorName is the file in which a source says how Cloud Native Buildpacks build it.
const descriptorName = "project.toml"

// NeedsBuildpacks reports whether a directory has no Dockerfile, but something that the usual buildpacks can build.
func NeedsBuildpacks(dir string) bool {
	has := func(name string) bool {
		_, err := safefs.Inspect(filepath.Join(dir, name))
		return err == nil
	}
	return !has("Dockerfile") && (has("Procfile") || has(descriptorName) || len(languagesIn(dir)) > 0)
}

// languagesIn returns the languages of the source in a directory.
func languagesIn(dir string) []buildpacks.Language {
	top, _ := fs.Glob(os.DirFS(dir), "*") // the upload reports what can't be read
	below, _ := fs.Glob(os.DirFS(dir), "*/*")
	return buildpacks.DetectLanguages(slices.Values(append(top, below...)))
}

// withDescriptor adds the builder, buildpacks and variables of the project.toml in dir, if r leaves the builder open. The buildpacks
// and variables that r has take precedence.
func (e *Engine) withDescriptor(reader *safefs.Reader, r app.BuildRequest, dir string) (app.BuildRequest, error) {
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

	text, err := reader.ReadFile(filepath.Join(dir, descriptorName), manifest.MaxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, fail(BadFile, fmt.Errorf("read %s: %w", descriptorName, err))
	}
	if err := toml.Unmarshal(text, &file); err != nil {
		return r, fail(BadFile, fmt.Errorf("read %s: %w", descriptorName, err))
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
			e.Progress.Warn("the buildpacks in %s are ignored, because one has no id: only the builder's own can be used", descriptorName)
			r.Buildpacks = nil
			break
		}
		r.Buildpacks = append(r.Buildpacks, strings.TrimSuffix(pack.ID+"@"+strings.TrimPrefix(pack.Version, "latest"), "@"))
	}
	return r, nil
}

// withBuilder replaces buildpacks.AutoBuilder in r. If r names no platform, the builder is for one of the cells.
func (e *Engine) withBuilder(r app.BuildRequest, dir string, cells []app.Cell) (app.BuildRequest, error) {
	if r.Builder != buildpacks.AutoBuilder {
		return r, nil
	}

	platforms := strings.Fields(r.Platform)
	if r.Platform == "" {
		platforms = buildpacks.BuildPlatforms(app.App{}, cells)
	}

	b, ids, err := buildpacks.ChooseBuilder(r.Buildpacks, languagesIn(dir), platforms)
	if err != nil {
		return r, &Failure{
			Kind: BadImage,
			Err:  err,
			Hint: "name a builder in " + descriptorName + " or with --builder IMAGE, or write a Dockerfile",
		}
	}

	r.Builder = b.Image
	r.Buildpacks = ids
	e.Progress.Info("Using the builder %s. To choose another, name it in %s.", b.Image, descriptorName)
	return r, nil
}
