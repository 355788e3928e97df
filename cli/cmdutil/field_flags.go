package cmdutil

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/appform"
	"lattice/apply/compose"
)

// registerField adds the flag of a field, whose current value is the default.
func (f *AppFlags) registerField(fl *pflag.FlagSet, field appdiff.Field) {
	name := field.Flag
	short := field.Short
	help := field.Help
	switch p := field.Value(&f.values).Addr().Interface().(type) {
	case *string:
		fl.StringVarP(p, name, short, *p, help)
	case *app.RestartPolicy:
		fl.StringVarP((*string)(p), name, short, string(*p), help)
	case *app.SleepMode:
		fl.StringVarP((*string)(p), name, short, string(*p), help)
	case *bool:
		fl.BoolVarP(p, name, short, *p, help)
	case **bool:
		fl.VarPF(optionalBool{p}, name, short, help).NoOptDefVal = "true"
	case *app.Duration:
		fl.DurationVarP((*time.Duration)(p), name, short, time.Duration(*p), help)
	case *[]app.Hook:
		fl.VarP((*hookList)(p), name, short, help)
	case *[]int:
		fl.VarP((*portList)(p), name, short, help)
	case *int:
		switch field.Unit {
		case appdiff.MiB:
			fl.VarP((*Megabytes)(p), name, short, help)
		case appdiff.Millicores:
			fl.VarP((*millicores)(p), name, short, help)
		default:
			fl.IntVarP(p, name, short, *p, help)
		}
	default:
		f.lists[name] = new([]string)
		if field.Unit == appdiff.CommaList {
			fl.VarP((*commaList)(f.lists[name]), name, short, help)
		} else {
			fl.VarP((*stringList)(f.lists[name]), name, short, help)
		}
	}
}

// parseList sets a field of a from the values of a repeated flag. Empty values are skipped, so that update can clear it.
func parseList(field appdiff.Field, a *app.App, texts []string) (err error) {
	texts = slices.DeleteFunc(slices.Clone(texts), func(s string) bool { return s == "" })
	switch p := field.Value(a).Addr().Interface().(type) {
	case *[]string:
		*p = texts
	case *[]app.Volume:
		*p, err = appform.ParseEach(texts, parseVolume)
	case *[]app.ConfigFile:
		*p, err = appform.ParseEach(texts, app.ParseConfigFile)
	case *[]app.SecretFile:
		*p, err = appform.ParseEach(texts, func(text string) (app.SecretFile, error) { return app.ParseSecretFile(text), nil })
	case *map[string]string:
		*p, err = parsePairs(field, texts, func(text string) (string, error) { return text, nil })
	case *map[string]app.Ulimit:
		*p, err = parsePairs(field, texts, parseUlimit)
	default:
		panic(fmt.Sprintf("--%s: no parser for %T", field.Flag, p))
	}

	return err
}

// parsePairs parses NAME=VALUE, or what the field's unit allows instead.
func parsePairs[T any](field appdiff.Field, pairs []string, parse func(string) (T, error)) (all map[string]T, err error) {
	separators, form := "=", "NAME=VALUE"
	switch field.Unit {
	case appdiff.Hosts:
		separators, form = ":=", "NAME:VALUE"
	case appdiff.Labels:
		form = "KEY=VALUE or KEY"
	}

	all = map[string]T{}
	for _, pair := range pairs {
		if field.Unit == appdiff.Labels && !strings.Contains(pair, "=") {
			pair += "=" + app.AnyLabelValue
		}
		i := strings.IndexAny(pair, separators)
		if i <= 0 {
			return nil, fmt.Errorf("--%s %s: write %s", field.Flag, pair, form)
		}
		if all[pair[:i]], err = parse(pair[i+1:]); err != nil {
			return nil, fmt.Errorf("--%s %s: %w", field.Flag, pair, err)
		}
	}

	return all, nil
}

func parseUlimit(text string) (app.Ulimit, error) {
	soft, hard, two := strings.Cut(text, ":")
	if !two {
		hard = soft
	}

	s, err1 := strconv.ParseInt(soft, 10, 64)
	h, err2 := strconv.ParseInt(hard, 10, 64)
	if err1 != nil || err2 != nil {
		return app.Ulimit{}, errors.New("write NAME=SOFT or NAME=SOFT:HARD")
	}
	return app.Ulimit{Soft: s, Hard: h}, nil
}

// parseVolume is app.ParseVolume, but also accepts a local directory whose files the volume starts with.
func parseVolume(text string) (app.Volume, error) {
	v, err := app.ParseVolume(text)
	if err != nil || !strings.HasPrefix(v.Source, ".") {
		return v, err
	}
	if info, err := os.Stat(v.Source); err != nil || !info.IsDir() {
		return v, app.Invalid("there is no directory %s for the volume at %s: create it, or use NAME:/PATH for an empty volume", v.Source, v.Path)
	}

	v.Folder, err = filepath.Abs(v.Source)
	v.Source = compose.DirVolumeName(filepath.Dir(v.Folder), v.Folder)
	return v, err
}

// A commaList is the value of a repeatable flag whose values may be separated by commas. Unlike pflag's, it keeps empty values.
type commaList []string

func (l *commaList) Set(text string) error { return l.Append(text) }
func (l *commaList) String() string        { return strings.Join(*l, ",") }
func (*commaList) Type() string            { return "strings" }
func (l *commaList) GetSlice() []string    { return *l }
func (l *commaList) Append(text string) error {
	return l.Replace(append(*l, strings.Split(text, ",")...))
}

func (l *commaList) Replace(values []string) error {
	*l = values
	return nil
}

// A stringList is the value of a flag that may be repeated. pflag's own allocates 4 kB for each flag to format the empty default,
// and every command registers the flags of all.
type stringList []string

func (l *stringList) Set(text string) error    { return l.Append(text) }
func (l *stringList) String() string           { return strings.Join(*l, ",") }
func (*stringList) Type() string               { return "stringArray" }
func (l *stringList) GetSlice() []string       { return *l }
func (l *stringList) Append(text string) error { return l.Replace(append(*l, text)) }

func (l *stringList) Replace(values []string) error {
	*l = values
	return nil
}

// A hookList is the value of a flag that adds a hook each time it is given. An empty value adds none, so that update can remove all hooks.
type hookList []app.Hook

func (l *hookList) Set(text string) error {
	switch script, words := appform.ParseCheckCommand(text); {
	case len(words) > 0:
		*l = append(*l, app.Hook{Command: words})
	case script != "":
		*l = append(*l, app.ShellHook(script))
	}
	return nil
}

func (l *hookList) String() string {
	var commands []string
	for _, h := range *l {
		commands = append(commands, h.String())
	}
	return strings.Join(commands, "; ")
}

func (*hookList) Type() string { return "command" }
