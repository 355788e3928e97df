package app

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
)

// NewGUID returns a random (version 4) UUID in lower case.
func NewGUID() string {
	var b [16]byte
	rand.Read(b[:]) // never returns an error: crypto/rand crashes the program instead
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// DeriveGUID returns a UUID (version 8) that is the same for the same parts.
func DeriveGUID(parts ...string) string {
	h := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}
