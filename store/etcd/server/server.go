// Package server is the program lattice-etcd: a member of etcd, which serves only the parent brain and the other
// members. The member is a separate process because etcd exits when a write fails, and a separate program so that a
// single brain doesn't pay for etcd. Package control has the protocol.
//
// Begin with Main. The exported methods of Server are the calls of that protocol, and run concurrently.
package server

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/rpc"
	"os"
	"os/signal"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/etcd/server/v3/features"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sys/unix"

	"lattice/internal/atomicfile"
	"lattice/internal/notify"
	"lattice/internal/oomscore"
	"lattice/internal/ratelimit"
	"lattice/store/etcd/server/control"
)

const (
	tick = 100 * time.Millisecond // between Raft's heartbeats

	// A follower that hears nothing for one to two times this many ticks calls an election. A leader sends nothing
	// while syncing the log, which happens up to three times in a row: with 300 ms each, etcd's default of 10 would
	// leave no margin.
	electionTicks = 12

	walSegmentBytes = 16 << 20 // two are allocated at all times
	stopTimeout     = 3 * time.Second
)

// A Server is the member.
type Server struct {
	log *zap.Logger // for etcd; see warn

	// Start sets these, and then closes started.
	cfg     control.Start
	etcd    *etcdserver.EtcdServer
	peers   *http.Client
	started chan struct{}

	changeMu   sync.Mutex   // held while the members change, since Raft drops a second change in silence
	garbage    atomic.Int64 // bytes committed here since the last compaction
	compacting atomic.Bool
	changed    notify.Broadcast // the status may have changed

	statusMu sync.Mutex // held while a status is made, so that serial orders them
	serial   uint64

	mu        sync.Mutex // guards what follows
	address   string     // the address that the brain wants others to use
	willingAt time.Time  // when the brain last said that it leads or waits to
	seen      map[types.ID]sighting
}

// Main runs the program until the brain closes the socket or dies. Main doesn't return.
func Main() {
	// The brain decides when its member stops, also if systemd or a terminal signals all processes.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE)
	wal.SegmentSizeBytes = walSegmentBytes
	debug.SetGCPercent(50) // most of the heap is the index of keys, which lasts
	s := &Server{log: newLogger(), started: make(chan struct{}), seen: map[types.ID]sighting{}}
	calls := rpc.NewServer()
	if err := calls.Register(s); err != nil {
		s.log.Fatal("can't serve the brain", zap.Error(err))
	}

	calls.ServeConn(brainConn{os.NewFile(control.SocketFD, "brain"), s.stop})
	s.stop()
}

// A brainConn calls gone as soon as the brain has closed it. ServeConn would first wait for the calls in progress.
type brainConn struct {
	io.ReadWriteCloser
	gone func()
}

func (c brainConn) Read(p []byte) (int, error) {
	n, err := c.ReadWriteCloser.Read(p)
	if err != nil {
		c.gone()
	}
	return n, err
}

// stop ends the process. It first saves the others an election.
func (s *Server) stop() {
	time.AfterFunc(stopTimeout, func() { os.Exit(0) }) // all that was acknowledged is in the log
	select {
	case <-s.started:
		_ = s.handOver() // there may be no successor
		s.etcd.Backend().ForceCommit()
	default:
	}
	os.Exit(0)
}

// newLogger returns a logger that writes lines of JSON for the brain.
func newLogger() *zap.Logger {
	format := zapcore.EncoderConfig{
		LevelKey:       "level",
		NameKey:        "logger",
		MessageKey:     "msg",
		EncodeLevel:    zapcore.LowercaseLevelEncoder,
		EncodeDuration: zapcore.StringDurationEncoder,
		EncodeTime:     zapcore.RFC3339TimeEncoder,
	}
	return zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(format), zapcore.Lock(os.Stderr), zap.WarnLevel))
}

// warn logs something that the brain's log should show, unlike etcd's own messages.
func (s *Server) warn(message string, err error) {
	s.log.Named(control.Program).Warn(message, zap.Error(err))
}

// Start starts the member without waiting for a majority.
func (s *Server) Start(cfg control.Start, _ *struct{}) error {
	raisePriority()
	s.cfg = cfg
	s.address = cfg.Self.Address

	tlsInfo, err := peerTLS(cfg.TLS)
	if err != nil {
		return err
	}

	tr, err := transport.NewTransport(tlsInfo, probeTimeout)
	if err != nil {
		return err
	}

	s.peers = &http.Client{Transport: tr, Timeout: probeTimeout}
	c := s.config(tlsInfo)
	if !wal.Exist(datadir.ToWALDir(cfg.Dir)) {
		if c.InitialPeerURLsMap, err = s.firstMembers(); err != nil {
			return err
		}
		if err := atomicfile.MkdirAll(c.SnapDir(), 0o700); err != nil { // etcd wouldn't sync the directories above its log
			return err
		}
	}

	if s.etcd, err = etcdserver.NewServer(c); err != nil {
		return err
	}
	if s.etcd.IsIDRemoved(uint64(s.etcd.MemberID())) {
		os.Exit(control.ExitRemoved)
	}

	// Only now, or two members that join at once would wait for each other's version.
	ln, err := listen(cfg.Listen, tlsInfo)
	if err != nil {
		return err
	}

	s.etcd.Start()
	close(s.started)
	go s.servePeers(ln)
	go every(probeInterval, s.probeAll)
	go every(probeInterval, s.yieldIfUnfit)
	go every(time.Second, s.followAddress)
	go every(time.Minute, s.defragment)
	go func() {
		<-s.etcd.StoppingNotify() // etcd stops by itself for no other reason
		os.Exit(control.ExitRemoved)
	}()
	return nil
}

func every(d time.Duration, f func()) {
	for {
		f()
		time.Sleep(d)
	}
}

func (s *Server) config(tlsInfo transport.TLSInfo) config.ServerConfig {
	return config.ServerConfig{
		Name:                s.cfg.Name,
		DataDir:             s.cfg.Dir,
		Logger:              s.log,
		PeerURLs:            peerURLs(s.cfg.Self.Address),
		PeerTLSInfo:         tlsInfo,
		ClientURLs:          peerURLs(s.cfg.Self.Address), // there are no clients; a member publishes this once it has caught up
		NewCluster:          s.cfg.New,
		InitialClusterToken: rand.Text(),

		TickMs:                     uint(tick.Milliseconds()),
		ElectionTicks:              electionTicks,
		PreVote:                    true,
		InitialElectionTickAdvance: true,
		MaxLearners:                8,
		StrictReconfigCheck:        false, // mayRemove and Promote check instead, without waiting 5 s after each change

		MaxTxnOps:         1 << 20,
		MaxRequestBytes:   17 << 20, // package store has the limits that count
		QuotaBackendBytes: -1,       // as in a file, the disk is the limit; etcd's quota would stop all writes until somebody resets it

		// The store is small and an entry can be large, so a snapshot is cheaper than a long log in memory.
		SnapshotCount:          1000,
		SnapshotCatchUpEntries: 100,
		MaxSnapFiles:           2,
		MaxWALFiles:            1,
		BackendFreelistType:    bbolt.FreelistMapType,

		ServerFeatureGate:    features.NewDefaultServerFeatureGate(s.cfg.Name, s.log),
		V2Deprecation:        config.V2DeprDefault,
		WarningApplyDuration: time.Second,
	}
}

// listen opens the port for other members. Anybody can connect to it, so connections are limited until their first request,
// which takes a brain's certificate. etcd's own TLS listener has no limit, and never recovers from a lack of file descriptors.
func listen(address string, tlsInfo transport.TLSInfo) (net.Listener, error) {
	secure, err := tlsInfo.ServerConfig()
	if err != nil {
		return nil, err
	}

	ln, err := transport.NewListenerWithOpts(address, "http", transport.WithTimeout(rafthttp.ConnReadTimeout, rafthttp.ConnWriteTimeout))
	if err != nil {
		return nil, err
	}

	strangers := &ratelimit.ConnLimiter{PerAddress: 128, Anonymous: 512}
	return tls.NewListener(strangers.Listener(ln), secure), nil
}

func (s *Server) servePeers(ln net.Listener) {
	mux := http.NewServeMux()
	mux.Handle("/", etcdhttp.NewPeerHandler(s.log, s.etcd))
	mux.HandleFunc("GET "+reportPath, s.serveReport)
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, ErrorLog: log.New(io.Discard, "", 0)}

	srv.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateActive {
			c.(*tls.Conn).NetConn().(*ratelimit.Conn).Exempt()
		}
	}
	s.log.Fatal("can't serve the other members", zap.Error(srv.Serve(ln)))
}

// peerTLS puts the PEMs in anonymous files, because etcd only takes paths.
func peerTLS(t control.TLS) (transport.TLSInfo, error) {
	var errs []error
	file := func(pem []byte) string {
		fd, err := unix.MemfdCreate("pem", unix.MFD_CLOEXEC)
		if err != nil {
			errs = append(errs, err)
			return ""
		}

		_, err = unix.Write(fd, pem)
		errs = append(errs, err)
		return "/proc/self/fd/" + strconv.Itoa(fd)
	}

	info := transport.TLSInfo{
		TrustedCAFile:       file(t.CA),
		CertFile:            file(t.Certificate),
		KeyFile:             file(t.Key),
		ServerName:          t.ServerName,
		ClientCertAuth:      true,
		SkipClientSANVerify: true, // certificates name no addresses, since addresses change
		MinVersion:          tls.VersionTLS13,
	}
	if err := errors.Join(errs...); err != nil {
		return info, fmt.Errorf("keep the certificate in memory: %w", err)
	}
	return info, nil
}

// raisePriority puts the process ahead of apps for CPU time, disk and memory, as far as it has the right to.
func raisePriority() {
	_ = oomscore.Set(oomscore.Self, -900)
	// The brain has made this process the leader of a group, so that a single call reaches all threads.
	_ = unix.Setpriority(unix.PRIO_PGRP, 0, -10)
	const processGroup, bestEffortHighest = 2, 2 << 13 // see ioprio_set(2)
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, processGroup, 0, bestEffortHighest)
}

// request returns the context for a request that needs a majority.
func (s *Server) request() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), s.etcd.RequestTimeout())
}
