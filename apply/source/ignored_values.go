package source

import (
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/printable"
)

// Copies and builds simply do without what Git ignores. A service can't do without an env file, a secret, an override file or its
// Dockerfile, and those are where developers keep their own keys. So they need consent before they go to a fork that other editors can
// enter.

var isIgnored = doubt{
	about: func(f manifest.LocalFile) string {
		return printable.Line(fmt.Sprintf("Git ignores %s, which is %s, where the project's other editors can get at it",
			localpath.FromHere(f.Path), f.Use))
	},
	problem: "nothing was uploaded, because the project needs files that Git ignores",
	ifFine:  "move them away, or your own keys out of them; or if other editors may read them",
}

// noteValues records the files that apps in dir can't do without. read has those that were read to describe the apps.
func (f *Files) noteValues(dir string, specs []manifest.Spec, read []manifest.LocalFile) {
	read = slices.Clone(read)
	for _, s := range specs {
		if s.Build != nil {
			read = append(read, s.Build.Dockerfiles(s.App.Name)...)
		}
	}
	f.withValues = append(f.withValues, outsideFiles{dir, read})
}

// confirmIgnored is ConfirmUploads for the files that the GitChoice of e leaves out, but whose values would reach the cluster.
func (f *Files) confirmIgnored(e *apply.Env, preview bool) error {
	choice := GitChoiceOf(e, f.Reader())
	for _, read := range f.withValues {
		ignored := outsideFiles{dir: resolve(read.dir)}
		isAsked := map[string]bool{} // services share files, and each question reads Git's index
		for _, file := range read.files {
			if file.Path == ".env" && !f.takesFromDotEnv() {
				continue
			}

			file.Path = resolve(localpath.Abs(file.Path, read.dir))
			if isAsked[file.Path] {
				continue
			}
			isAsked[file.Path] = true

			p, err := choice.At(file.Path)
			if err != nil {
				return err
			}
			if p.IsIgnored() && localpath.IsFile(file.Path) {
				ignored.files = append(ignored.files, file)
			}
		}

		if err := f.Source.Consent.confirm(e, ignored, isIgnored, preview); err != nil {
			return err
		}
	}
	return nil
}

// takesFromDotEnv reports whether the files refer to a variable of .env. Often only the app itself reads that file.
func (f *Files) takesFromDotEnv() bool {
	isOfDotEnv := func(v app.Variable) bool { return v.File == ".env" && v.Name != "" }
	return slices.ContainsFunc(f.variables, func(v loadedVariables) bool { return slices.ContainsFunc(v.use.Taken, isOfDotEnv) })
}
