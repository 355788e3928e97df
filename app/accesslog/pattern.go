package accesslog

import "strings"

// Limits of a pattern, beyond which * stands for the rest of the path.
const (
	maxSegments     = 8
	maxPatternBytes = 120
)

// patternOf returns a printable path with :id in place of the segments that look like IDs or tokens, so that /orders/17 and /orders/18
// count as one path. An ID keeps its extension, as in /photos/:id.jpg.
func patternOf(path string) string {
	b := make([]byte, 0, maxPatternBytes+2)
	n := 0
	for segment := range strings.SplitSeq(path, "/") {
		if n > 0 {
			b = append(b, '/')
		}

		name, extension := cutExtension(segment)
		if isID(name) {
			name = ":id"
		}
		if n > maxSegments || len(b)+len(name)+len(extension) > maxPatternBytes {
			return string(append(b, '*'))
		}

		b = append(append(b, name...), extension...)
		n++
	}
	return string(b)
}

// cutExtension splits a segment before an extension such as .json or .mp4. An email address has none.
func cutExtension(segment string) (name, extension string) {
	const longest = len(".woff2")
	i := strings.LastIndexByte(segment, '.')
	if i <= 0 || i == len(segment)-1 || len(segment)-i > longest || isDigit(segment[i+1]) || isEmail(segment) {
		return segment, ""
	}
	return segment[:i], segment[i:]
}

// isID reports whether a segment is a number, an email address, or a code such as a UUID, a hash or a token. Names like v2, oauth2 or
// how-to-sleep are not.
func isID(segment string) bool {
	var digits, letters, caseChanges int
	for i := 0; i < len(segment); i++ {
		switch c := segment[i]; {
		case c == '%': // the digits of an encoded letter don't count
			letters++
			i += 2
		case isDigit(c):
			digits++
		case isUpper(c) || isLower(c):
			letters++
			if i > 0 && isUpper(c) && isLower(segment[i-1]) {
				caseChanges++
			}
		}
	}

	isNumber := digits > 0 && letters == 0
	isCode := digits >= 3 && digits+letters >= 7
	isToken := digits+letters >= 20 && (digits > 0 || caseChanges >= 5)
	return isNumber || isCode || isToken || isEmail(segment)
}

func isEmail(segment string) bool {
	return strings.IndexByte(segment, '@') > 0 || strings.Index(segment, "%40") > 0
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
func isUpper(c byte) bool { return c >= 'A' && c <= 'Z' }
func isLower(c byte) bool { return c >= 'a' && c <= 'z' }
