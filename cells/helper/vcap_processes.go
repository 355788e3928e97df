package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/vcap"
)

// A cnbProcess is a process in the metadata that the lifecycle's launcher reads.
type cnbProcess struct {
	Type      string   `toml:"type"`
	Command   words    `toml:"command"`
	Args      []string `toml:"args"`
	Direct    bool     `toml:"direct"` // if false, bash runs the command after the buildpacks' profile scripts and .profile
	Buildpack string   `toml:"buildpack-id"`
	Dir       string   `toml:"working-dir,omitempty"`
}

// words are a list, or with a platform API before 0.10 a single string.
type words []string

// UnmarshalTOML implements toml.Unmarshaler.
func (w *words) UnmarshalTOML(value any) error {
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	for _, v := range list {
		text, _ := v.(string) // the lifecycle writes nothing else
		*w = append(*w, text)
	}
	return nil
}

// text returns the command line with which a shell does what the launcher does for p.
func (p cnbProcess) text() string {
	line := strings.Join(p.Command, " ")
	switch {
	case p.Direct:
		line = human.Command(slices.Concat(p.Command, p.Args))
	case len(p.Args) > 0: // variables are expanded, but each stays one word
		line = `"` + strings.Join(append([]string{line}, p.Args...), `" "`) + `"`
	}

	if dir := cmp.Or(p.Dir, vcap.VCAPAppDir); dir != vcap.VCAPAppDir {
		if p.Direct {
			line = "exec " + line
		}
		line = human.Command([]string{"cd", dir}) + " && " + line
	}
	return line
}

// adaptProcesses returns the launcher's metadata with processes that start as in Cloud Foundry, and their command lines
// by type, as far as there is room in the build's result. web is the command in the Procfile, if any.
//
// Without profile scripts, the buildpacks' processes are unchanged, and so work in images without a shell.
func adaptProcesses(metadata []byte, web string, hasProfile bool) ([]byte, map[string]string, error) {
	var all map[string]any
	var known struct{ Processes []cnbProcess }
	if err := toml.Unmarshal(metadata, &all); err != nil {
		return nil, nil, err
	}
	if err := toml.Unmarshal(metadata, &known); err != nil {
		return nil, nil, err
	}

	isWeb := func(p cnbProcess) bool { return p.Type == "web" }
	list := known.Processes
	if i := slices.IndexFunc(list, isWeb); web != "" && (i < 0 || !strings.HasSuffix(list[i].Buildpack, "/procfile")) {
		list = append(slices.DeleteFunc(list, isWeb), cnbProcess{Type: "web", Command: words{web}})
	}

	commands, room := map[string]string{}, app.MaxResultBytes/8 // it may grow sixfold when encoded as JSON
	for i, p := range list {
		text := p.text()
		if size := len(p.Type) + len(text); size <= room {
			commands[p.Type] = text
			room = room - size
		} else if room >= len(p.Type)*2+len(processDir) {
			commands[p.Type] = processDir + p.Type
			room = room - len(p.Type)*2 - len(processDir)
		}

		if hasProfile || p.Buildpack == "" { // the launcher would skip .profile.d, and for a direct process .profile, too
			list[i] = cnbProcess{Type: p.Type, Command: append(vcap.ProfileShell(), text), Direct: true, Buildpack: p.Buildpack}
		}
	}

	all["processes"] = list
	out, err := toml.Marshal(all)
	return out, commands, err
}
