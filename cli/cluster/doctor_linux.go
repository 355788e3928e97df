package cluster

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/diagnose/doctor"
	"lattice/node/config"
	"lattice/node/host/firewall"
	"lattice/node/run"
)

// hostFlags select the Lattice installation on this machine.
type hostFlags struct{ dataDir, file string }

func (h *hostFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&h.dataDir, "data-dir", "", "with --host: Lattice's data `DIR` (default: the same as for 'up')")
	cmd.Flags().StringVar(&h.file, "config", "", "with --host: Lattice's configuration `FILE`")
}

// config returns the ports and directories that Lattice uses. A host with only a cell's
// data is checked as a cell, any other as brain and cell.
func (h *hostFlags) config() (doctor.HostConfig, error) {
	flags := pflag.NewFlagSet("doctor", pflag.ContinueOnError)
	config.AddUpFlags(flags)
	if h.dataDir != "" {
		if err := flags.Set("data-dir", h.dataDir); err != nil {
			return doctor.HostConfig{}, err
		}
	}

	cfg, err := config.Up(flags, h.file)
	if err != nil {
		return doctor.HostConfig{}, err
	}

	b := cfg.Brain
	host := doctor.HostConfig{DataDir: b.DataDir, StateDir: b.StateDir, PID: run.LockOwner(b.DataDir)}
	if host.PID != 0 {
		host.Firewall = firewall.ReadStatus(b.StateDir)
	}

	for _, network := range []string{"tcp", "udp"} {
		host.Listen = append(host.Listen, doctor.ListenAddr{Purpose: "gossip", Network: network, Addr: b.Gossip})
	}
	if exists(b.DataDir, "cell") && !exists(b.DataDir, "brain") {
		return host, nil
	}

	router := doctor.ListenAddr{Purpose: "the router", Network: "tcp", Addr: b.Router.HTTP}
	if b.Router.HTTP == "" {
		router.Addr = ":80"
		router.IfTaken = "uses 8080 instead"
	}

	host.Domain = b.Domain
	host.Listen = append(host.Listen, doctor.ListenAddr{Purpose: "the API", Network: "tcp", Addr: b.API}, router)
	return host, nil
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}
