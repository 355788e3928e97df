package router

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"lattice/app"
)

// HeaderRules modify the headers of requests or responses.
type HeaderRules struct {
	remove  [][]byte    // names
	add     [][2]string // names and values
	addText []byte      // the added headers in wire format
}

// newHeaderRules returns nil if h is nil. Setting a header means removing and
// adding it.
func newHeaderRules(h *app.HeaderRules) *HeaderRules {
	if h == nil {
		return nil
	}

	rules := &HeaderRules{}
	for _, name := range h.Remove {
		rules.remove = append(rules.remove, []byte(name))
	}

	for name, value := range h.Set {
		rules.remove = append(rules.remove, []byte(name))
		rules.add = append(rules.add, [2]string{name, value})
	}

	for name, value := range h.Add {
		rules.add = append(rules.add, [2]string{name, value})
	}

	slices.SortFunc(rules.add, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	for _, f := range rules.add {
		rules.addText = append(append(append(append(rules.addText, f[0]...), ": "...), f[1]...), "\r\n"...)
	}
	return rules
}

// Removes reports whether the header with this name must be removed.
func (h *HeaderRules) Removes(name []byte) bool {
	if h == nil {
		return false
	}
	for _, g := range h.remove {
		if len(g) == len(name) && bytes.EqualFold(g, name) {
			return true
		}
	}
	return false
}

// AppendTo appends the headers to add in wire format.
func (h *HeaderRules) AppendTo(out []byte) []byte {
	if h == nil {
		return out
	}
	return append(out, h.addText...)
}

// Apply modifies headers.
func (h *HeaderRules) Apply(to http.Header) {
	if h == nil {
		return
	}
	for _, name := range h.remove {
		to.Del(string(name))
	}
	for _, f := range h.add {
		to.Add(f[0], f[1])
	}
}
