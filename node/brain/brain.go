package brain

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/cells/containerd"
	"lattice/cluster"
	"lattice/events"
	"lattice/internal/diskspace"
	"lattice/logs"
	"lattice/logs/failures"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/history"
	"lattice/node/host/address"
	"lattice/node/host/firewall"
	"lattice/node/host/systemd"
	"lattice/node/replica/peer"
	"lattice/node/replica/quorum"
	"lattice/node/replica/standby"
	"lattice/node/replica/state"
	"lattice/node/routing/ingress"
	"lattice/node/routing/routesync"
	"lattice/node/run"
	"lattice/registry"
)

// A brain has the parts that last as long as the process, leading or not: ports, gossip, firewall, router, logs and
// events. Anything that needs the store belongs to a leader.
type brain struct {
	cfg       config.BrainConfig
	opened    time.Time
	dir       string // of the brain, in the data directory
	localCell string // ID of the cell in this process; empty: none
	node      string // this node's name in gossip and in the private network
	version   string
	log       *slog.Logger
	failures  *failures.Tracker

	shared sharedState
	quorum *quorum.Quorum
	leader atomic.Pointer[leader] // of the current term; nil: this brain doesn't lead

	binding    *binding
	openedNote string // says that the settings of this start have opened the cluster; empty: they haven't

	sockets *systemd.Sockets
	apiLn   net.Listener
	sshLn   net.Listener // nil: the SSH server is disabled
	peers   *peer.Ports  // serves both
	ingress *ingress.Ingress

	logs    *logs.Store
	journal *events.Journal
	standby *standby.Copier // of logs and events
	history *history.History

	members  *cluster.Cluster
	presence *cluster.Presence

	credentials *auth.Credentials // with which this node follows the leader, like a cell
	link        *cell.Link
	unreachable chan app.Backend // for the next report of a standby
	routes      *routesync.Sync
	copiedCA    atomic.Pointer[copiedCA] // nil until a standby needs it
	netd        routesync.Netd           // nil: there is a cell in this process, which has the tunnel

	firewall *firewall.Keeper  // may be nil
	disk     *diskspace.Keeper // shared with the cell in this process

	imageStorage *registry.Storage

	simulated SimulatedCells // for benchmarks; nil: none
}

// Names in the brain's directory that backups treat specially. docs/internals/data-directory.md describes the directory.
const (
	StoreFile = quorum.StoreFile
	ImagesDir = state.ImagesDir
	LogsDir   = state.LogsDir
)

const (
	// restartGrace is how long the instances of a cell are not replaced after the cell left gracefully, as during an
	// upgrade, or after the brain started.
	restartGrace = 30 * time.Second
	// missingCellTimeout is how long the router waits after the start for cells
	// that have instances but are not in the cluster.
	missingCellTimeout = 5 * time.Second
)

// openBrain opens the files and ports of a brain, so that errors show up
// immediately.
func openBrain(cfg config.BrainConfig, localCell, version string, log *slog.Logger) (_ *brain, err error) {
	node, err := nodeName(cfg.DataDir, localCell, log)
	if err != nil {
		return nil, err
	}

	failed, log := failures.Watch(log)
	binding, err := openBinding(&cfg, localCell != "", log)
	if err != nil {
		return nil, err
	}

	b := &brain{
		opened:    time.Now().UTC(),
		cfg:       cfg,
		binding:   binding,
		dir:       filepath.Join(cfg.DataDir, "brain"),
		localCell: localCell,
		node:      node,
		version:   version,
		log:       log,
		failures:  failed,
		disk:      diskspace.NewKeeper(cfg.ImageDisk),
	}
	b.inheritSettings()
	cfg = b.cfg
	if b.openedNote, err = binding.openFor(cfg.NetworkNeed()); err != nil {
		return nil, err
	}

	b.ingress = ingress.New(b.cfg.Router, b.cfg.Net, localCell, log)
	defer func() {
		if err != nil {
			b.close()
		}
	}()

	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return nil, err
	}
	if b.journal, err = events.Open(filepath.Join(b.dir, "events"), events.Limits{}, log.With("part", "events")); err != nil {
		return nil, err
	}

	keep := logs.Retention{Age: cfg.LogRetention, AppBytes: int64(cfg.LogAppMB) << 20, TotalBytes: int64(cfg.LogTotalMB) << 20}
	if b.logs, err = logs.Open(filepath.Join(b.dir, LogsDir), keep, log.With("part", "logs")); err != nil {
		return nil, err
	}
	if b.sockets, err = systemd.Inherit(); err != nil {
		return nil, err
	}

	b.sockets.Net = cfg.Net
	if b.apiLn, err = b.sockets.Listen("api", cfg.API); err != nil {
		return nil, fmt.Errorf("can't serve the API on %s: %w", cfg.API, err)
	}
	if err := b.ingress.Listen(b.sockets); err != nil {
		return nil, err
	}
	if err := b.listenSSH(); err != nil {
		return nil, err
	}
	if err := b.sockets.CloseUnused(); err != nil {
		return nil, err
	}

	b.peers, b.ingress.MoreMetrics = b.newPeers(), b.writeMetrics
	b.peers.Mux.HandleFunc("POST "+copyPath, b.serveCopy)
	if b.quorum, err = quorum.Open(quorum.Config{
		Dir:     b.dir,
		Name:    node,
		API:     b.advertisedAPI,
		Version: version,
		Log:     log.With("part", "quorum"),
		Peer:    cfg.Peer,
		Client:  b.peers.Client,
		Unpack:  containerd.UnpackEtcd,
	}); err != nil {
		return nil, err
	}
	if err := b.openImageStorage(); err != nil {
		return nil, err
	}

	b.peers.Mux.Handle("POST "+quorum.Path, b.quorum)
	b.standby = &standby.Copier{
		Name:       node,
		Logs:       b.logs,
		Events:     b.journal,
		DrainsFile: filepath.Join(b.dir, "log-drains.json"),
		Brains:     b.quorum.Brains,
		Client:     b.peers.Client,
		Log:        log.With("part", "standby"),
	}
	b.standby.Open(b.peers.Mux)
	b.history = history.Open(history.Config{
		File:   filepath.Join(b.dir, state.HistoryFile),
		Name:   node,
		Brains: b.quorum.Brains,
		Client: b.peers.Client,
		Log:    log.With("part", "history"),
	})
	b.peers.Mux.Handle("POST "+history.Path, b.history)
	b.peers.Mux.HandleFunc(receptorPath, b.servePassedReceptor)
	b.ingress.OwnHost, b.ingress.OwnHandler = b.receptorHost(), b.serveReceptor
	b.ingress.OnUnreachable = b.noteUnreachable
	b.unreachable = make(chan app.Backend, app.MaxProblems)
	return b, nil
}

// advertisedAPI returns the host:port at which other machines reach the API of this brain.
func (b *brain) advertisedAPI() string {
	host := b.cfg.Advertise
	if b.members != nil {
		host = b.members.Host().String()
	}
	return net.JoinHostPort(host, strconv.Itoa(run.Port(b.apiLn)))
}

// addParts adds the parts that run as long as the process to g, in dependency order.
func (b *brain) addParts(g *run.Group) {
	g.Add("events", b.journal.Run)
	g.Add("gossip", b.members.Run)
	b.firewall.Add(b.firewallNeeds)
	b.firewall.Add(b.peerNeeds)
	g.Add("firewalls", b.firewall.Run)
	b.presence = b.newPresence(b.members)
	g.Add("presence", b.presence.Run)
	if b.cfg.FollowAddress {
		g.Add("address", func(ctx context.Context) error { return address.Follow(ctx, b.members, b.log) })
	}

	g.Add("logs", b.logs.Run)
	g.Add("disk space", b.disk.Run)
	g.Add("API and SSH ports", b.peers.Run)
	g.Add("quorum", b.quorum.Run)
	g.Add("copies of images", b.imageStorage.Run)
	g.Add("copies of logs and events", b.standby.Run)
	g.Add("history", b.history.Run)
	g.Add("copy of the store", b.followCopy)
	g.Add("leader", b.leadWhenElected)
}

// close releases all resources. All parts must have stopped.
func (b *brain) close() {
	b.ingress.Close()
	for _, ln := range []net.Listener{b.apiLn, b.sshLn} {
		if ln != nil {
			ln.Close()
		}
	}

	if l := b.leader.Load(); l != nil { // its term never ran
		l.close()
	}
	if b.imageStorage != nil {
		_ = b.imageStorage.Close() // only a cache could fail
	}
}

// openGossip opens the cluster membership. local configures the cell in this process, and is nil without a cell.
func (b *brain) openGossip(local *config.CellConfig) error {
	meta := cluster.Meta{Version: b.version}
	if local != nil {
		meta = cell.Meta(*local, b.version)
	}
	meta.API = net.JoinHostPort(b.cfg.Advertise, strconv.Itoa(run.Port(b.apiLn)))
	j := b.credentials.Get()
	var err error
	b.members, err = cluster.New(cluster.Config{
		Name:          b.node,
		Net:           b.cfg.Net,
		Bind:          b.cfg.Gossip,
		ProbeInterval: b.cfg.ProbeInterval,
		Advertise:     b.cfg.Advertise,
		PeersFile:     filepath.Join(b.cfg.DataDir, "peers.json"),
		Keys:          j.Keyring.Keys,
		Label:         j.Cluster,
		Meta:          meta,
		Log:           b.log.With("part", "gossip"),
	})
	if err == nil && len(j.Gossip) > 0 {
		b.members.AddSeeds(j.Gossip)
	}
	return err
}

// nodeName returns the name of a brain among the nodes, and stores the name for later starts. A brain with a cell uses
// the cell's ID.
func nodeName(dataDir, localCell string, log *slog.Logger) (string, error) {
	names := config.ReadNames(dataDir)
	if localCell != "" {
		names.Cell = localCell
	} else if names.Brain == "" {
		host, err := os.Hostname()
		if err != nil {
			return "", fmt.Errorf("get the name of this host: %w", err)
		}
		names.Brain = "brain-" + host
	}

	if err := names.Save(dataDir); err != nil { // a full disk must not keep the brain down
		log.Warn("can't save this node's name, so it will change with the host name", "err", err)
	}
	return cmp.Or(localCell, names.Brain), nil
}
