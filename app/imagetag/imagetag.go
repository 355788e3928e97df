package imagetag

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// A tagVersion is a tag such as v1.27.3-alpine, or a pattern such as 1.x.
type tagVersion struct {
	prefix  string // v or empty
	numbers []int  // anyNumber for x
	suffix  string // from the first hyphen on; it names a variant, and isn't ordered
	build   int    // the number of a suffix such as -ls230, which is then cut down to -ls; 0 if there is none
}

const (
	anyNumber = -1
	firstDate = 1000 // a tag whose first number is at least this is a date or a build number
)

func parseTagVersion(text string) (v tagVersion, ok bool) {
	if rest, has := strings.CutPrefix(text, "v"); has {
		v.prefix = "v"
		text = rest
	}
	if i := strings.IndexByte(text, '-'); i >= 0 {
		v.suffix, v.build = cutBuild(text[i:])
		text = text[:i]
	}

	for part := range strings.SplitSeq(text, ".") {
		switch n, err := strconv.ParseUint(part, 10, strconv.IntSize-1); {
		case part == "x" || part == "X" || part == "*":
			v.numbers = append(v.numbers, anyNumber)
		case err != nil || slices.Contains(v.numbers, anyNumber):
			return v, false
		default:
			v.numbers = append(v.numbers, int(n))
		}
	}

	return v, true
}

// cutBuild splits a suffix into the part that stays the same from release to release, and a build number. Other build
// numbers and commit hashes before that number are dropped, as in -r1-ls411 and -a0bfb8370-ls250.
func cutBuild(suffix string) (stable string, build int) {
	parts := strings.Split(suffix, "-")
	last := len(parts) - 1
	marker, build := parseBuild(parts[last])
	if marker == "" {
		return suffix, 0
	}

	parts = slices.DeleteFunc(parts[:last], func(part string) bool {
		other, _ := parseBuild(part)
		isHash := len(part) >= 7 && strings.Trim(part, "0123456789abcdef") == ""
		return other != "" || isHash
	})
	return strings.Join(append(parts, marker), "-"), build
}

// parseBuild splits text such as ls230, or returns "". Only well-known markers count, because other numbers name a
// variant (pg16, jdk21) or a prerelease (rc1).
func parseBuild(text string) (marker string, build int) {
	for _, marker := range []string{"ls", "r", "rev", "build"} {
		digits, has := strings.CutPrefix(text, marker)
		if n, err := strconv.ParseUint(digits, 10, strconv.IntSize-1); has && err == nil {
			return marker, int(n)
		}
	}
	return "", 0
}

func (v tagVersion) isPattern() bool { return slices.Contains(v.numbers, anyNumber) }

// IsPattern reports whether text is a pattern for Newest: numbers, then at least one x, and optionally a suffix.
func IsPattern(text string) bool {
	v, ok := parseTagVersion(text)
	odd := func(r rune) bool {
		isAlnum := r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
		return !isAlnum && !strings.ContainsRune("-_.", r)
	}
	return ok && v.isPattern() && len(text) <= 128 && !strings.ContainsFunc(v.suffix, odd)
}

// Newest returns the tag with the highest version that matches a pattern, for an app that has the tag current. The
// result is "" if no tag matches, or if all matching tags are older than current.
//
// Only tags with the pattern's suffix count, or else with the suffix of current: 1.x doesn't go from 1.2-alpine to 1.3,
// or to 1.3-rc1. Among tags for the same release, such as 1.3 and 1.3.0, the tag that is written like current is
// preferred. A build number, as in 4.0.1-ls230, may change, and orders the tags of one release.
func Newest(pattern, current string, tags []string) (newest string) {
	p, _ := parseTagVersion(pattern)
	now, isVersion := parseTagVersion(current)
	if !isVersion || now.isPattern() {
		now = tagVersion{}
	}
	p.suffix = cmp.Or(p.suffix, now.suffix)
	var best tagVersion
	for _, tag := range tags {
		v, ok := parseTagVersion(tag)
		if ok && p.matches(v, now) && v.compare(now) >= 0 && (newest == "" || cmp.Or(v.compare(best), v.likeness(now)-best.likeness(now)) > 0) {
			best = v
			newest = tag
		}
	}
	return newest
}

// LeftOut returns the highest tag above newest, a result of Newest, that only fails to match the pattern because its suffix
// has other numbers, such as 1.3-alpine3.21 after 1.2-alpine3.20. The result is "" if there is no such tag.
func LeftOut(pattern, newest string, tags []string) (leftOut string) {
	p, _ := parseTagVersion(pattern)
	now, _ := parseTagVersion(newest)
	letters := func(suffix string) string { return strings.Join(strings.FieldsFunc(suffix, unicode.IsDigit), "") }

	best := now
	for _, tag := range tags {
		v, ok := parseTagVersion(tag)
		p.suffix = v.suffix
		isSimilar := v.suffix != now.suffix && letters(v.suffix) == letters(now.suffix)
		if ok && isSimilar && p.matches(v, now) && v.compare(best) > 0 {
			best = v
			leftOut = tag
		}
	}
	return leftOut
}

// Without returns tags without an unsuitable result of Newest. If that tag has another major version than current, the
// whole major version is removed: an abandoned numbering can have hundreds of tags.
func Without(tags []string, unsuitable, current string) []string {
	major := func(tag string) int {
		if v, ok := parseTagVersion(tag); ok {
			return v.numbers[0]
		}
		return anyNumber
	}

	isOtherMajor := major(current) != anyNumber && major(current) != major(unsuitable)
	return slices.DeleteFunc(slices.Clone(tags), func(tag string) bool {
		return tag == unsuitable || (isOtherMajor && major(tag) == major(unsuitable))
	})
}

// matches reports whether v is one of the versions that the pattern p stands for.
func (p tagVersion) matches(v, now tagVersion) bool {
	if v.isPattern() || v.suffix != p.suffix || len(v.numbers) < len(p.numbers) {
		return false
	}
	for i, n := range p.numbers {
		if n != anyNumber && n != v.numbers[i] {
			return false
		}
	}

	usesDates := len(now.numbers) > 0 && now.numbers[0] >= firstDate
	return p.numbers[0] != anyNumber || v.numbers[0] < firstDate || usesDates // 20240101 would beat every release
}

// compare orders two versions by the numbers that both have, and then by their builds.
func (v tagVersion) compare(o tagVersion) int {
	n := min(len(v.numbers), len(o.numbers))
	order := slices.Compare(v.numbers[:n], o.numbers[:n])
	if order == 0 && v.suffix == o.suffix {
		return cmp.Compare(v.build, o.build)
	}
	return order
}

// likeness ranks tags of the same release: first by having as many numbers as now, then by precision, then by prefix.
func (v tagVersion) likeness(now tagVersion) int {
	rank := 2 * len(v.numbers)
	if len(v.numbers) == len(now.numbers) {
		rank += 1000
	}
	if v.prefix == now.prefix {
		rank++
	}
	return rank
}

// Split splits an image reference without a digest into a repository and a tag. The default tag is latest.
func Split(image string) (repository, tag string) {
	if i := strings.LastIndexByte(image, ':'); i > strings.LastIndexByte(image, '/') {
		return image[:i], image[i+1:]
	}
	return image, "latest"
}
