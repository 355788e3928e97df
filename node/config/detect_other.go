//go:build !linux

package config

// Cells run on Linux only. On other systems capacity must be set explicitly.

func totalMemoryMB() int { return 0 }

func freeDiskMB(string) int { return 0 }
