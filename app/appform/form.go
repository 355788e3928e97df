// Package appform translates what users type into the settings of an app. The flags of ltc and the forms of the dashboard share its
// parsers. Start with Create and Update, which are pure functions.
package appform

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/human"
)

// maxValueBytes limits the text of a field, which is parsed again for each field when there are errors.
const maxValueBytes = 16 << 10

// A NewAppForm has what the user typed to create an app.
type NewAppForm struct {
	Values map[string]string `json:"values"`                       // by the field's name; missing fields get their defaults
	Env    map[string]string `json:"env,omitempty" secret:"value"` // the app's environment
}

// An UpdateForm has what the user typed to change an app.
type UpdateForm struct {
	// Values has the changed fields by name. It may also have add-route and remove-route, which work like the flags of ltc update.
	// add-redirect and remove-redirect name a route that is to begin or stop redirecting to the primary URL.
	Values map[string]string `json:"values"`

	// NewVariables names variables that the caller is going to add to the app. They only cause warnings.
	NewVariables []string `json:"new_variables,omitempty"`

	// Seen has the values that the user started from. A field that somebody else has changed since then gets an error.
	Seen map[string]string `json:"seen,omitempty"`
}

// An AppDraft is the translation of a form. Rights, quotas and the image's existence are only checked when the app is saved.
type AppDraft struct {
	App      *app.App     `json:"app,omitempty"`      // nil if there are errors
	Errors   []FormError  `json:"errors,omitempty"`   // what the user must correct
	Changes  []app.Change `json:"changes,omitempty"`  // only for an update
	Warnings []string     `json:"warnings,omitempty"` // consequences that the user may not expect
	Command  string       `json:"command,omitempty"`  // the equivalent ltc command, without the values of variables
}

// A FormError says what is wrong with a form.
type FormError struct {
	Field    string `json:"field,omitempty"`    // the field's name; empty if no single field is the cause
	Message  string `json:"message"`            // one line
	Conflict bool   `json:"conflict,omitempty"` // somebody else has changed the field
}

// A Validator returns an error with one line for each problem of an app.
type Validator func(app.App) error

// NewApp returns the app that the form for a new app starts from.
func NewApp() app.App { return app.App{Scale: app.Scale{Instances: 1}}.WithDefaults() }

// Fields returns the form for an existing app, or for NewApp.
func Fields(a app.App) (all []FormField) {
	for _, in := range inputsOf(a.WithDefaults()) {
		all = append(all, in.FormField)
	}
	return all
}

// Create returns the app that a form describes.
func Create(form NewAppForm, validate Validator) AppDraft {
	base := NewApp()
	base.Env = form.Env
	edits, refused := editsOf(inputsOf(base), form.Values, nil)
	a, invalid := translate(base, edits, validate)
	if len(refused)+len(invalid) > 0 {
		return AppDraft{Errors: append(refused, invalid...)}
	}

	args := append([]string{"ltc", "create", a.Name, a.Image}, flagsOf(edits)...)
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		args = append(args, "--env", name)
	}
	if len(a.Command) > 0 {
		args = slices.Concat(args, []string{"--"}, a.Command)
	}
	return AppDraft{App: &a, Command: human.Command(args)}
}

// Update returns the app of s with the changes in a form. domain is the cluster's domain.
func Update(s app.Status, project app.Project, domain string, form UpdateForm, validate Validator) AppDraft {
	before := s.App.WithDefaults()
	routes := RouteSet{Status: s, Domain: domain}
	inputs := append(inputsOf(before),
		flag("remove-route", "", "", func(a *app.App, text string) error { return routes.Change(a, nil, []string{text}) }),
		flag("add-route", "", "", func(a *app.App, text string) error { return routes.Change(a, []string{text}, nil) }),
		routes.redirectInput("add-redirect", true),
		routes.redirectInput("remove-redirect", false),
	)

	edits, refused := editsOf(inputs, form.Values, form.Seen)
	after, invalid := translate(before, edits, validate)
	if len(refused)+len(invalid) > 0 {
		return AppDraft{Errors: append(refused, invalid...)}
	}

	warnings := Warnings(before, after)
	if after.SleepAfter != before.SleepAfter {
		warnings = append(warnings, SleepWarnings(after, project, "ltc")...)
	}
	changes := appdiff.Diff(before, after.Inherit(before))
	return AppDraft{App: &after, Changes: changes, Warnings: warnings, Command: updateCommand(before, after, edits)}
}

func updateCommand(before, after app.App, edits []edit) string {
	args := append([]string{"ltc", "update", after.Name}, flagsOf(edits)...)
	if after.Image != before.Image {
		args = append(args, "--image", after.Image)
	}

	switch {
	case slices.Equal(after.Command, before.Command):
	case len(after.Command) == 0:
		args = append(args, "--image-command")
	default:
		args = slices.Concat(args, []string{"--"}, after.Command)
	}
	return human.Command(args)
}

// An edit is a new text for an input.
type edit struct {
	input
	text string
}

// editsOf returns the values that differ from the current ones, in the order of inputs.
func editsOf(inputs []input, values, seen map[string]string) (edits []edit, errs []FormError) {
	for name := range values {
		if !slices.ContainsFunc(inputs, func(in input) bool { return in.Name == name }) {
			return nil, []FormError{{Message: fmt.Sprintf("the form has no field %.40q: load it again", name)}}
		}
	}

	for _, in := range inputs {
		text, isGiven := values[in.Name]
		text = strings.TrimSpace(text)
		old, wasSeen := seen[in.Name]

		switch {
		case !isGiven || text == in.Value:
		case text == "" && in.Required:
			errs = append(errs, FormError{Field: in.Name, Message: "must not be empty"})
		case len(text) > maxValueBytes:
			errs = append(errs, FormError{Field: in.Name, Message: fmt.Sprintf("must be at most %d KiB long", maxValueBytes>>10)})
		case wasSeen && old != in.Value:
			message := fmt.Sprintf("somebody changed this to %q while you were editing", cmp.Or(in.Value, in.Placeholder))
			errs = append(errs, FormError{Field: in.Name, Message: message, Conflict: true})
		default:
			edits = append(edits, edit{in, text})
		}
	}
	return edits, errs
}

func flagsOf(edits []edit) (args []string) {
	for _, e := range edits {
		if e.args != nil {
			args = append(args, e.args(e.text)...)
		}
	}
	return args
}

// translate applies edits and validates the result. It blames each problem on an edit without which the problem disappears.
func translate(base app.App, edits []edit, validate Validator) (app.App, []FormError) {
	a, errs := applyEdits(base, edits)
	problems := errorLines(validate(a))
	if len(problems) == 0 {
		return a, errs
	}

	causes := map[string]string{}
	for i, e := range edits {
		without, _ := applyEdits(base, slices.Concat(edits[:i], edits[i+1:]))
		remaining := errorLines(validate(without))
		for _, problem := range problems {
			if !slices.Contains(remaining, problem) {
				causes[problem] = e.Name
			}
		}
	}

	for _, problem := range problems {
		errs = append(errs, FormError{Field: causes[problem], Message: problem})
	}
	return a, errs
}

// applyEdits returns a copy of a with the edits that can be parsed, and errors for the others.
func applyEdits(a app.App, edits []edit) (_ app.App, errs []FormError) {
	for _, e := range edits {
		next := a.WithDefaults() // a deep copy
		if err := e.set(&next, e.text); err != nil {
			errs = append(errs, FormError{Field: e.Name, Message: err.Error()})
			continue
		}
		a = next
	}
	return a.WithDefaults(), errs
}

func errorLines(err error) []string {
	if err == nil {
		return nil
	}
	return strings.Split(err.Error(), "\n")
}
