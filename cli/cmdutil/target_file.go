package cmdutil

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/salvage"
)

// DefaultTarget is the name of the target that 'target URL' and 'up' set at first.
const DefaultTarget = "default"

// A Target is a brain's address together with the secret credentials for connecting.
type Target struct {
	URL    string `json:"url"`
	Token  string `json:"token,omitempty"`
	CA     string `json:"ca,omitempty"`     // PEM certificates; empty: the system's
	Domain string `json:"domain,omitempty"` // apps are at NAME.Domain

	Project string `json:"project,omitempty"` // the project for unqualified names; see Streams.CurrentProject

	Deployed map[string]string `json:"deployed,omitempty"` // NAME.PROJECT as which 'ltc deploy' last deployed a directory, by its path

	Approved map[string]map[string]string `json:"approved,omitempty"` // the last fork.LocalEnv.Foreign that 'ltc dev' has used, by app

	Uploads map[string][]string `json:"uploads,omitempty"` // the paths outside a project that the user lets it upload, by its directory

	StartCommand string `json:"start_command,omitempty"` // the shell command that starts the brain, if that is on this machine

	SudoDigest string `json:"sudo_digest,omitempty"` // identifies the token that package sudouser saved; empty: the user made the target
}

// SetProject sets the project of t. The default project is stored as "".
func (t *Target) SetProject(project string) {
	t.Project = project
	if project == app.DefaultProject {
		t.Project = ""
	}
}

// targetFormat is the format of the target file that this version writes.
const targetFormat = 1

// targetConfig is the content of the target file.
type targetConfig struct {
	app.FormatMarker
	Current string            `json:"current"`
	Targets map[string]Target `json:"targets"`
}

// TargetPath returns the path of the target file.
func TargetPath() (string, error) {
	home := os.Getenv("LATTICE_CLI_HOME")
	if home == "" {
		var err error
		if home, err = os.UserHomeDir(); err != nil {
			return "", &Failure{Code: ExitFile, Err: err, Hint: "set LATTICE_CLI_HOME to the directory for .lattice/config.json"}
		}
	}
	return filepath.Join(home, ".lattice", "config.json"), nil
}

// LoadTargets reads the target file. A missing file has no targets.
func LoadTargets() (targetConfig, error) {
	ts := targetConfig{Current: DefaultTarget, Targets: map[string]Target{}}
	path, err := TargetPath()
	if err != nil {
		return ts, err
	}

	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ts, nil
	}
	if err != nil {
		return ts, Fail(ExitFile, fmt.Errorf("read the target file: %w", err))
	}

	if err := app.CheckFormat(path, app.FormatOf(data), targetFormat); err != nil {
		return ts, &Failure{Code: ExitFile, Err: err, Hint: "to use this version beside that one, set LATTICE_CLI_HOME to another directory"}
	}

	var file struct {
		Current string
		Targets salvage.Map[Target]
	}
	err = json.Unmarshal(data, &file)
	if len(file.Targets.Damaged) > 0 { // they would be lost with the next change
		err = errors.Join(err, salvage.Keep(path))
	}
	if slices.Contains(file.Targets.Damaged, file.Current) {
		err = errors.Join(err, fmt.Errorf("the current target, %s, is damaged", file.Current))
	}
	if err != nil {
		return ts, &Failure{
			Code: ExitFile,
			Err:  fmt.Errorf("read the target file %s: %w", path, err),
			Hint: "fix the file, or delete it and set the target again",
		}
	}

	ts.Current = file.Current
	if file.Targets.All != nil {
		ts.Targets = file.Targets.All
	}
	return ts, nil
}

// SaveTarget saves t as name and makes it the current target.
func SaveTarget(name string, t Target) error {
	ts, err := LoadTargets()
	if err != nil {
		return err
	}
	if old := ts.Targets[name]; old.URL == t.URL {
		t.Project = old.Project
		t.Deployed = old.Deployed
		t.Approved = old.Approved
		t.Uploads = old.Uploads
		t.StartCommand = cmp.Or(t.StartCommand, old.StartCommand)
	}
	ts.Current = name
	ts.Targets[name] = t
	return SaveTargets(ts)
}

// ChangeSavedTarget applies change to the saved targets that have the URL and the token of the current one.
func ChangeSavedTarget(change func(*Target)) error {
	ts, names, err := loadCurrentTargets()
	if err != nil || len(names) == 0 {
		return err
	}

	for _, name := range names {
		t := ts.Targets[name]
		change(&t)
		ts.Targets[name] = t
	}
	return SaveTargets(ts)
}

// HasSavedTarget reports whether the current target is in the target file, and not just in the environment.
func HasSavedTarget() bool {
	_, names, _ := loadCurrentTargets() // after an error, there are none
	return len(names) > 0
}

// loadCurrentTargets reads the target file, and names the targets in it that have the URL and the token of the current one.
func loadCurrentTargets() (ts targetConfig, names []string, err error) {
	current, err := CurrentTarget()
	if err != nil {
		return ts, nil, err
	}

	ts, err = LoadTargets()
	for name, t := range ts.Targets {
		if t.URL == current.URL && t.Token == current.Token {
			names = append(names, name)
		}
	}
	return ts, names, err
}

// SaveTargets replaces the target file.
func SaveTargets(ts targetConfig) error {
	path, err := TargetPath()
	if err != nil {
		return err
	}

	ts.Format = targetFormat
	data, err := json.MarshalIndent(ts, "", "  ")
	if err != nil {
		return err
	}
	if err := writeSecret(path, append(data, '\n')); err != nil {
		return Fail(ExitFile, fmt.Errorf("save the target: %w", err))
	}
	return nil
}

// ForgetTargets removes the targets that match from the target file, and the file if no other target is left. A symbolic link stays.
func ForgetTargets(matches func(Target) bool) error {
	ts, err := LoadTargets()
	if err != nil {
		return err
	}

	path, err := TargetPath()
	if err != nil {
		return err
	}

	maps.DeleteFunc(ts.Targets, func(_ string, t Target) bool { return matches(t) })
	_, err = os.Readlink(path)
	isLink := err == nil
	if len(ts.Targets) > 0 || isLink {
		return SaveTargets(ts)
	}

	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	_ = os.Remove(filepath.Dir(path)) // fails if there are other files
	return nil
}

// writeSecret atomically replaces a file that only its owner may read. If path is a symbolic link, as dotfile managers create them, the
// link stays and its destination is replaced.
func writeSecret(path string, data []byte) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return err
	}

	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	return atomicfile.WriteFile(path, data)
}

// CurrentTarget returns the target to connect to. LATTICE_TARGET (a name or URL),
// LATTICE_TOKEN and LATTICE_CA (a file) take precedence over the target file. Token and
// CA of a saved target are never used for another URL.
func CurrentTarget() (Target, error) {
	ts, err := LoadTargets()
	if err != nil {
		return Target{}, err
	}

	t := ts.Targets[ts.Current]
	if s := os.Getenv("LATTICE_TARGET"); s != "" && ts.Targets[s].URL != "" {
		t = ts.Targets[s]
	} else if s != "" {
		url, err := ParseTargetURL(s)
		if err != nil {
			return Target{}, fmt.Errorf("LATTICE_TARGET: %w", err)
		}
		if url != t.URL {
			t = Target{URL: url}
		}
	}

	if s := os.Getenv("LATTICE_TOKEN"); s != "" {
		t.Token = strings.TrimSpace(s)
	}
	if path := os.Getenv("LATTICE_CA"); path != "" {
		if t.CA, err = ReadCA(path); err != nil {
			return Target{}, fmt.Errorf("LATTICE_CA: %w", err)
		}
	}
	if t.URL == "" {
		return Target{}, ErrNoTarget
	}
	return t, nil
}

// ErrNoTarget is returned if no target has been set.
var ErrNoTarget = errors.New("you aren't logged in to any cluster")

// ParseTargetURL validates and completes the address of a brain.
func ParseTargetURL(s string) (string, error) {
	if !strings.Contains(s, "://") {
		s = "https://" + s
	}
	u, err := url.Parse(strings.TrimRight(s, "/"))
	switch {
	case err != nil || u.Hostname() == "":
		return "", Fail(ExitSyntax, fmt.Errorf("%q isn't an address: it must look like lattice.example.com or 10.0.0.5:7443", s))
	case u.Scheme != "https":
		return "", Fail(ExitSyntax,
			fmt.Errorf("the URL of a brain must start with https://, not %s://: otherwise the token would be sent unencrypted", u.Scheme))
	case u.User != nil || u.RawQuery != "" || u.Fragment != "" || u.Path != "":
		return "", Fail(ExitSyntax, fmt.Errorf("the URL of a brain must be just https://HOST:PORT, without a path or a user"))
	}
	return u.String(), nil
}

// ReadCA reads a PEM file with certificates.
func ReadCA(path string) (string, error) {
	pem, err := ReadSmallFile(path)
	if err != nil {
		return "", Fail(ExitFile, fmt.Errorf("read the CA: %w", err))
	}
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(pem)) {
		return "", Fail(ExitBadTarget, fmt.Errorf("%s contains no PEM certificate", path))
	}
	return pem, nil
}

// Find returns the target called name.
func (ts targetConfig) Find(st *Streams, name string) (Target, error) {
	t, ok := ts.Targets[name]
	if ok {
		return t, nil
	}
	hint := "'" + st.Program + " target list' lists the targets"
	if near := closestMatch(name, slices.Collect(maps.Keys(ts.Targets))); near != "" {
		hint = "did you mean " + near + "?"
	}
	return t, &Failure{Code: ExitBadTarget, Err: fmt.Errorf("target %q not found", name), Hint: hint}
}
