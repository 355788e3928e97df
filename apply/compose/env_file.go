package compose

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
	"lattice/internal/safefs"
)

// ReadEnvFile reads a file of environment variables as Compose does for env_file. Values may be quoted, and may refer
// to variables from earlier lines, or else from lookup. A name without a value is resolved with lookup, or left out.
// Errors never contain values. reader may be nil.
func ReadEnvFile(reader *safefs.Reader, path string, lookup func(string) (string, bool)) (map[string]string, error) {
	return readEnvFile(reader, path, "", lookup)
}

func readEnvFile(reader *safefs.Reader, path, format string, lookup func(string) (string, bool)) (map[string]string, error) {
	f, err := reader.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	vars := map[string]string{}
	if format == "raw" {
		return vars, parseRawEnvFile(f, path, vars, lookup)
	}

	// The parser prefers lookup's results to earlier lines, so lookup has to know the earlier lines.
	err = dotenv.ParseWithFormat(io.LimitReader(f, maxEnvFileBytes), path, vars, func(name string) (string, bool) {
		if value, ok := vars[name]; ok {
			return value, true
		}
		return lookup(name)
	}, format)
	if err != nil {
		return nil, badEnvFile(path, lineOfError.FindString(err.Error()))
	}
	return vars, nil
}

const maxEnvFileBytes = 1 << 20

// lineOfError finds the line number in errors of the parser, which contain whole lines.
var lineOfError = regexp.MustCompile(`line \d+`)

func badEnvFile(path, line string) error {
	if line == "" {
		line = "a line"
	}
	return app.Invalid("%s: %s can't be read: write NAME=VALUE, and close all quotes and ${", path, line)
}

// parseRawEnvFile adds the variables of a file as Docker's --env-file reads it: everything after
// the first = is the value.
func parseRawEnvFile(r io.Reader, path string, vars map[string]string, lookup func(string) (string, bool)) error {
	lines := bufio.NewScanner(io.LimitReader(r, maxEnvFileBytes))
	lines.Buffer(nil, maxEnvFileBytes)
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimLeft(strings.TrimPrefix(lines.Text(), "\ufeff"), " \t")
		if line == "" || line[0] == '#' {
			continue
		}

		name, value, given := strings.Cut(line, "=")
		if name == "" || strings.ContainsAny(name, " \t") {
			return badEnvFile(path, "line "+strconv.Itoa(n))
		}
		if !given {
			if value, given = lookup(name); !given {
				continue
			}
		}
		vars[name] = value
	}

	return lines.Err()
}

// resolveEnvironment merges env_file into environment, which takes precedence, and looks
// up variables without a value in vars.
func resolveEnvironment(reader *safefs.Reader, s *types.ServiceConfig, vars types.Mapping) error {
	s.Environment = s.Environment.Resolve(vars.Resolve)
	all := types.Mapping{}
	for _, file := range s.EnvFiles {
		more, err := readEnvFile(reader, file.Path, file.Format, func(name string) (string, bool) {
			if value, ok := vars.Resolve(name); ok {
				return value, true
			}
			if value := s.Environment[name]; value != nil {
				return *value, true
			}
			value, ok := all[name] // of the files before
			return value, ok
		})
		if errors.Is(err, fs.ErrNotExist) && !bool(file.Required) {
			continue
		}
		if err != nil {
			return err
		}
		maps.Copy(all, more)
	}

	s.Environment = all.ToMappingWithEquals().OverrideBy(s.Environment)
	return nil
}

// resolveLabels merges label_file into the labels of all services, which take precedence. The loader would follow any link.
func resolveLabels(reader *safefs.Reader, project *types.Project) error {
	for name, s := range project.Services {
		specs := []*types.ContainerSpec{&s.ContainerSpec}
		for i := range s.PreStart {
			specs = append(specs, &s.PreStart[i].ContainerSpec)
		}

		for _, spec := range specs {
			all := types.Mapping{}
			for _, path := range spec.LabelFiles {
				more, err := readEnvFile(reader, path, "", all.Resolve)
				if err != nil {
					return app.Invalid("service %s: label_file: %s", name, err)
				}
				maps.Copy(all, more)
			}

			if len(all) > 0 {
				maps.Copy(all, spec.Labels)
				spec.Labels = types.Labels(all)
			}
		}
		project.Services[name] = s
	}

	return nil
}
