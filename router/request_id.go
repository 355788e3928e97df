package router

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
)

// MaxRequestID is the maximum length of an X-Request-Id accepted from a client,
// in bytes.
const MaxRequestID = 128

// AppendRequestID appends 32 random hexadecimal digits, which are not cryptographically secure.
func AppendRequestID(out []byte) []byte {
	var b [16]byte
	binary.NativeEndian.PutUint64(b[:8], rand.Uint64())
	binary.NativeEndian.PutUint64(b[8:], rand.Uint64())
	return hex.AppendEncode(out, b[:])
}
