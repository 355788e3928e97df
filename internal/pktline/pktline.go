// Package pktline reads and writes the packets that the protocols of Git and Git LFS consist of. A packet begins with its length, in
// four hexadecimal digits.
package pktline

import (
	"errors"
	"fmt"
	"io"
	"strconv"
)

// The packets without content.
const (
	Flush     = "0000" // ends a message
	Delimiter = "0001" // ends a section of a message
)

// ErrMalformed means that a stream doesn't consist of packets.
var ErrMalformed = errors.New("the other side doesn't speak Git's protocol")

// Line returns the packet for a line of text.
func Line(text string) string { return fmt.Sprintf("%04x%s\n", len(text)+5, text) }

// A Packet is either one of the marks, or has Data.
type Packet struct {
	Mark string // Flush, Delimiter or empty
	Data []byte // valid until the next Read
}

// A Reader reads packets, and nothing beyond them.
type Reader struct {
	from io.Reader
	buf  []byte
}

// NewReader returns a Reader.
func NewReader(from io.Reader) *Reader { return &Reader{from: from, buf: make([]byte, 1<<16)} }

// Read returns the next packet. The error is only io.EOF if the stream ends between two packets.
func (r *Reader) Read() (Packet, error) {
	if _, err := io.ReadFull(r.from, r.buf[:4]); err != nil {
		return Packet{}, err
	}

	length := string(r.buf[:4])
	if length == Flush || length == Delimiter {
		return Packet{Mark: length}, nil
	}
	n, err := strconv.ParseUint(length, 16, 16)
	if err != nil || n < 4 {
		return Packet{}, ErrMalformed
	}

	data := r.buf[:n-4]
	_, err = io.ReadFull(r.from, data)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return Packet{Data: data}, err
}

// A Writer puts what it gets into packets.
type Writer struct{ To io.Writer }

func (w Writer) Write(p []byte) (written int, err error) {
	const most = 32 << 10

	for written < len(p) {
		data := p[written:min(len(p), written+most)]
		if _, err := fmt.Fprintf(w.To, "%04x%s", len(data)+4, data); err != nil {
			return written, err
		}
		written += len(data)
	}
	return written, nil
}
