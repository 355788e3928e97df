// Package tail keeps the end of a program's output, for use in error messages.
package tail

// A Buffer is a writer that keeps the last Max bytes. A Buffer isn't safe for concurrent use.
type Buffer struct {
	Max  int
	data []byte
}

// Write implements io.Writer, and never fails.
func (b *Buffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p...)
	b.data = b.data[max(0, len(b.data)-b.Max):]
	return len(p), nil
}

// String returns the bytes that are kept, which may begin in the middle of a character.
func (b *Buffer) String() string { return string(b.data) }
