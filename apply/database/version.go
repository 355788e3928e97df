package database

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"lattice/app/imagetag"
)

// An Image is what identifies the engine and the version in a container image.
type Image struct {
	Name string   // with the tag
	Env  []string // the image's own variables, as NAME=value; nil if they are unknown
}

func (i Image) split() (repository, tag string) {
	name, _, _ := strings.Cut(i.Name, "@")
	return imagetag.Split(name)
}

// ForImage returns the template for the engine in an image, or nil if there is none.
func ForImage(i Image) *Template {
	repository, _ := i.split()
	for _, t := range Templates() {
		if slices.Contains(t.Repositories, path.Base(repository)) || firstGroup(t.MajorInEnv, i.Env...) != "" {
			return t
		}
	}
	return nil
}

// Major returns the engine's major version in an image, or "" if the image doesn't say. Data files only work within one major version.
func (t *Template) Major(i Image) string {
	repository, tag := i.split()
	if !slices.Contains(t.Repositories, path.Base(repository)) { // the tags of other images count something else
		tag = ""
	}
	return cmp.Or(firstGroup(t.MajorInEnv, i.Env...), firstGroup(t.MajorInTag, tag))
}

// MayBeMajor reports whether a result of Major can be the version that was recorded. A record of Redis may lack the minor version.
func MayBeMajor(major, recorded string) bool {
	return major == recorded || strings.HasPrefix(major, recorded+".")
}

// A VariantRule recognizes the system that an image is built on, by regular expressions.
type VariantRule struct {
	Name  string `json:"name"`
	InEnv string `json:"in_env"` // for an image's NAME=value; may be empty
	InTag string `json:"in_tag"`
}

// Variant returns app.DatabaseVersion.Variant for an image. Its variables count before its tag.
func (t *Template) Variant(i Image) string {
	for _, rule := range t.Variants {
		if rule.InEnv != "" && slices.ContainsFunc(i.Env, regexp.MustCompile(rule.InEnv).MatchString) {
			return rule.Name
		}
	}

	_, tag := i.split()
	for _, rule := range t.Variants {
		if regexp.MustCompile(rule.InTag).MatchString(tag) {
			return rule.Name
		}
	}
	return ""
}

// SortsDifferently reports whether two results of Variant are known to differ.
func SortsDifferently(a, b string) bool { return a != b && a != "" && b != "" }

func firstGroup(pattern string, texts ...string) string {
	if len(texts) == 0 {
		return ""
	}

	re := regexp.MustCompile(pattern)
	for _, text := range texts {
		if m := re.FindStringSubmatch(text); m != nil {
			return m[1]
		}
	}
	return ""
}

// MajorChange says why an unattended update must not go from one image to another, or returns "". pattern is the user's
// pattern for tags, if any. One that names the new major version, such as 18.x, asks for the change.
func MajorChange(from, to Image, pattern string) string {
	t := ForImage(from)
	if t == nil {
		return ""
	}

	switch now, next := t.Major(from), t.Major(to); {
	case next == now && SortsDifferently(t.Variant(from), t.Variant(to)):
		return fmt.Sprintf("it is built on %s instead of %s, so %s may sort text differently", t.Variant(to), t.Variant(from), t.Name)
	case next != "" && (next == now || next == firstGroup(t.MajorInTag, pattern)):
		return ""
	case now == "" || next == "":
		return fmt.Sprintf("it may be another major version of %s", t.Name)
	default:
		return fmt.Sprintf("it would take %s from major version %s to %s", t.Name, now, next)
	}
}

// These are the forms of tags in which a major version can't stand alone. The groups are what comes before and after it.
var (
	tagWithPG      = regexp.MustCompile(`^(.*\bpg)\d+(?:\.\d+)?(.*)$`) // pg17 of pgvector, latest-pg17 of TimescaleDB
	tagWithRelease = regexp.MustCompile(`^()\d+(-\d+\.\d+.*)$`)        // 17-3.5 of PostGIS
)

var (
	onlyMajor = regexp.MustCompile(`^(?:pg)?(\d+)$`)

	// An extension's release may not exist for another major version, so pgvector's 0.8.0-pg17 leads to pg18.
	pgvectorRelease = regexp.MustCompile(`(/pgvector:)[\d.]+-`)
)

// ChooseImage returns the image that a user means. wanted is an image, a tag of current, a major version, or "" for current.
// A tag begins with a digit, or has a part such as pg18.
func ChooseImage(current, wanted string) string {
	beginsWithDigit := wanted != "" && wanted[0] >= '0' && wanted[0] <= '9'
	isTag := (beginsWithDigit || tagWithPG.MatchString(wanted)) && !strings.ContainsAny(wanted, "/:@")
	if !isTag {
		return cmp.Or(wanted, current)
	}

	repository, tag := Image{Name: current}.split()
	major := onlyMajor.FindStringSubmatch(wanted)
	if major == nil {
		return repository + ":" + wanted
	}

	for _, form := range []*regexp.Regexp{tagWithPG, tagWithRelease} {
		if around := form.FindStringSubmatch(tag); around != nil {
			return pgvectorRelease.ReplaceAllString(repository+":"+around[1]+major[1]+around[2], "$1")
		}
	}
	return repository + ":" + major[1]
}
