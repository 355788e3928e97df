package accesslog

import (
	"bytes"

	"lattice/app"
)

// maxNameBytes is the length of the longest parameter name that is shown.
const maxNameBytes = 64

// HideQueries returns a log line with a mask instead of each value in a query string, because links that reset a password or
// sign somebody in carry their secrets there. In a router's line, every question mark begins a query, and in any other line, one
// that follows a path. The result is text itself if that has none.
func HideQueries(text []byte, isAccess bool) []byte {
	var hidden []byte
	rest := text
	for {
		mark := bytes.IndexByte(rest, '?')
		if mark < 0 {
			break
		}

		before := rest[:mark+1]
		hidden, rest = append(hidden, before...), rest[mark+1:]
		word := before[bytes.LastIndexAny(before, " \t")+1:]
		if isAccess || bytes.IndexByte(word, '/') >= 0 {
			hidden, rest = appendQuery(hidden, rest)
		}
	}

	if hidden == nil {
		return text
	}
	return append(hidden, rest...)
}

// appendQuery appends the query at the beginning of text with only the names of its parameters, and returns the text after it.
func appendQuery(b, text []byte) (_, rest []byte) {
	for {
		parameter, separator := nextParameter(text)
		if len(parameter) > 0 {
			b = append(append(b, nameOf(parameter)...), app.RedactedValue...)
		}

		b, text = append(b, separator...), text[len(parameter)+len(separator):]
		if len(separator) == 0 {
			return b, text
		}
	}
}

// nextParameter returns the first parameter of a query, and the separator after it, which is empty at the query's end. A query
// ends at a blank, or at a quote that isn't escaped.
func nextParameter(text []byte) (parameter, separator []byte) {
	const jsonAmpersand = `\u0026`
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '&':
			return text[:i], text[i : i+1]
		case bytes.HasPrefix(text[i:], []byte(jsonAmpersand)):
			return text[:i], text[i : i+len(jsonAmpersand)]
		case c <= ' ' || c == '"':
			return text[:i], nil
		case c == '\\':
			i++
		}
	}
	return text, nil
}

// nameOf returns a parameter's name with its equals sign, or nothing if the name may be the secret itself. That's so if no
// value follows, as in base64 with its padding.
func nameOf(parameter []byte) []byte {
	name, value, _ := bytes.Cut(parameter, []byte("="))
	if len(bytes.Trim(value, "=")) == 0 || len(name) > maxNameBytes {
		return nil
	}
	return parameter[:len(name)+1]
}
