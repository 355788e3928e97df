package safefs

import (
	"fmt"
	"io"
)

// ReadAll returns the rest of a file that is open, or ErrTooLarge if that has more than limit bytes. Errors have name, which may be words
// such as "standard input".
func ReadAll(name string, r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, pathError("read", name, err)
	}
	if int64(len(data)) <= limit {
		return data, nil
	}

	const mebibyte = 1 << 20
	if limit >= mebibyte && limit%mebibyte == 0 {
		return nil, pathError("read", name, fmt.Errorf("%w: the limit is %d MiB", ErrTooLarge, limit/mebibyte))
	}
	return nil, pathError("read", name, fmt.Errorf("%w: the limit is %d bytes", ErrTooLarge, limit))
}
