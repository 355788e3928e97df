package source

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"lattice/apply/localpath"
)

const (
	adviceOnBuildpacks = "a project.toml chooses buildpacks"
	adviceOnSchedule   = "'ltc schedule add NAME @daily --as APP -- COMMAND' runs a command at set times"
	adviceOnCheck      = "'ltc update APP --check-url PORT:/PATH' sets a health check"
	adviceOnScale      = "'ltc scale APP N' sets the number of instances"
)

// ignoredSettings are what the JSON files of other platforms can ask for, and Lattice doesn't do. Dots separate nested keys.
var ignoredSettings = []struct{ file, key, advice string }{
	{"app.json", "addons", "'ltc database create db postgres' creates a database"},
	{"app.json", "buildpacks", adviceOnBuildpacks},
	{"app.json", "cron", adviceOnSchedule},
	{"app.json", "env", "'ltc env set NAME=VALUE' sets variables"},
	{"app.json", "formation", adviceOnScale},
	{"app.json", "healthchecks", adviceOnCheck},
	{"app.json", "scripts", "a Procfile's release runs at each deploy, and 'ltc run APP -- COMMAND' runs a command once"},
	{"railway.json", "build.buildCommand", "a Dockerfile can run it"},
	{"railway.json", "deploy.cronSchedule", adviceOnSchedule},
	{"railway.json", "deploy.healthcheckPath", adviceOnCheck},
	{"railway.json", "deploy.numReplicas", adviceOnScale},
}

// ignoredFiles are the files of other platforms that Lattice doesn't read at all.
var ignoredFiles = []struct{ file, advice string }{
	{".buildpacks", adviceOnBuildpacks},
	{"CHECKS", adviceOnCheck},
	{"DOKKU_SCALE", adviceOnScale},
	{"nixpacks.toml", "a Dockerfile can run its steps, and a Procfile its start command"},
	{"railway.toml", "put its startCommand into a Procfile as web, and its preDeployCommand as release"},
}

// warnOfIgnoredSettings returns a warning for each of the ignoredFiles and ignoredSettings that a directory has.
func warnOfIgnoredSettings(dir string) (warnings []string) {
	for _, f := range ignoredFiles {
		if !localpath.IsMissing(filepath.Join(dir, f.file)) {
			warnings = append(warnings, fmt.Sprintf("%s is ignored: %s", f.file, f.advice))
		}
	}

	decoded := map[string]any{}
	for _, s := range ignoredSettings {
		value, wasRead := decoded[s.file]
		if !wasRead {
			file, _ := ReadFile(nil, filepath.Join(dir, s.file)) // most directories have none, and other tools use these names, too
			_ = json.Unmarshal(file.Content, &value)
			decoded[s.file] = value
		}
		if hasSetting(value, s.key) {
			warnings = append(warnings, fmt.Sprintf("%s in %s is ignored: %s", s.key, s.file, s.advice))
		}
	}
	return warnings
}

// hasSetting reports whether decoded JSON has a value at a key that isn't empty.
func hasSetting(value any, key string) bool {
	for part := range strings.SplitSeq(key, ".") {
		fields, _ := value.(map[string]any)
		value = fields[part]
	}

	switch v := value.(type) {
	case map[string]any:
		return len(v) > 0
	case []any:
		return len(v) > 0
	}
	return value != nil && value != ""
}
