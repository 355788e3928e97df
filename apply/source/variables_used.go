package source

import (
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/internal/lazy"
)

// Without a variable, an app often starts all the same: with SQLite in its container, or with the secret key from its README. Nothing
// fails, and the value is gone. So only a plain setting, such as LOG_LEVEL=debug, can be taken from an app without --force.

// VariablesInUse returns those of the names that a release needs, sorted: the variables that its files use without a default, and those
// that reach its apps and aren't plain settings. s may be nil.
func VariablesInUse(s *app.ReleaseSource, apps []app.App, vars app.ProjectVariables, names []string) (used []string) {
	if s == nil {
		return nil
	}

	values := slices.Collect(maps.Values(vars.Values))
	for _, remembered := range vars.Remembered {
		values = append(values, remembered.Values...)
	}

	for _, v := range values {
		if !slices.Contains(names, v.Name) {
			continue
		}

		isInEnvironment := slices.ContainsFunc(apps, func(a app.App) bool { return a.Env[v.Name] != "" })
		isNamed := slices.Contains(s.Variables, v.Name)
		reachesApps := isNamed || (isInEnvironment && slices.Contains(s.Variables, "*"))
		if (reachesApps && !isPlainSetting(v)) || (isNamed && lacksDefault(s, v.Name)) {
			used = append(used, v.Name)
		}
	}
	return apply.SortedSet(used)
}

var (
	// plainValue matches a short word or number, which its user can type again.
	plainValue = lazy.Regexp(`^(?:[A-Za-z]{0,12}|\d{1,6}(?:\.\d+)?[A-Za-z]{0,3})$`)

	// switchValue matches what turns something on or off. That may be a protection, whatever the variable is called.
	switchValue = lazy.Regexp(`(?i)^(?:true|false|yes|no|on|off|enabled?|disabled?|[01])$`)

	// vitalName matches the names of variables that protect an app, or choose its data or its environment, whatever their values.
	vitalName = lazy.Regexp(`(?i)PASS|PWD|SECRET|TOKEN|KEY|SALT|CREDENTIAL|AUTH|SECURE|CRYPT|SSL|TLS|` +
		`DATA|SQL|POSTGRES|^PG|MARIA|MONGO|REDIS|STOR|BUCKET|DISK|HOST|USER|DRIVER|ENGINE|BACKEND|CONNECTION|ENVIRONMENT|` +
		`(?:^|_)(?:DB|DSN|URL|URI|DIR|PATH|FILE|PIN|ENV|MODE|STAGE|PROFILES?)(?:_|$)`)
)

func isPlainSetting(v app.Variable) bool {
	isPlain := plainValue().MatchString(v.Value) && !switchValue().MatchString(v.Value)
	return v.Value == "" || (isPlain && !vitalName().MatchString(v.Name))
}

// lacksDefault reports whether the files of a source use a variable without a default.
func lacksDefault(s *app.ReleaseSource, name string) bool {
	files := slices.Clone(s.Files)
	for _, part := range s.Parts {
		files = append(files, part.Files...)
	}

	for _, f := range files {
		for line := range strings.Lines(f.Content) {
			mayUseIt := strings.Contains(line, name) && !strings.HasPrefix(strings.TrimSpace(line), "#")
			if mayUseIt && slices.Contains(compose.WithoutDefault(line), name) {
				return true
			}
		}
	}
	return false
}
