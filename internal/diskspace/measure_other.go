//go:build !linux

package diskspace

import "errors"

func measure(string) (free, total int64, err error) { return 0, 0, errors.ErrUnsupported }
