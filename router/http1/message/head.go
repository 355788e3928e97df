// Package message parses HTTP/1.x messages and PROXY protocol headers. The package works on bytes that the caller has
// read and does no I/O itself. Messages of common size are parsed without allocating.
//
// Begin reading at Head.ParseRequest; ChunkedParser finds the end of a chunked body.
//
// Requests are parsed strictly, because two servers that disagree about where a request ends can be attacked with
// request smuggling: messages that RFC 9112 allows a server to tolerate are rejected. Responses come from our own apps
// and are parsed more leniently. Nothing here is safe for concurrent use.
package message

import (
	"bytes"
	"errors"
)

// A Head is the first line and the header fields of a message. All slices point into the bytes that were parsed.
type Head struct {
	Method, Target []byte // requests only
	Status         int    // responses only
	Reason         []byte // responses only; may be empty
	Minor          int    // minor version of HTTP/1: 0 or 1
	Fields         []Field
	Size           int // of the head in bytes, including the empty line

	ContentLength int64 // -1: no Content-Length
	Chunked       bool
	Host          []byte // requests only

	Close            bool     // Connection: close
	KeepAlive        bool     // Connection: keep-alive
	Upgrade          bool     // Connection: upgrade
	connectionTokens [][]byte // everything else listed in Connection
}

// A Field is a header field.
type Field struct {
	Name, Value []byte
	ID          HeaderID
}

// A MalformedError describes an invalid message, in words meant for the sender.
type MalformedError struct{ Reason string }

func (m *MalformedError) Error() string { return m.Reason }

func malformed(reason string) error { return &MalformedError{reason} }

// ErrIncomplete is returned if more bytes are needed.
var ErrIncomplete = errors.New("the header is incomplete")

// ErrTransferEncoding is returned for any Transfer-Encoding other than chunked.
var ErrTransferEncoding = errors.New("the only supported Transfer-Encoding is chunked")

// ErrVersion is returned for requests that are neither HTTP/1.0 nor HTTP/1.1.
var ErrVersion = errors.New("only HTTP/1.0 and HTTP/1.1 are supported here")

// ParseRequest parses the head of a request from the start of p. It returns ErrIncomplete if p ends before the head
// does. scanned is the length of p in the previous call that returned ErrIncomplete, or 0: the bytes up to there are
// not searched again, so that a head that arrives byte by byte costs no more than any other.
func (h *Head) ParseRequest(p []byte, scanned int) error {
	if !bytes.Contains(p[max(0, scanned-3):], []byte("\r\n\r\n")) {
		return checkIncomplete(p, scanned)
	}

	h.reset()
	line, pos, err := nextLine(p, 0, true)
	if err != nil {
		return err
	}
	if err := h.parseRequestLine(line); err != nil {
		return err
	}
	if err := h.parseFields(p, pos, true); err != nil {
		return err
	}
	return h.checkRequest()
}

// checkIncomplete returns ErrIncomplete, or another error if the head is invalid
// whatever follows.
func checkIncomplete(p []byte, scanned int) error {
	for i := max(scanned-1, 0); i < len(p); i++ {
		if p[i] == '\n' && (i == 0 || p[i-1] != '\r') {
			return malformed("a line of the request header does not end with CR LF")
		}
	}
	return ErrIncomplete
}

// ParseResponse parses the head of a response from the start of p. It returns
// ErrIncomplete if p ends before the head does. Lines may end with LF alone.
func (h *Head) ParseResponse(p []byte) error {
	h.reset()
	line, pos, err := nextLine(p, 0, false)
	if err != nil {
		return err
	}
	if err := h.parseStatusLine(line); err != nil {
		return err
	}
	return h.parseFields(p, pos, false)
}

func (h *Head) reset() {
	*h = Head{Fields: h.Fields[:0], connectionTokens: h.connectionTokens[:0], ContentLength: -1}
}

// nextLine returns the line of p that starts at pos, without its line ending, and
// the position of the next line.
func nextLine(p []byte, pos int, strict bool) (line []byte, next int, err error) {
	n := bytes.IndexByte(p[pos:], '\n')
	if n < 0 {
		return nil, 0, ErrIncomplete
	}

	line = p[pos : pos+n]
	next = pos + n + 1
	if n > 0 && line[n-1] == '\r' {
		return line[:n-1], next, nil
	}
	if strict {
		return nil, 0, malformed("a line of the request header does not end with CR LF")
	}
	return line, next, nil
}

func (h *Head) parseRequestLine(line []byte) error {
	first := bytes.IndexByte(line, ' ')
	last := bytes.LastIndexByte(line, ' ')
	if first <= 0 || last <= first+1 {
		return malformed("the request line must be METHOD TARGET HTTP/1.1")
	}

	h.Method = line[:first]
	h.Target = line[first+1 : last]
	if !isToken(h.Method) {
		return malformed("the request method contains an invalid character")
	}

	for _, c := range h.Target {
		if c <= ' ' || c == 0x7f {
			return malformed("the request target contains a space or a control character")
		}
	}
	return h.parseVersion(line[last+1:])
}

func (h *Head) parseVersion(v []byte) error {
	switch string(v) {
	case "HTTP/1.1":
		h.Minor = 1
	case "HTTP/1.0":
		h.Minor = 0
	default:
		if len(v) == 8 && string(v[:5]) == "HTTP/" && isDigit(v[5]) && v[6] == '.' && isDigit(v[7]) {
			return ErrVersion
		}
		return malformed("the request line must end with HTTP/1.1 or HTTP/1.0")
	}

	return nil
}

// parseStatusLine parses a line such as "HTTP/1.1 200 OK". The reason is optional.
func (h *Head) parseStatusLine(line []byte) error {
	if len(line) < 12 || line[8] != ' ' || (len(line) > 12 && line[12] != ' ') {
		return malformed("the response does not begin with a status line")
	}

	switch string(line[:8]) {
	case "HTTP/1.1":
		h.Minor = 1
	case "HTTP/1.0":
	default:
		return malformed("the response is not HTTP/1.1")
	}

	for _, c := range line[9:12] {
		if !isDigit(c) {
			return malformed("the response status is not a number")
		}
		h.Status = h.Status*10 + int(c-'0')
	}
	if h.Status < 100 {
		return malformed("the response status is below 100")
	}

	if len(line) > 13 {
		h.Reason = line[13:]
	}
	if !isFieldValue(h.Reason) {
		return malformed("the response status line contains a control character")
	}
	return nil
}

// checkRequest rejects combinations of headers that only an attacker would send.
func (h *Head) checkRequest() error {
	switch {
	case h.Chunked && h.ContentLength >= 0:
		return malformed("the request has both Content-Length and Transfer-Encoding")
	case h.Chunked && h.Minor == 0:
		return malformed("an HTTP/1.0 request must not have Transfer-Encoding")
	case h.Host == nil && h.Minor == 1:
		return malformed("the request has no Host header: send one")
	}

	for _, c := range h.Host {
		if !hostChars[c] {
			return malformed("the Host header contains an invalid character")
		}
	}
	return nil
}

// HasBody reports whether a request has a non-empty body.
func (h *Head) HasBody() bool { return h.Chunked || h.ContentLength > 0 }
