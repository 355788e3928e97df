package fork

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/redact"
)

// minSecretBytes is the length from which a text can be taken for a copy of a secret, and not for a coincidence.
const minSecretBytes = 8

var (
	secretName   = regexp.MustCompile(`(?i)PASS|PWD|SECRET|TOKEN|KEY|SALT|CREDENTIAL|DSN`)
	variableName = regexp.MustCompile(`\w+`)
)

// Replacements swap the parent's values for the fork's, for each variable that differs in forks. A deploy does that for files.
// Replacements cover values that were derived earlier or copied by hand, such as a URL with a password.
// The zero value replaces nothing.
type Replacements struct {
	values  map[string]string   // for forks, by name
	former  map[string][]string // the parent's values, by name
	secrets *strings.Replacer   // nil in the zero value
}

// NewReplacements returns the replacements for a parent with these variables and apps. values are those for forks, by name.
func NewReplacements(vars app.ProjectVariables, apps []app.App, values map[string]string) Replacements {
	r := Replacements{values: values, former: map[string][]string{}}
	add := func(name, value string) {
		if own, differs := values[name]; differs && value != own && value != "" {
			r.former[name] = append(r.former[name], value)
		}
	}

	for name, v := range vars.Values {
		add(name, v.Value)
	}
	for _, remembered := range vars.Remembered {
		for _, v := range remembered.Values {
			add(v.Name, v.Value)
		}
	}
	for _, a := range apps {
		for name, value := range a.Env {
			add(name, value)
		}
	}

	r.secrets = r.replacer(func(name, value string) bool { return secretName.MatchString(name) && len(value) >= minSecretBytes })
	return r
}

// replacer replaces the selected values of the parent. It leaves the fork's alone, even if they contain the parent's.
func (r Replacements) replacer(selected func(name, value string) bool) *strings.Replacer {
	var pairs [][2]string
	for _, name := range slices.Sorted(maps.Keys(r.former)) {
		own := r.values[name]
		for _, value := range r.former[name] {
			if !selected(name, value) {
				continue
			}
			pairs = append(pairs, [2]string{value, own})
			if strings.Contains(own, value) {
				pairs = append(pairs, [2]string{own, own})
			}
		}
	}

	slices.SortStableFunc(pairs, func(a, b [2]string) int { return cmp.Compare(len(b[0]), len(a[0])) }) // the first match wins
	var list []string
	for _, pair := range pairs {
		list = append(list, pair[:]...)
	}
	return strings.NewReplacer(list...)
}

// InText returns text with the fork's secrets in place of the parent's. Other values, such as "production", could be there by chance.
func (r Replacements) InText(text string) string {
	if r.secrets == nil {
		return text
	}
	return r.secrets.Replace(text)
}

// InApp is InText for all of an app's variables and commands, including those of its checks and hooks. It doesn't modify a.
func (r Replacements) InApp(a app.App) app.App { return redact.Rewrite(a, r.InText) }

// Variables returns the parent's variables for the fork p, without the remembered values of those that differ. A variable of the project
// that had a copy of a secret becomes app.Variable.OfFork.
func (r Replacements) Variables(p app.Project, parent app.ProjectVariables) app.ProjectVariables {
	vars := parent.Clone()
	for name, v := range vars.Values {
		if own := r.InText(v.Value); own != v.Value {
			v.Value = own
			v.OfFork = true
			vars.Values[name] = v
		}
	}

	clear(vars.Remembered)
	for set, remembered := range parent.Remembered {
		remembered.Values = r.remembered(remembered.Values)
		vars.Remembered[SetName(p, set)] = remembered
	}
	return vars
}

// remembered returns the fork's version of the remembered values of a set.
func (r Replacements) remembered(parent []app.Variable) (own []app.Variable) {
	madeFrom := map[string][]string{} // by name: the variables that differ, and that its definition uses, also through others
	for _, v := range parent {        // a definition comes after those that it refers to
		if _, differs := r.values[v.Name]; differs {
			continue
		}

		_, definition, _ := strings.Cut(v.Line, "$")
		for _, name := range variableName.FindAllString(definition, -1) {
			madeFrom[v.Name] = append(madeFrom[v.Name], madeFrom[name]...)
			if _, differs := r.values[name]; differs {
				madeFrom[v.Name] = append(madeFrom[v.Name], name)
			}
			madeFrom[v.Name] = slices.Compact(slices.Sorted(slices.Values(madeFrom[v.Name])))
		}

		used := r.replacer(func(name, _ string) bool { return slices.Contains(madeFrom[v.Name], name) })
		v.Value = r.InText(used.Replace(v.Value))
		v.Replaces = r.InText(used.Replace(v.Replaces))
		v.Line = r.InText(v.Line)
		own = append(own, v)
	}
	return own
}

// HasReplaced reports whether p is a fork that has its own content for a secret. A deploy's files would bring the parent's back.
func HasReplaced(p app.Project, secret string) bool {
	name, _ := app.SplitName(secret)
	return p.Fork != nil && slices.Contains(p.Fork.ReplacedSecrets, name)
}
