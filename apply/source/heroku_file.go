package source

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"lattice/app/human"
	"lattice/apply/yaml"
	"lattice/internal/procfile"
)

// herokuFileName is Heroku's file for apps that are built with Dockerfiles. There it takes the place of the Procfile.
const herokuFileName = "heroku.yml"

type herokuFile struct {
	Setup struct{ Addons, Config any }
	Build struct {
		Docker map[string]any // by process type: the path of a Dockerfile, or an object with that path and a target
		Config any
	}
	Release any
	Run     map[string]any // by process type: a command, or an object with a command and an image
}

// parseHerokuFile returns no commands unless the file builds with a Dockerfile. Only ./Dockerfile can be used.
func parseHerokuFile(text string) Processes {
	p := Processes{File: herokuFileName, Commands: map[string]string{}}
	ignore := func(what, advice string) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s in %s is ignored: %s", what, herokuFileName, advice))
	}

	file, err := decodeHerokuFile(text)
	if err != nil {
		ignore("everything", err.Error())
		return p
	}
	if file.Setup.Addons != nil {
		ignore("setup.addons", "'ltc database create db postgres' creates a database")
	}
	if file.Setup.Config != nil || file.Build.Config != nil {
		ignore("config", "'ltc env set NAME=VALUE' sets variables, also for the build")
	}
	if len(file.Build.Docker) == 0 {
		return p
	}

	all := map[string]any{}
	for process := range file.Build.Docker {
		all[process] = nil
	}
	delete(all, ReleaseProcess) // its image only runs if the file has a command for it
	maps.Copy(all, file.Run)
	if file.Release != nil {
		all[ReleaseProcess] = file.Release
	}

	for _, process := range slices.Sorted(maps.Keys(all)) {
		command, image := herokuProcess(all[process])
		build := cmp.Or(image, process)
		if file.Build.Docker[build] == nil {
			build = WebProcess
		}

		isRunnable := procfile.IsType(process) && (command != "" || process != ReleaseProcess)
		if isRunnable && isDefaultDockerfile(file.Build.Docker[build]) {
			p.Commands[process] = command
			continue
		}
		ignore(fmt.Sprintf("the process %.64q", process), "it needs a compose.yaml that says how to build and run it")
	}
	return p
}

func decodeHerokuFile(text string) (file herokuFile, _ error) {
	docs, err := yaml.Documents([]byte(text))
	if err != nil || len(docs) == 0 {
		return file, err
	}
	encoded, err := yaml.ToJSON(docs[0])
	if err != nil {
		return file, err
	}
	if json.Unmarshal(encoded, &file) != nil {
		return file, errors.New("setup, build, build.docker and run must be mappings")
	}
	return file, nil
}

// herokuProcess returns the command line of a process, and the process whose image it names.
func herokuProcess(value any) (command, image string) {
	if fields, isObject := value.(map[string]any); isObject {
		value = fields["command"]
		image, _ = fields["image"].(string)
	}

	words := textsOf(value)
	if len(words) > 1 {
		return human.Command(words), image
	}
	return strings.Join(words, ""), image
}

// isDefaultDockerfile reports whether an entry of build.docker stands for the last stage of ./Dockerfile.
func isDefaultDockerfile(value any) bool {
	if fields, isObject := value.(map[string]any); isObject && fields["target"] == nil {
		value = fields["dockerfile"]
	}
	name, _ := value.(string)
	return path.Clean("/"+name) == "/Dockerfile"
}
