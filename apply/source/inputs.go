package source

import "lattice/apply/localpath"

// An Input is a part of a source.
type Input struct {
	Settings any      // what the files say; can be encoded as JSON, and may have secrets
	Paths    []string // the files and directories that it needs besides, which need not exist
}

// Inputs returns what each app is made from, by name. The empty name has the files of the whole source.
func (f *Files) Inputs() map[string]Input {
	all := map[string]Input{"": {Paths: f.localPaths}}
	for _, s := range f.Specs {
		in := Input{Settings: s}
		for _, file := range s.LocalFiles() {
			in.Paths = append(in.Paths, localpath.Abs(file.Path, f.Compose.Dir))
		}
		for _, bind := range s.Binds {
			in.Paths = append(in.Paths, bind.Source)
		}
		all[s.App.Name] = in
	}
	return all
}
