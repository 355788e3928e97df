package source

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/apply"
	"lattice/apply/compose"
)

// An AppUpdate is a planned change of an existing app.
type AppUpdate struct {
	Have, Want app.App
	Changes    []app.Change
	Overridden []app.Change // the changes that undo settings made by hand
}

// CheckVariables returns a Failure if the files lack variables that they need for these updates, or may not use some.
func (f *Files) CheckVariables(updates []AppUpdate, state apply.State) error {
	if f.variablesErr != nil {
		return f.variablesErr
	}
	if err := f.checkForeign(state); err != nil {
		return err
	}
	for _, v := range f.variables {
		if err := v.checkUnknown(updates); err != nil {
			return err
		}
		if err := f.checkBlanks(v, state); err != nil {
			return err
		}
	}
	return nil
}

// checkUnknown returns a Failure if an update would replace a setting only because a variable's value is unknown.
func (v loadedVariables) checkUnknown(updates []AppUpdate) error {
	var names, apps []string
	effects := map[string][]setting{}
	for _, s := range updates {
		suspects, suspectsFiles := v.suspects(s)
		for _, name := range suspects {
			changes := s.Changes
			if slices.Contains(v.before.Unset, name) { // then only a person can have given the setting a value
				changes = s.Overridden
			}
			if _, probed := effects[name]; !probed && len(changes) > 0 {
				effects[name] = v.effectsOf(name)
			}
			if slices.ContainsFunc(effects[name], func(x setting) bool { return s.replaces(x, changes) }) {
				names = append(names, name)
				apps = append(apps, s.Want.Name)
			}
		}

		for name, value := range s.Have.Env {
			if _, stays := s.Want.Env[name]; suspectsFiles && value != "" && !stays {
				names = append(names, name)
				apps = append(apps, s.Want.Name)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}

	names = apply.SortedSet(names)
	return &apply.Failure{
		Kind: apply.BadInput,
		Err: fmt.Errorf("nothing was changed, because this deploy has no value for %s, and would replace the current values in %s",
			strings.Join(names, ", "), strings.Join(apply.SortedSet(apps), ", ")),
		Hint: fmt.Sprintf("run '%s' or 'ltc env import --project %s --no-deploy .env', and deploy again; a value may be empty",
			setCommand(v.project, names), v.project),
	}
}

// suspects returns the variables that may have had a value when the app of s was deployed, and whether that goes for
// the content of missing env files, too.
func (v loadedVariables) suspects(s AppUpdate) (names []string, files bool) {
	samePlace := s.Have.AppliedFrom == v.place
	switch {
	case samePlace && !v.stored.OnBrain: // as with Docker, the shell and the files have the last word
		return nil, false
	case v.released: // a default is what the files ask for
		return v.use.Blank, false
	case samePlace && !strings.HasPrefix(v.place, string(app.TriggerAPI)+":"): // the previous commit had the same variables
		return v.use.Blank, false
	}
	return v.use.Unknown, len(v.use.Missing) > 0
}

// A setting is a part of an app, named as in app.Change.What.
type setting struct{ app, what string }

// replaces reports whether one of the changes of s is to a setting that has a value.
func (s AppUpdate) replaces(x setting, changes []app.Change) bool {
	if x.app != s.Want.Name {
		return false
	}
	isSetting := func(c app.Change) bool { return c.What == x.what }
	return slices.ContainsFunc(changes, isSetting) && slices.ContainsFunc(appdiff.Diff(app.App{}, s.Have), isSetting)
}

// probeValues has a value of each type that a setting can have.
var probeValues = []string{"4321", "true", "false", "43s", "43m", "/probe", "192.0.2.1", "always", "no"}

// effectsOf returns the settings that depend on a variable. The loader doesn't say where a value ends up, so the
// variable is given values of several types until one makes a difference.
func (v loadedVariables) effectsOf(name string) (effects []setting) {
	base, err := v.load(nil)
	if err != nil { // the files have just changed
		return nil
	}

	for _, value := range probeValues {
		if probed, err := v.load(map[string]string{name: value}); err == nil {
			effects = v.differences(base, probed)
		}
		if len(effects) > 0 {
			break
		}
	}
	return effects
}

func (v loadedVariables) differences(from, to compose.Project) (all []setting) {
	for _, a := range from.Specs {
		for _, b := range to.Specs {
			if a.App.Name != b.App.Name {
				continue
			}
			before := WithRouteOptions(a.App, app.App{}, a.RouteOptions)
			after := WithRouteOptions(b.App, app.App{}, b.RouteOptions)
			for _, c := range appdiff.Diff(before, after) {
				all = append(all, setting{app.JoinName(a.App.Name, v.project), c.What})
			}
		}
	}
	return all
}
