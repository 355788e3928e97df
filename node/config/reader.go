package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"lattice/app"
	"lattice/apply/yaml"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
	"lattice/internal/usertext"
	"lattice/internal/usertoml"
	"lattice/store/migrations"
)

// Origins of values that the user did not set.
const (
	originDefault  = "default"
	originDetected = "detected"
)

const maxConfigFile = 1 << 20 // bytes

// A reader looks up and parses the values of settings. It collects all errors
// and records the values for Settings.
type reader struct {
	v            *viper.Viper
	flags        *pflag.FlagSet
	file         string
	role         role
	values       map[string]string // by key, as shown to the user
	detectedKeys map[string]bool   // keys of detected values
	errs         []error
}

func newReader(r role, flags *pflag.FlagSet, file string) (*reader, error) {
	for former, key := range migrations.RenamedSettings {
		if name := (option{key: former}).env(); os.Getenv(name) != "" && flags.Lookup(key) != nil {
			return nil, app.Invalid("the environment variable %s has been renamed: use %s", name, option{key: key}.env())
		}
	}

	v := viper.New()
	if file != "" {
		content, err := readFile(file)
		if err != nil {
			return nil, err
		}
		if err := v.MergeConfigMap(content); err != nil {
			return nil, fmt.Errorf("read configuration %s: %w", file, err)
		}
	}

	for _, o := range options() {
		if o.roles&r == 0 {
			continue
		}
		if err := v.BindEnv(o.key, o.env()); err != nil {
			return nil, fmt.Errorf("bind %s: %w", o.env(), err)
		}
		if err := v.BindPFlag(o.key, flags.Lookup(o.key)); err != nil {
			return nil, fmt.Errorf("bind --%s: %w", o.key, err)
		}
	}

	return &reader{v: v, flags: flags, file: file, role: r, values: map[string]string{}, detectedKeys: map[string]bool{}}, nil
}

// readFile rejects unknown keys, so that a typo doesn't go unnoticed. Keys of
// other roles are accepted: all nodes can share one file.
func readFile(file string) (map[string]any, error) {
	ext := strings.ToLower(strings.TrimPrefix(filepath.Ext(file), "."))
	if !slices.Contains([]string{"yaml", "yml", "toml", "json"}, ext) {
		return nil, app.Invalid("configuration file %s: the name must end in .yaml, .toml or .json", file)
	}

	data, err := readWithin(file, maxConfigFile)
	if errors.Is(err, safefs.ErrTooLarge) {
		return nil, app.Invalid("configuration: %v", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	text, err := usertext.JSON(file, data)
	if err != nil {
		return nil, app.Invalid("configuration file %s", err)
	}
	if err := checkLimits(file, ext, text); err != nil {
		return nil, app.Invalid("configuration file %s", err)
	}

	content, err := decodeFile(ext, []byte(text))
	if err != nil {
		return nil, app.Invalid("configuration file %s: %s", file, describeSyntaxError(err, text))
	}

	migrations.ConvertInstalledConfig(text, content)

	var known []string
	for _, o := range options() {
		known = append(known, o.key)
	}

	for key := range content {
		if now, isRenamed := migrations.RenamedSettings[key]; isRenamed {
			return nil, app.Invalid("configuration file %s: the key %s has been renamed: use %s", file, key, now)
		}
		if !slices.Contains(known, key) {
			return nil, app.Invalid("configuration file %s: unknown key %q; valid keys are %s", file, key, strings.Join(known, ", "))
		}
	}
	return content, nil
}

// decodeFile returns the settings that have a value, by their keys in lower case. It doesn't ask viper for them, whose work grows with
// the cube of a file's depth.
func decodeFile(format string, text []byte) (map[string]any, error) {
	decoder, err := viper.NewCodecRegistry().Decoder(format)
	if err != nil {
		return nil, err
	}
	all := map[string]any{}
	if err := decoder.Decode(text, all); err != nil {
		return nil, err
	}

	content := map[string]any{}
	for key, value := range all {
		table, isTable := value.(map[string]any)
		if isEmpty := value == nil || (isTable && len(table) == 0); !isEmpty {
			content[strings.ToLower(key)] = value
		}
	}
	return content, nil
}

// checkLimits returns an error, which starts with the file's name, if a parser's work would grow too fast.
func checkLimits(file, format, text string) error {
	switch format {
	case "toml":
		return usertoml.Check(file, text)
	case "yaml", "yml":
		if _, err := yaml.Screen([]byte(text)); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

// describeSyntaxError returns the parser's own message, with the line. Only YAML's messages have that already.
func describeSyntaxError(err error, text string) string {
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Sprintf("line %d: %s", usertext.LineAt(text, max(e.Offset-1, 0)), e)
	}
	if e, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := e.Position()
		return fmt.Sprintf("line %d: %s", line, e)
	}
	return strings.TrimPrefix(err.Error(), "yaml: ")
}

// text returns the value of a text option.
func (r *reader) text(key string) string {
	s := strings.TrimSpace(r.scalar(key))
	r.values[key] = s
	return s
}

// secret returns the value of a text option and masks it in the settings.
func (r *reader) secret(key string) Secret {
	s := Secret(r.text(key))
	r.values[key] = s.String()
	return s
}

// number returns the value of an option that is an integer from 0 to most.
func (r *reader) number(key string, most int) int { return r.numberFrom(key, 0, most) }

// numberFrom is number with another minimum.
func (r *reader) numberFrom(key string, least, most int) int {
	s := strings.TrimSpace(r.scalar(key))
	n, err := strconv.Atoi(s)
	if err != nil || n < least || n > most {
		r.invalid(key, "%q is not a number from %d to %d", s, least, most)
		return 0
	}
	r.values[key] = strconv.Itoa(n)
	return n
}

// boolean returns the value of an option that is true or false.
func (r *reader) boolean(key string) bool {
	s := r.text(key)
	b, err := strconv.ParseBool(s)
	if err != nil {
		r.invalid(key, "%q is not true or false", s)
	}
	return b
}

// duration returns the value of an option that is a duration from least to
// most.
func (r *reader) duration(key string, least, most time.Duration) time.Duration {
	s := r.text(key)
	d, err := time.ParseDuration(s)
	if err != nil || d < least || d > most {
		r.invalid(key, "%q is not a duration from %s to %s; use a value like 90s, 30m or 24h", s, least, most)
	}
	return d
}

// scalar returns a value that must not be a list or a table.
func (r *reader) scalar(key string) string {
	switch v := r.v.Get(key).(type) {
	case []any, []string, map[string]any:
		r.invalid(key, "must be a single value, not a list or table")
		return ""
	case nil:
		return ""
	case float64: // as all numbers in JSON are; fmt would write 1e+06
		return strconv.FormatFloat(v, 'f', -1, 64)
	default:
		return fmt.Sprint(v)
	}
}

// list returns the values of an option that can be repeated. In an environment
// variable or a string they are separated by commas.
func (r *reader) list(key string) []string {
	var all []string
	switch v := r.v.Get(key).(type) {
	case []string:
		all = slices.Clone(v)
	case []any:
		for _, e := range v {
			all = append(all, fmt.Sprint(e))
		}
	case string:
		all = strings.Split(v, ",")
	case nil:
	default:
		r.invalid(key, "must be a list, for example [a, b]")
	}

	for i := range all {
		all[i] = strings.TrimSpace(all[i])
	}

	all = slices.DeleteFunc(all, func(s string) bool { return s == "" })
	r.values[key] = strings.Join(all, ",")
	return all
}

// setDetected records a value that was detected, not configured.
func (r *reader) setDetected(key, value string) {
	r.values[key] = value
	r.detectedKeys[key] = true
}

// invalid records an error in the value of key, with the origin of that value.
func (r *reader) invalid(key, format string, args ...any) {
	r.errs = append(r.errs, app.Invalid("%s (%s): %s", key, r.origin(key), fmt.Sprintf(format, args...)))
}

// origin returns where the value of key comes from. The order is viper's.
func (r *reader) origin(key string) string {
	env := option{key: key}.env()
	switch {
	case r.detectedKeys[key]:
		return originDetected
	case r.flags.Changed(key):
		return "flag --" + key
	case os.Getenv(env) != "":
		return "environment " + env
	case r.v.InConfig(key):
		return "file " + r.file
	}

	return originDefault
}

func (r *reader) settings() []Setting {
	var all []Setting
	for _, o := range options() {
		if o.roles&r.role != 0 {
			s := Setting{Key: o.key, Value: r.values[o.key], Origin: r.origin(o.key)}
			if s.Value == "" {
				s.DefaultText = o.defaultText
			}
			all = append(all, s)
		}
	}
	return all
}

// diskShare returns mb, the value of key. Unless set by the user, the value is capped at a percentage of the disk of
// dir.
func (r *reader) diskShare(key string, mb int, dir string, percent float64) int {
	share := max(1, int(diskspace.Measure(dir).Share(percent, int64(mb)<<20)>>20))
	if r.origin(key) != originDefault || share >= mb {
		return mb
	}
	r.setDetected(key, strconv.Itoa(share))
	return share
}
