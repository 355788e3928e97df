package server

import (
	"io"

	"lattice/api"
)

// maxJSONElements limits the elements of all lists in a user's request. Two bytes of JSON can stand for a struct of several kilobytes, so
// the size of a body doesn't bound the memory that decoding it takes.
const maxJSONElements = 20_000

var errTooManyElements = api.Errorf(api.ErrTooLarge, "the request body is too large: its lists can have %d elements", maxJSONElements)

// An elementLimiter reads JSON, and fails once its lists have more than maxJSONElements elements. It doesn't validate the JSON.
type elementLimiter struct {
	io.Reader
	elements  int
	isInList  []bool // for each open bracket or brace
	isInText  bool
	isEscaped bool // the last byte was a backslash in a text
}

func (l *elementLimiter) Read(p []byte) (int, error) {
	n, err := l.Reader.Read(p)
	for _, b := range p[:n] {
		l.scan(b)
	}
	if l.elements > maxJSONElements {
		return 0, errTooManyElements
	}
	return n, err
}

func (l *elementLimiter) scan(b byte) {
	depth := len(l.isInList)
	switch {
	case l.isEscaped:
		l.isEscaped = false
	case b == '"':
		l.isInText = !l.isInText
	case l.isInText:
		l.isEscaped = b == '\\'
	case b == '[':
		l.isInList = append(l.isInList, true)
		l.elements++
	case b == '{':
		l.isInList = append(l.isInList, false)
	case depth == 0:
	case b == ']', b == '}':
		l.isInList = l.isInList[:depth-1]
	case b == ',' && l.isInList[depth-1]:
		l.elements++
	}
}
