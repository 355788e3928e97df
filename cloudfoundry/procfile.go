package cloudfoundry

import (
	"io"
	"maps"
	"slices"
	"strings"

	"lattice/apply/yaml"
	"lattice/internal/procfile"
)

// readProcfile returns the commands in the Procfile of an app by process type.
func readProcfile(source *archive) (commands map[string]string, needsYAML bool) {
	file := source.find("Procfile")
	if file == nil {
		return nil, false
	}

	f, err := file.Open()
	if err != nil {
		return nil, false
	}
	defer f.Close()

	data, _ := io.ReadAll(io.LimitReader(f, maxInfoBytes)) // the build fails if it is damaged
	commands = parseProcfile(string(data))
	return commands, !maps.Equal(commands, procfile.Commands(string(data))) || !procfile.IsPlain(string(data))
}

// parseProcfile returns the commands by process type. Cloud Foundry reads the file as YAML, so a command may be in quotes or
// have several lines. Others don't, so a file that isn't valid YAML is read line by line.
func parseProcfile(text string) map[string]string {
	text = strings.TrimPrefix(text, "\ufeff")
	all := procfile.Commands(text)
	docs, err := yaml.Documents([]byte(text))
	if err != nil || len(docs) == 0 {
		return all
	}

	fields := yaml.Fields(docs[0])
	if len(fields) > 0 { // an indented line continues a command, even if it has a colon
		maps.DeleteFunc(all, func(kind, _ string) bool { return !yaml.HasField(docs[0], kind) })
	}
	for _, f := range fields {
		kind, command := f.Key.Value, strings.TrimSpace(f.Value.Value)
		if f.Value.Tag == "!!str" && procfile.IsType(kind) && !strings.HasPrefix(all[kind], command) { // a shell finds comments
			all[kind] = command
		}
	}
	return all
}

// plainProcfile returns a Procfile with one line of bash for each command.
func plainProcfile(commands map[string]string) string {
	var text strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(commands)) {
		command := commands[kind]
		if strings.Contains(command, "\n") {
			command = "eval $'" + strings.NewReplacer(`\`, `\\`, "'", `\'`, "\n", `\n`).Replace(command) + "'"
		}
		text.WriteString(kind + ": " + command + "\n")
	}
	return text.String()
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
