package app

import (
	"fmt"
	"strconv"
	"strings"
)

// Limits of ParseStatusCodes.
const (
	maxStatusCodesBytes = 256
	minStatusCode       = 100
	maxStatusCode       = 599
)

// StatusCodes is a set of HTTP status codes.
type StatusCodes []StatusCodeRange

// A StatusCodeRange contains all codes from From through To.
type StatusCodeRange struct{ From, To int }

// ParseStatusCodes parses codes and ranges such as "200-299,401". An empty
// text means 200-399. Errors are ErrInvalid.
func ParseStatusCodes(text string) (StatusCodes, error) {
	if text == "" {
		return StatusCodes{{200, 399}}, nil
	}
	if len(text) > maxStatusCodesBytes {
		return nil, Invalid("status code list %s is too long: %d bytes (maximum %d)", quote(text), len(text), maxStatusCodesBytes)
	}

	var all StatusCodes
	for part := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}

		from, ok1 := parseStatusCode(first)
		to, ok2 := parseStatusCode(last)
		if !ok1 || !ok2 || from > to {
			return nil, Invalid("invalid status codes %s: use codes from %d to %d and ranges, such as 200-299,401",
				quote(text), minStatusCode, maxStatusCode)
		}
		all = append(all, StatusCodeRange{from, to})
	}

	return all, nil
}

// parseStatusCode parses exactly three digits.
func parseStatusCode(text string) (int, bool) {
	text = strings.Trim(text, " ")
	n, err := strconv.ParseUint(text, 10, 16)
	return int(n), err == nil && len(text) == 3 && n >= minStatusCode && n <= maxStatusCode
}

// Contains reports whether code is in the set.
func (s StatusCodes) Contains(code int) bool {
	for _, r := range s {
		if r.From <= code && code <= r.To {
			return true
		}
	}
	return false
}

// String returns s in the syntax of ParseStatusCodes.
func (s StatusCodes) String() string {
	parts := make([]string, len(s))
	for i, r := range s {
		parts[i] = strconv.Itoa(r.From)
		if r.To != r.From {
			parts[i] = fmt.Sprintf("%d-%d", r.From, r.To)
		}
	}
	return strings.Join(parts, ",")
}
