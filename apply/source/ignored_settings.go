package source

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/localpath"
	"lattice/internal/printable"
	"lattice/internal/safefs"
	"lattice/internal/usertext"
	"lattice/internal/usertoml"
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

// warnOfIgnoredSettings returns a warning for each of the ignoredFiles and ignoredSettings that a directory has, unless the project
// already has what that asks for.
func warnOfIgnoredSettings(dir string, have app.ProjectVariables) (warnings []string) {
	for _, f := range ignoredFiles {
		if !localpath.IsMissing(filepath.Join(dir, f.file)) {
			warnings = append(warnings, fmt.Sprintf("%s is ignored: %s", f.file, f.advice))
		}
	}

	decoded := map[string]any{}
	for _, s := range ignoredSettings {
		value, wasRead := decoded[s.file]
		if !wasRead {
			file, _ := ReadText(nil, filepath.Join(dir, s.file)) // most directories have none, and other tools use these names, too
			_ = json.Unmarshal(file.Content, &value)
			decoded[s.file] = value
		}

		setting := settingAt(value, s.key)
		what := s.key
		if unmet, canBeMet := unmetEntries[s.key]; canBeMet && isFilled(setting) {
			names := unmet(setting, have)
			if len(names) == 0 {
				continue
			}
			what += fmt.Sprintf(" (%.200s)", printable.Line(strings.Join(names, ", ")))
		}
		if isFilled(setting) {
			warnings = append(warnings, fmt.Sprintf("%s in %s is ignored: %s", what, s.file, s.advice))
		}
	}
	return warnings
}

// migrationSettings are where other platforms have the command that runs before a deploy, and that Lattice doesn't run.
var migrationSettings = []struct {
	file, key string
	decode    func([]byte, any) error
}{
	{"app.json", "scripts.dokku.predeploy", json.Unmarshal},
	{"railway.toml", "deploy.preDeployCommand", func(text []byte, v any) error { return usertoml.Unmarshal("railway.toml", string(text), v) }},
}

// checkNoOtherMigration refuses a directory with one of the migrationSettings, because new code would start on the old schema.
func checkNoOtherMigration(dir string) error {
	for _, s := range migrationSettings {
		var value any
		file, err := ReadText(nil, filepath.Join(dir, s.file))
		if errors.Is(err, usertext.ErrEncoding) || errors.Is(err, safefs.ErrTooLarge) { // other errors don't count, as in warnOfIgnoredSettings
			return err
		}

		err = s.decode(file.Content, &value)
		if errors.Is(err, usertoml.ErrTooManyKeys) {
			return app.Invalid("%v", err)
		}
		if err == nil && isFilled(settingAt(value, s.key)) {
			return app.Invalid("nothing was deployed, because %s in %s wouldn't run: "+
				"make it the release process of a Procfile, or remove it", s.key, s.file)
		}
	}
	return nil
}

// unmetEntries has, for some keys of app.json, the function that names the entries which a project lacks.
var unmetEntries = map[string]func(setting any, have app.ProjectVariables) []string{
	"addons": missingAddons, "env": missingVariables, "formation": scaledProcesses,
}

// addonVariables are the variables in which Heroku's databases appear, by the name of the add-on.
var addonVariables = map[string]string{"heroku-postgresql": "DATABASE_URL", "heroku-redis": "REDIS_URL"}

func missingAddons(setting any, have app.ProjectVariables) (names []string) {
	addons, isList := setting.([]any)
	if !isList {
		addons = []any{setting}
	}

	for _, addon := range addons {
		plan := cmp.Or(textAt(addon, "plan"), fmt.Sprint(addon))
		name, _, _ := strings.Cut(plan, ":")
		variable := addonVariables[name]
		if as := textAt(addon, "as"); as != "" && variable != "" {
			variable = as + "_URL"
		}
		if !hasVariable(have, variable) {
			names = append(names, name)
		}
	}
	return names
}

func missingVariables(setting any, have app.ProjectVariables) (names []string) {
	env, isObject := setting.(map[string]any)
	if !isObject {
		return []string{"all"}
	}

	for _, name := range slices.Sorted(maps.Keys(env)) {
		isOptional := settingAt(env[name], "required") == false && textAt(env[name], "value")+textAt(env[name], "generator") == ""
		if !isOptional && !hasVariable(have, name) {
			names = append(names, name)
		}
	}
	return names
}

// scaledProcesses names the processes that are to have another number of instances than the one that each gets.
func scaledProcesses(setting any, _ app.ProjectVariables) (names []string) {
	formation, isObject := setting.(map[string]any)
	if !isObject {
		return []string{"all"}
	}

	for _, name := range slices.Sorted(maps.Keys(formation)) {
		if quantity := settingAt(formation[name], "quantity"); quantity != nil && quantity != 1.0 {
			names = append(names, name)
		}
	}
	return names
}

// hasVariable reports whether a project has a variable of its own, or from a database.
func hasVariable(have app.ProjectVariables, name string) bool {
	_, isOwn := have.Values[name]
	return isOwn || slices.Contains(have.Bound.Of(slices.Collect(maps.Keys(have.Bound))), name)
}

// settingAt returns the value at a key of decoded JSON, or nil.
func settingAt(value any, key string) any {
	for part := range strings.SplitSeq(key, ".") {
		fields, _ := value.(map[string]any)
		value = fields[part]
	}
	return value
}

// textAt is settingAt for a string.
func textAt(value any, key string) string {
	text, _ := settingAt(value, key).(string)
	return text
}

// isFilled reports whether a value of decoded JSON isn't empty.
func isFilled(value any) bool {
	switch v := value.(type) {
	case map[string]any:
		return len(v) > 0
	case []any:
		return len(v) > 0
	}
	return value != nil && value != ""
}
