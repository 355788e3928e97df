package cloudfoundry

import (
	"maps"

	"lattice/internal/procfile"
)

// readProcfile returns the commands in the Procfile of an app. It leaves a link to the buildpacks.
func readProcfile(source *archive) (map[string]string, error) {
	if f := source.find(procfile.Name); f == nil || !f.Mode().IsRegular() {
		return nil, nil
	}

	data, err := readBytes(source, procfile.Name)
	if err != nil {
		return nil, err
	}
	file, err := procfile.Parse(data)
	if err != nil {
		return nil, unprocessable("%s.", err)
	}
	return file.Commands, nil
}

func withoutWeb(commands map[string]string) map[string]string {
	commands = maps.Clone(commands)
	delete(commands, webProcess)
	return commands
}

// processTypes returns the commands of a droplet by process type.
func (b buildRecord) processTypes() map[string]string {
	all := map[string]string{webProcess: b.Command}
	maps.Copy(all, b.Processes)
	return all
}

// withBuiltProcesses returns a Procfile's commands together with the commands that buildpacks have defined. Aliases of
// web are left out, except for task, which `cf run-task` looks for.
func withBuiltProcesses(listed, built map[string]string) map[string]string {
	all := map[string]string{}
	for kind, command := range built {
		if command != built[webProcess] || kind == "task" {
			all[kind] = command
		}
	}
	maps.Copy(all, listed)
	return all
}
