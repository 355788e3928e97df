package cluster

import (
	"log/slog"

	"lattice/internal/atomicfile"
)

// A peersFile is the path of a file with the addresses of other nodes; empty:
// they are not stored.
type peersFile string

func (p peersFile) save(addrs []string) error {
	if p == "" {
		return nil
	}
	return atomicfile.WriteJSON(string(p), addrs)
}

// load returns the stored addresses. The file is optional: errors are only
// logged.
func (p peersFile) load(log *slog.Logger) []string {
	if p == "" {
		return nil
	}
	var addrs []string
	if err := atomicfile.ReadJSON(string(p), &addrs); err != nil {
		log.Warn("can't read the addresses of other nodes", "err", err)
	}
	return addrs
}
