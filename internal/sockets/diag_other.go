//go:build !linux

package sockets

import "errors"

func queryListeners(string) ([]Socket, error) { return nil, errors.ErrUnsupported }
