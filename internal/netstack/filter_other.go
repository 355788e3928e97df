//go:build !linux

package netstack

import "errors"

func setFilter(int, Admission) error { return errors.ErrUnsupported }
