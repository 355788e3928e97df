package source

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/vcap"
	"lattice/apply"
)

// As with Docker, the shell and .env win in a local deploy. But a laptop's values are usually those for development, so they only
// replace what the cluster has for a service once the user has agreed.

// ConfirmOverrides asks before values from this machine take the place of the project's variables, or of its databases' URLs.
func (f *Files) ConfirmOverrides(e *apply.Env, updates []AppUpdate, state apply.State) error {
	if e.Force {
		return nil
	}

	for _, v := range f.variables {
		if state.Project(v.project).Fork != nil {
			continue
		}
		names := slices.DeleteFunc(v.overridden(), func(name string) bool { return !v.isPassedOn(name, f, updates, state) })
		if len(names) == 0 {
			continue
		}

		what := fmt.Sprintf("your shell or env file would replace the value of %s in the project %s", strings.Join(names, ", "), v.project)
		const hint = "remove your own value to deploy the project's, or add --force to deploy yours"
		switch {
		case e.Ask == nil:
			return &apply.Failure{Kind: apply.BadInput, Err: errors.New("nothing was changed, because " + what), Hint: hint}
		case !e.Ask("Y" + what[1:] + ". Deploy your value?"):
			return &apply.Failure{Kind: apply.Failed, Err: errors.New("nothing was changed"), Hint: hint}
		}
	}
	return nil
}

// overridden returns the variables for which this machine's value wins over the project's, or over the URL of a bound database.
func (v loadedVariables) overridden() []string {
	if v.stored.OnBrain {
		return nil
	}

	names := slices.Clone(v.use.Shadowed)
	for _, taken := range v.use.Taken {
		isInterpolated := taken.File == "" || taken.File == ".env"
		isOfDatabase := len(vcap.Referenced(v.stored.Provided[taken.Name])) > 0 && len(vcap.Referenced(taken.Value)) == 0
		hidesBinding := slices.ContainsFunc(v.hidden, func(h hiddenBinding) bool { return h.variable == taken.Name })
		if hidesBinding || (isInterpolated && isOfDatabase) {
			names = append(names, taken.Name)
		}
	}
	return apply.SortedSet(names)
}

// isPassedOn reports whether the deploy gives a variable's value to a service that doesn't have it yet.
func (v loadedVariables) isPassedOn(name string, f *Files, updates []AppUpdate, state apply.State) bool {
	effects := v.effectsOf(name)
	live := apply.LiveApps(state.Apps)
	for _, s := range f.Specs {
		if live[s.App.Name].Image == "" && (AppUpdate{Want: s.App}).takes(name, effects) {
			return true
		}
	}
	return slices.ContainsFunc(updates, func(s AppUpdate) bool { return s.takes(name, effects) })
}

// takes reports whether s gives an app another value of a variable that has these effects. s.Have is zero for a new app.
func (s AppUpdate) takes(name string, effects []setting) bool {
	// An env file passes a value on without a trace in the effects.
	if value, isSet := s.Want.Env[name]; isSet && value != s.Have.Env[name] {
		return true
	}

	return slices.ContainsFunc(effects, func(x setting) bool {
		isChanged := slices.ContainsFunc(s.Changes, func(c app.Change) bool { return c.What == x.what })
		return x.app == s.Want.Name && (s.Have.Name == "" || isChanged)
	})
}
