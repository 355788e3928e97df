package state

import (
	"errors"
	"io/fs"
	"net"
	"path/filepath"

	"lattice/auth"
	"lattice/node/config"
	"lattice/node/run"
)

// Directories in a brain's directory.
const (
	ImagesDir   = "images"
	LogsDir     = "logs"
	HistoryFile = "history"
)

// Access holds the addresses and credentials that a client needs to connect to a brain.
type Access struct {
	LocalAPI, API     string // URLs for this machine, and for others
	CA, Token, Domain string
	Host, Port        string // at which other nodes join
}

// ReadAccess returns the Access to the brain of this machine, or the zero value if there is no brain.
func ReadAccess(c config.BrainConfig) (Access, error) {
	saved, err := ReadCopy(filepath.Join(c.DataDir, "brain"))
	if errors.Is(err, fs.ErrNotExist) {
		return Access{}, run.CheckDataDir(c.DataDir)
	}
	if err != nil {
		return Access{}, err
	}

	ca, err := auth.ReadCA(saved)
	if err != nil {
		return Access{}, err
	}

	admin, err := auth.ReadAdmin(saved)
	if err != nil {
		return Access{}, err
	}
	if settings, _ := ReadSettings(saved); settings.Cluster != nil {
		c, _ = c.WithClusterOptions(settings.Cluster) // the leader reports invalid options
	}

	host, port, err := net.SplitHostPort(c.API)
	if err != nil {
		return Access{}, err
	}

	local := host
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host, local = c.Advertise, "127.0.0.1"
	}

	return Access{
		LocalAPI: "https://" + net.JoinHostPort(local, port),
		API:      "https://" + net.JoinHostPort(host, port),
		CA:       string(ca.PEM()),
		Token:    auth.Token{CA: ca.Hash(), Secret: admin}.Reveal(),
		Domain:   c.Domain,
		Host:     c.Advertise,
		Port:     port,
	}, nil
}

// SavedOptions returns the cluster's options by key, as the brain with a data directory last saw them, or nil if it has none.
func SavedOptions(dataDir string) map[string]string {
	saved, err := ReadCopy(filepath.Join(dataDir, "brain"))
	if err != nil {
		return nil
	}
	settings, _ := ReadSettings(saved) // damaged settings have no options
	return settings.Cluster
}
