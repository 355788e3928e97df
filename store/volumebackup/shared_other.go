//go:build !linux

package volumebackup

import "syscall"

// IsShared returns false: brains only run on Linux.
func IsShared(string) bool { return false }

// OnSameDisk reports false: only Linux runs brains.
func OnSameDisk(_, _ string) bool { return false }

func limitUnsent(_, _ string, _ syscall.RawConn) error { return nil }
