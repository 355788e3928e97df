package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"lattice/apply/compose"
	"lattice/apply/manifest"
)

// composeNames are the files that Compose looks for, in this order. Each may have an override.
var composeNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// ComposeFilesIn returns the Compose file that Compose would choose in dir, followed by its override if there is one, or nil.
func ComposeFilesIn(dir string) []string {
	for _, name := range composeNames {
		if !isFile(filepath.Join(dir, name)) {
			continue
		}
		files, ext := []string{filepath.Join(dir, name)}, filepath.Ext(name)
		if override := filepath.Join(dir, strings.TrimSuffix(name, ext)+".override"+ext); isFile(override) {
			files = append(files, override)
		}
		return files
	}
	return nil
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// ProjectName returns the project of the Compose services of src. With src.Project, there need not be a file.
func ProjectName(ctx context.Context, src Source) (string, error) {
	if src.Project != "" {
		return src.Project, nil
	}
	files, err := src.readComposeFiles()
	if err != nil {
		return "", err
	}
	dir, err := filepath.Abs(filepath.Dir(files[0].Name))
	if err != nil {
		return "", fail(BadFile, err)
	}
	p, err := compose.Load(ctx, dir, files, src.Env)
	if err != nil {
		return "", fail(BadInput, fmt.Errorf("%s: %w", files[0].Name, err))
	}
	return p.Name, nil
}

// addComposeFiles adds the source's Compose project.
func (d *Files) addComposeFiles(ctx context.Context) error {
	files, err := d.source.readComposeFiles()
	if err != nil {
		return err
	}
	for _, file := range files {
		if !manifest.IsCompose(file.Content) {
			return fail(BadInput, fmt.Errorf("%s is not a Compose file: use 'ltc apply -f %[1]s'", file.Name))
		}
	}
	return d.addProject(ctx, filepath.Dir(files[0].Name), files)
}

// readComposeFiles returns at least one file. It replaces src.Env by a copy that includes Profiles and EnvFile.
func (src *Source) readComposeFiles() (files []compose.File, err error) {
	env := map[string]string{}
	if src.EnvFile != "" {
		lookup := func(name string) (string, bool) { value, ok := src.Env[name]; return value, ok }
		if env, err = compose.ReadEnvFile(absPath(src.EnvFile, src.Dir), lookup); err != nil {
			return nil, fail(BadFile, err)
		}
	}
	maps.Copy(env, src.Env)
	if src.Env = env; len(src.Profiles) > 0 {
		env["COMPOSE_PROFILES"] = strings.Join(src.Profiles, ",")
	}
	paths := src.ComposeFiles
	if len(paths) == 0 {
		paths = filepath.SplitList(env["COMPOSE_FILE"])
	}
	if len(paths) == 0 {
		if paths, err = findComposeFiles(src.Dir); err != nil {
			return nil, fail(BadFile, err)
		}
	}
	for _, path := range paths {
		file, err := readFile(absPath(path, src.Dir))
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// findComposeFiles looks in dir and the directories above it.
func findComposeFiles(dir string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	for ; err == nil; dir = filepath.Dir(dir) {
		if files := ComposeFilesIn(dir); files != nil {
			return files, nil
		}
		if dir == filepath.Dir(dir) {
			err = errors.New("there is no compose.yaml in this directory or above it: name a file with -f")
		}
	}
	return nil, err
}
