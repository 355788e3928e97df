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
		text, v.suffix = text[:i], text[i:]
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
// preferred.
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

// compare orders two versions by the numbers that both have.
func (v tagVersion) compare(o tagVersion) int {
	n := min(len(v.numbers), len(o.numbers))
	return slices.Compare(v.numbers[:n], o.numbers[:n])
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
