//go:build !linux

package diskspace

import "errors"

func measure(string) (Space, error) { return Space{}, errors.ErrUnsupported }
