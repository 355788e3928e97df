package app

import (
	"path"
	"slices"
	"strings"
)

// Limits of a Selection.
const (
	MaxSelected          = 16   // files, and likewise profiles
	maxSelectedPathBytes = 1000 // of the path, and of each file
)

// A Selection says which part of a repository is deployed. It belongs to a set of apps, and stays until a successful deploy changes it.
// The zero value is the top of the repository, with the files that are found there.
type Selection struct {
	Path string `json:"path,omitempty"` // a directory or a YAML file in the repository; empty: the top

	// Files are Compose files, of which later ones override earlier ones, or app files, or one Dockerfile. They are relative to Path, and
	// replace the files that would be found.
	Files []string `json:"files,omitempty"`

	Profiles []string `json:"profiles,omitempty"` // of the Compose files; they replace COMPOSE_PROFILES
	Target   string   `json:"target,omitempty"`   // the stage of the Dockerfile; empty: the last
}

// A SelectionChange replaces the parts of a Selection that it has. An empty text or list brings back the default.
type SelectionChange struct {
	Path     *string  `json:"path,omitempty"`    // see Selection
	Files    []string `json:"files,omitzero"`    // see Selection
	Profiles []string `json:"profiles,omitzero"` // see Selection
	Target   *string  `json:"target,omitempty"`  // see Selection
}

// The options that change a Selection. They have the same names as flags and as push options.
const (
	SelectPath    = "path"
	SelectFile    = "file"
	SelectProfile = "profile"
	SelectTarget  = "target"
)

// Set adds an option to c, and reports whether its name is known. Files and profiles add up.
func (c *SelectionChange) Set(option, value string) (isKnown bool) {
	switch option {
	case SelectPath:
		c.Path = &value
	case SelectFile:
		c.Files = append(c.Files, value)
	case SelectProfile:
		c.Profiles = append(c.Profiles, strings.Split(value, ",")...)
	case SelectTarget:
		c.Target = &value
	default:
		return false
	}
	return true
}

// Options returns the words of the form OPTION=VALUE from which Parse makes the same change.
func (c SelectionChange) Options() (words []string) {
	if c.Path != nil {
		words = append(words, SelectPath+"="+*c.Path)
	}
	words = append(words, listOptions(SelectFile, c.Files)...)
	words = append(words, listOptions(SelectProfile, c.Profiles)...)
	if c.Target != nil {
		words = append(words, SelectTarget+"="+*c.Target)
	}
	return words
}

func listOptions(option string, values []string) (words []string) {
	if values != nil && len(values) == 0 {
		return []string{option + "="}
	}
	for _, value := range values {
		words = append(words, option+"="+value)
	}
	return words
}

// Parse is Set for a word of the form OPTION=VALUE.
func (c *SelectionChange) Parse(word string) (isKnown bool) {
	option, value, hasValue := strings.Cut(word, "=")
	return hasValue && c.Set(option, value)
}

// IsZero reports whether c leaves every Selection as it is.
func (c SelectionChange) IsZero() bool { return len(c.Options()) == 0 }

// With returns s after a change, with clean paths. What the change doesn't name stays, even if it doesn't fit the rest: the deploy then
// fails, whereas dropping it could deploy a file that is meant for development.
func (s Selection) With(c SelectionChange) Selection {
	if c.Path != nil {
		s.Path = cleanRepositoryPath(*c.Path)
	}
	if c.Files != nil {
		s.Files = cleanedWithoutBlanks(c.Files, path.Clean)
	}
	if c.Profiles != nil {
		s.Profiles = sortedUnique(cleanedWithoutBlanks(c.Profiles, strings.TrimSpace))
	}
	if c.Target != nil {
		s.Target = *c.Target
	}
	return s
}

func cleanedWithoutBlanks(texts []string, clean func(string) string) (all []string) {
	for _, text := range texts {
		if strings.TrimSpace(text) != "" {
			all = append(all, clean(text))
		}
	}
	return all
}

// cleanRepositoryPath returns a path from the top of a repository in its shortest form, which is empty for the top.
func cleanRepositoryPath(name string) string {
	if name = path.Clean(strings.TrimLeft(name, "/")); name != "." {
		return name
	}
	return ""
}

// AsChange returns the change that turns any Selection into s.
func (s Selection) AsChange() SelectionChange {
	return SelectionChange{
		Path:     &s.Path,
		Files:    append([]string{}, s.Files...),
		Profiles: append([]string{}, s.Profiles...),
		Target:   &s.Target,
	}
}

// ChangeFrom returns the smallest change that turns former into s.
func (s Selection) ChangeFrom(former Selection) SelectionChange {
	c := s.AsChange()
	if s.Path == former.Path {
		c.Path = nil
	}
	if slices.Equal(s.Files, former.Files) {
		c.Files = nil
	}
	if slices.Equal(s.Profiles, former.Profiles) {
		c.Profiles = nil
	}
	if s.Target == former.Target {
		c.Target = nil
	}
	return c
}

// Equal reports whether two selections deploy the same.
func (s Selection) Equal(other Selection) bool {
	return s.Path == other.Path && slices.Equal(s.Files, other.Files) && slices.Equal(s.Profiles, other.Profiles) && s.Target == other.Target
}

// IsZero reports whether s chooses nothing.
func (s Selection) IsZero() bool { return s.Equal(Selection{}) }

// String describes s for people, as in "api/compose.yaml, api/prod.yaml with the profile jobs". It's empty for the zero value.
func (s Selection) String() string {
	var files []string
	for _, file := range s.Files {
		files = append(files, path.Join(s.Path, file))
	}

	text := s.Path
	if len(files) > 0 {
		text = strings.Join(files, ", ")
	}
	if text == "" {
		return strings.TrimPrefix(s.Details(), " with ")
	}
	return text + s.Details()
}

// Details returns what follows the names of the files in a description of s, such as " with the stage prod", or "".
func (s Selection) Details() (text string) {
	switch len(s.Profiles) {
	case 0:
	case 1:
		text = " with the profile " + s.Profiles[0]
	default:
		text = " with the profiles " + strings.Join(s.Profiles, ", ")
	}
	if s.Target != "" {
		text += " with the stage " + s.Target
	}
	return text
}

var selectedName = lazyRegexp(`^\w[\w.-]{0,127}$`)

// Validate returns an ErrInvalid unless some repository could have what s names. s must be a result of With.
func (s Selection) Validate() error {
	isBad := func(name string) bool {
		return len(name) > maxSelectedPathBytes || path.IsAbs(name) || strings.ContainsFunc(name, isControl)
	}
	leavesRepository := func(name string) bool { return strings.HasPrefix(name+"/", "../") }

	if isBad(s.Path) || leavesRepository(s.Path) {
		return Invalid("the path %.100q is not inside the repository: name one of its directories or files", s.Path)
	}
	if len(s.Files) > MaxSelected || len(s.Profiles) > MaxSelected {
		return Invalid("a deploy can have at most %d files and %[1]d profiles", MaxSelected)
	}
	for _, file := range s.Files {
		if isBad(file) || leavesRepository(path.Join(s.Path, file)) {
			return Invalid("the file %.100q is not inside the repository: give its path from the directory that is deployed", file)
		}
	}
	for _, profile := range s.Profiles {
		if profile != "*" && !selectedName().MatchString(profile) {
			return Invalid("%.100q is not the name of a profile: use letters, digits, dots, - and _", profile)
		}
	}
	if s.Target != "" && !selectedName().MatchString(s.Target) {
		return Invalid("%.100q is not the name of a stage: use letters, digits, dots, - and _", s.Target)
	}
	return nil
}

// SelectionOf returns the Selection of a set of apps in p, and whether any release has it. Until a fork has its own, it has its parent's.
func SelectionOf(newestFirst []Release, p Project, set string) (_ Selection, isKnown bool) {
	for _, d := range newestFirst {
		isOfSet := d.Project == p.Name && d.Name == set && !d.ByHand && !d.ProjectRemoved
		if isOfSet && d.State == ReleaseSucceeded {
			return d.Selection, true
		}
	}

	if p.Fork == nil {
		return Selection{}, false
	}
	if set == p.Name {
		set = p.Fork.Parent
	}
	return SelectionOf(newestFirst, Project{Name: p.Fork.Parent}, set)
}

// Selects reports whether such a deploy takes its files from a repository, so that its Selection applies. The others only pass that on.
func (t ReleaseTrigger) Selects() bool { return t == TriggerPush || t == TriggerGit }

// SelectionAfter returns what a request for r deploys, given the Selection of its set. If the project follows a repository already, an
// empty Path means the top, because such a request repeats the settings that stay.
func (r Repository) SelectionAfter(s Selection, isFollowed bool) Selection {
	if r.Path != "" || isFollowed {
		s.Path = r.Path
	}
	return s.With(r.Select)
}
