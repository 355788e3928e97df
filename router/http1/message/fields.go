package message

import "bytes"

// parseFields parses the header fields from pos up to and including the empty line.
func (h *Head) parseFields(p []byte, pos int, strict bool) error {
	for {
		line, next, err := nextLine(p, pos, strict)
		if err != nil {
			return err
		}

		pos = next
		if len(line) == 0 {
			h.Size = pos
			return nil
		}

		f, err := parseField(line)
		if err != nil {
			return err
		}

		h.Fields = append(h.Fields, f)
		if f.ID != Other {
			if err := h.applyField(f, strict); err != nil {
				return err
			}
		}
	}
}

func parseField(line []byte) (Field, error) {
	if line[0] == ' ' || line[0] == '\t' {
		return Field{}, malformed("a header field continues on a second line, which is no longer allowed")
	}

	colon := bytes.IndexByte(line, ':')
	if colon <= 0 || !isToken(line[:colon]) {
		return Field{}, malformed("the name of a header field is missing or contains a space or another invalid character")
	}

	value := trimSpace(line[colon+1:])
	if !isFieldValue(value) {
		return Field{}, malformed("the value of a header field contains a control character")
	}

	name := line[:colon]
	return Field{name, value, headerID(name)}, nil
}

// applyField updates the head with a field that describes the message itself.
func (h *Head) applyField(f Field, strict bool) error {
	switch f.ID {
	case ContentLength:
		return h.parseContentLength(f.Value, strict)
	case TransferEncoding:
		if h.Chunked {
			return malformed("there is more than one Transfer-Encoding header")
		}
		if !EqualFold(f.Value, "chunked") {
			return ErrTransferEncoding
		}
		h.Chunked = true
	case Host:
		if h.Host != nil {
			return malformed("there is more than one Host header")
		}
		h.Host = f.Value
	case Connection:
		h.parseConnection(f.Value)
	}

	return nil
}

// parseContentLength rejects a second Content-Length in a request even if it has
// the same value. Responses may repeat the value.
func (h *Head) parseContentLength(v []byte, strict bool) error {
	if len(v) == 0 || len(v) > 18 {
		return malformed("Content-Length is empty or too long")
	}

	var n int64
	for _, c := range v {
		if !isDigit(c) {
			return malformed("Content-Length is not a number")
		}
		n = n*10 + int64(c-'0')
	}
	if h.ContentLength >= 0 && (strict || h.ContentLength != n) {
		return malformed("there is more than one Content-Length header")
	}

	h.ContentLength = n
	return nil
}

func (h *Head) parseConnection(v []byte) {
	for len(v) > 0 {
		var token []byte
		if i := bytes.IndexByte(v, ','); i >= 0 {
			token, v = trimSpace(v[:i]), v[i+1:]
		} else {
			token, v = trimSpace(v), nil
		}

		switch {
		case EqualFold(token, "close"):
			h.Close = true
		case EqualFold(token, "keep-alive"):
			h.KeepAlive = true
		case EqualFold(token, "upgrade"):
			h.Upgrade = true
		case len(token) > 0:
			h.connectionTokens = append(h.connectionTokens, token)
		}
	}
}

// IsHopByHop reports whether the Connection header lists the field, which then must not be forwarded. The result is
// always false for fields that have their own HeaderID: the caller decides how to treat such fields.
func (h *Head) IsHopByHop(f *Field) bool {
	for _, name := range h.connectionTokens {
		if f.ID == Other && bytes.EqualFold(name, f.Name) {
			return true
		}
	}
	return false
}

// Get returns the first field with this ID, or nil.
func (h *Head) Get(id HeaderID) *Field {
	for i := range h.Fields {
		if h.Fields[i].ID == id {
			return &h.Fields[i]
		}
	}
	return nil
}
