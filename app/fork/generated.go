package fork

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"lattice/app"
)

var (
	// identifierName matches variables that name something in the data. Templates also use random values for those.
	identifierName = regexp.MustCompile(`(?i)(^|_)(USER|USERNAME|NAME|DB|DATABASE|BUCKET|ID|UUID|HOST|PREFIX|SUFFIX)$`)

	// dataKeyName matches variables without whose values the data is probably useless.
	dataKeyName = regexp.MustCompile(`(?i)CRYPT|CIPHER|SALT|PEPPER|VAULT|MASTER_?KEY|APP_KEY|(^|_)ENC_|^MONGO_INITDB_`)
)

// A Renewal decides which of the secrets that templates have generated for a parent are replaced in a new fork.
type Renewal struct {
	Parent    app.Project
	Variables map[string]string // the parent's
	Generated []app.GeneratedSecret
	Apps      []app.App         // the parent's
	Values    map[string]string // for forks, by name
	HasData   bool

	Generate func(app.GeneratedSecret) (string, error) // returns another value of the same kind
}

// Credentials returns the fork's secrets by the parent's, and the sorted names of the variables that get random values. The error is an
// ErrConflict if the data probably needs a secret, and the user has yet to choose between a shared secret and unreadable data.
func (r Renewal) Credentials() (own map[string]string, renewed []string, err error) {
	own = map[string]string{}
	var undecided []string
	for _, s := range r.keysBeforeTokens() {
		names := s.NamesIn(r.Variables)
		whole := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return r.Variables[name] != s.Value })
		isShared := slices.ContainsFunc(names, func(name string) bool { return slices.Contains(r.Parent.Forks.Share, name) })
		open := slices.DeleteFunc(slices.Clone(names), r.hasValue)

		switch chosen := slices.IndexFunc(whole, r.hasValue); {
		case chosen >= 0:
			own[s.Value] = r.Values[whole[chosen]]
		case len(open) == 0, isShared, !isCredential(s, names, whole):
		case r.HasData && r.isNeededByData(s, open):
			undecided = append(undecided, slices.Concat(whole, open)[0])
		default:
			s.Key = Replacements{}.WithCredentials(own).InText(s.Key)
			if own[s.Value], err = r.Generate(s); err != nil {
				return nil, nil, fmt.Errorf("generate a value for %s: %w", open[0], err)
			}
			renewed = append(renewed, slices.Concat(whole, open)[0])
		}
	}

	if len(undecided) > 0 {
		return nil, nil, r.undecided(sortedSet(undecided))
	}
	return own, sortedSet(renewed), nil
}

func (r Renewal) keysBeforeTokens() []app.GeneratedSecret {
	keys := slices.DeleteFunc(slices.Clone(r.Generated), app.GeneratedSecret.IsToken)
	return append(keys, slices.DeleteFunc(slices.Clone(r.Generated), func(s app.GeneratedSecret) bool { return !s.IsToken() })...)
}

func (r Renewal) hasValue(name string) bool {
	_, exists := r.Values[name]
	return exists
}

// isCredential reports whether s, which some variables contain and some have as their whole value, gives access to something.
func isCredential(s app.GeneratedSecret, names, whole []string) bool {
	kind, _, _ := strings.Cut(s.Generator, ":")
	isMadeForSecrets := kind != "hash" && kind != "uuid"
	isIdentifier := len(whole) > 0 && !slices.ContainsFunc(whole, func(name string) bool {
		return !identifierName.MatchString(name) || secretName.MatchString(name)
	})
	return len(s.Value) >= minSecretBytes && !isIdentifier && (isMadeForSecrets || slices.ContainsFunc(names, secretName.MatchString))
}

// isNeededByData goes by the names under which the project and its apps have s.
func (r Renewal) isNeededByData(s app.GeneratedSecret, names []string) bool {
	for _, a := range r.Apps {
		names = slices.Concat(names, s.NamesIn(a.Env))
	}
	return slices.ContainsFunc(names, dataKeyName.MatchString)
}

func (r Renewal) undecided(names []string) error {
	// The option replaces the list, so the command repeats the names that are in it.
	all := slices.Concat(r.Parent.Forks.Share, names)
	share := app.NewRemedy("lets forks keep them", "fork", "settings", r.Parent.Name, "--share", all[0])
	for _, name := range all[1:] {
		share.Command = append(share.Command, "--share", name)
	}

	err := app.Conflict("the data of %s probably can't be used without %s, but forks get no generated secrets of their parent's: "+
		"let them keep these, choose other values with 'ltc fork settings %[1]s --env %[3]s=VALUE', or fork without data",
		r.Parent.Name, strings.Join(names, ", "), names[0])
	return app.WithRemedies(err, share)
}

// RenewalNotes names the variables that have new values in a fork, if it has data that may need the former ones.
func RenewalNotes(f *app.Fork, renewed []string) []string {
	if len(renewed) == 0 || !f.Source.HasData() {
		return nil
	}
	return []string{fmt.Sprintf("the fork has its own values for %s; if its data needs one of the parent's, run "+
		"'ltc fork settings %s --share VARIABLE', and fork again", strings.Join(renewed, ", "), f.Parent)}
}

// CheckShared returns an ErrInvalid unless a project has variables with these names.
func CheckShared(project string, variables map[string]string, names []string) error {
	for _, name := range names {
		if _, exists := variables[name]; !exists {
			name, _, _ = strings.Cut(name, "=")
			return app.Invalid("%s has no variable %.100q to share: name one of those in 'ltc env list --project %[1]s'", project, name)
		}
	}
	return nil
}
