package brain

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"lattice/auth"
	"lattice/node/config"
)

// Access returns what a client needs to connect to the brain of this machine,
// or a zero Ready if there is no brain.
func Access(c config.BrainConfig) (Ready, error) {
	dir := filepath.Join(c.DataDir, "brain")
	if _, err := os.Stat(filepath.Join(dir, "secrets.json")); errors.Is(err, fs.ErrNotExist) {
		return Ready{}, nil
	}
	ca, err := auth.OpenCA(dir)
	if err != nil {
		return Ready{}, err
	}
	secrets, err := auth.OpenSecrets(dir)
	if err != nil {
		return Ready{}, err
	}
	host, port, err := net.SplitHostPort(c.API)
	if err != nil {
		return Ready{}, err
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = c.Advertise
	}
	return Ready{
		API: "https://" + net.JoinHostPort(host, port), CA: string(ca.PEM()), Token: string(secrets.Admin()),
		Domain: c.Domain, Address: joinAddress(c.Advertise, port), DataDir: c.DataDir,
	}, nil
}
