package routesync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/salvage"
)

// tableFile returns the path of the cached table.
func (rs *Sync) tableFile() string { return filepath.Join(rs.dir, "table.json") }

// loadTable loads the cached table. Without a cache, the router starts after receiving the routes from the brain.
func (rs *Sync) loadTable(log *slog.Logger) error {
	data, err := os.ReadFile(rs.tableFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the cached routes: %w", err)
	}

	var saved struct {
		wire.RouteUpdate
		Apps salvage.List[wire.RouteConfig] `json:"apps"`
		Kept []cells.KeptAddress            `json:"kept"`
	}
	if err := json.Unmarshal(data, &saved); err != nil {
		log.Error("the cached routes are damaged, waiting for the brain", "file", rs.tableFile(), "err", err)
		return nil
	}

	was := saved.RouteUpdate
	was.Apps = saved.Apps.All
	if len(saved.Apps.Damaged) > 0 {
		log.Error("the cached routes of some apps are damaged, waiting for the brain", "file", rs.tableFile(), "apps", len(saved.Apps.Damaged))
	}

	if rs.brain != nil { // its own copy of the settings may be newer
		was.Certificates = nil
		was.DashboardURL = ""
	}

	rs.kept = saved.Kept
	rs.Network.setCell(was.Network)
	was.Version = 0 // this process has not received any update yet
	rs.applyUpdate(was)
	if !rs.awaitsLeader() {
		log.Info("using cached routes until the brain sends new ones", "apps", len(was.Apps))
	}
	return nil
}

// persistTable writes the table to disk whenever it has changed.
func (rs *Sync) persistTable(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return rs.saveTable()
		case <-rs.tableChanged:
		}

		for rs.needsNoCache() && rs.saveTable() == nil && ctx.Err() == nil {
			backoff.Sleep(ctx, time.Second) // until another brain joins
		}

		began := time.Now()
		if err := rs.saveTable(); err != nil {
			rs.log.Error("can't save the routes: after a restart without the brain, older ones would be used", "err", err)
			rs.tableChanged.Notify()
		}

		took := time.Since(began) // a large table takes a second of CPU time
		_ = backoff.Sleep(ctx, max(saveInterval, 4*took, min(20*took, maxSaveInterval)))
	}
}

// needsNoCache reports whether this is the only brain, and has no cell. It then never runs without a leader.
func (rs *Sync) needsNoCache() bool { return rs.awaitsLeader() && !rs.Network.hasCell() }

func (rs *Sync) saveTable() error {
	if rs.needsNoCache() {
		return os.RemoveAll(rs.tableFile()) // it would get stale
	}

	rs.mu.Lock()
	was := wire.RouteUpdate{
		Version:      rs.version,
		Full:         true,
		Domain:       rs.domain,
		Certificates: rs.certificateSettings.Load(),
		Apps:         slices.AppendSeq(make([]wire.RouteConfig, 0, len(rs.apps)), maps.Values(rs.apps)),
		Peers:        rs.peers,
		Network:      rs.Network.cell(),
	}
	kept := rs.kept
	rs.mu.Unlock()

	if rs.Ingress != nil {
		was.DashboardURL = rs.Ingress.Router.DashboardURL()
		was.Proxies = rs.Ingress.Router.Proxies().String()
	}
	return atomicfile.WriteJSON(rs.tableFile(), struct {
		wire.RouteUpdate
		Kept []cells.KeptAddress `json:"kept,omitempty"`
	}{was, kept})
}
