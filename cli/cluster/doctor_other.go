//go:build !linux

package cluster

import (
	"github.com/spf13/cobra"

	"lattice/diagnose/doctor"
)

// hostFlags are empty, because Lattice only serves on Linux.
type hostFlags struct{}

func (*hostFlags) register(*cobra.Command) {}

func (*hostFlags) config() (doctor.HostConfig, error) { return doctor.HostConfig{}, nil }
