// Package printable removes terminal control characters from untrusted text.
package printable

import (
	"strings"
	"unicode"
)

// Text returns valid UTF-8 without control characters, except for newlines and tabs.
func Text(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
}

// Line returns valid UTF-8 without line breaks, with a single space for each run of white space or invisible
// characters.
func Line(text string) string {
	isGap := func(r rune) bool { return r == ' ' || !unicode.IsGraphic(r) }
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), isGap), " ")
}
