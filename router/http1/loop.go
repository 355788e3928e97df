package http1

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/http1/message"
)

const (
	maxLoopEvents  = 128       // per call of epoll_wait
	splicePipeSize = 256 << 10 // bytes
)

// An eventLoop serves many client connections on a single thread, without a goroutine for each. A thread that waits for
// many sockets with epoll is cheaper than a goroutine per connection that is parked and woken twice per request, and
// serves requests in order of arrival, which keeps tail latency low.
//
// All methods except post must be called on the loop's thread, and must not block.
type eventLoop struct {
	server     *server
	router     *router.Router
	epollFD    int
	wakeFD     int
	splicePipe [2]int       // for splicing bodies; empty between two events
	connCount  atomic.Int64 // including connections not yet added to conns
	inUse      atomic.Bool  // checkTimeouts has something to do

	sockets       []*loopSocket // by file descriptor
	conns         map[*clientConn]struct{}
	idleUpstreams map[*router.Upstream][]*loopSocket // most recently used last
	lastSerial    uint32
	pendingReads  []*loopSocket // sockets that had their turn but may have more to read
	now           time.Duration // when the current event was handled, since Balancer.startedAt
	rounds        int           // since the last checkTimeouts
	wasBusy       bool          // before that
	stopping      bool

	nextPlainClose time.Duration // see replaceSocket
	largeHeads     []largeHead   // oldest first; some may have ended

	scratch     scratch  // shared by all requests, used only while handling an event
	freeBuffers [][]byte // for clientConn.buf

	mu     sync.Mutex // guards the fields below
	tasks  []func()   // from post
	closed bool       // tasks are no longer run
}

// A loopSocket is a socket registered with the loop's epoll instance: a client
// connection or an upstream connection.
type loopSocket struct {
	fd          int
	serial      uint32           // distinguishes it from earlier sockets with the same fd
	conn        *clientConn      // nil: an idle upstream connection
	upstream    *router.Upstream // nil: a client connection
	reused      bool
	readable    bool // there may be something to read
	peerClosed  bool // the peer has closed the connection or its sending half
	idleSince   time.Duration
	partialHead []byte // incomplete head of a response
}

// A scratch has the buffers for one event.
type scratch struct {
	out       []byte       // output to an instance or a client
	encrypted []byte       // output to a client with TLS
	in        []byte       // input
	res       message.Head // of a response
}

func newEventLoop(s *server) (*eventLoop, error) {
	l := &eventLoop{server: s, router: s.router, conns: map[*clientConn]struct{}{}, idleUpstreams: map[*router.Upstream][]*loopSocket{}}
	l.scratch = scratch{out: make([]byte, 0, smallBufferSize), in: make([]byte, responseBufferSize)}
	if err := l.openFDs(); err != nil {
		l.closeFDs()
		return nil, err
	}
	return l, nil
}

func (l *eventLoop) openFDs() (err error) {
	if l.epollFD, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	if l.wakeFD, err = unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC); err != nil {
		return os.NewSyscallError("eventfd", err)
	}
	if err = unix.Pipe2(l.splicePipe[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
		return os.NewSyscallError("pipe2", err)
	}

	_, _ = unix.FcntlInt(uintptr(l.splicePipe[1]), unix.F_SETPIPE_SZ, splicePipeSize) // a smaller pipe works too
	return os.NewSyscallError("epoll_ctl",
		unix.EpollCtl(l.epollFD, unix.EPOLL_CTL_ADD, l.wakeFD, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(l.wakeFD)}))
}

func (l *eventLoop) closeFDs() {
	for _, fd := range []int{l.wakeFD, l.epollFD, l.splicePipe[0], l.splicePipe[1]} {
		if fd > 0 {
			unix.Close(fd)
		}
	}
}

// post runs fn on the loop's thread. It returns false if the loop has ended.
func (l *eventLoop) post(fn func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.closed {
		return false
	}

	l.tasks = append(l.tasks, fn)
	if len(l.tasks) == 1 {
		_, _ = unix.Write(l.wakeFD, []byte{1, 0, 0, 0, 0, 0, 0, 0}) // the counter can't overflow
	}
	return true
}

// run handles events until stopping is set.
func (l *eventLoop) run() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer l.close()

	events := make([]unix.EpollEvent, maxLoopEvents)
	for !l.stopping {
		for i := range l.waitForEvents(events) {
			l.handleEvent(&events[i])
		}
		l.resumeReads()
	}
}

// checkTimeouts closes client and idle upstream connections that exceeded a timeout.
func (l *eventLoop) checkTimeouts() {
	l.now = l.router.Now()
	l.wasBusy = l.rounds > busyRounds
	l.rounds = 0
	for c := range l.conns {
		l.checkConnTimeouts(c)
	}
	l.closeExpiredUpstreams()
	l.inUse.Store(l.wasBusy || len(l.conns) > 0 || len(l.idleUpstreams) > 0)
}

func (l *eventLoop) handleEvent(e *unix.EpollEvent) {
	if int(e.Fd) == l.wakeFD {
		l.runTasks()
		return
	}
	if int(e.Fd) >= len(l.sockets) {
		return
	}

	sock := l.sockets[e.Fd]
	if sock == nil || sock.serial != uint32(e.Pad) {
		return // closed while handling an earlier event
	}
	if e.Events&(unix.EPOLLIN|unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		sock.readable = true
		sock.peerClosed = sock.peerClosed || e.Events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0
	}
	l.handleSocket(sock)
}

// handleSocket continues the work that depends on sock.
func (l *eventLoop) handleSocket(sock *loopSocket) {
	c := sock.conn
	defer l.recoverPanic(c)

	l.now = l.router.Now()
	switch {
	case c == nil:
		if sock.readable { // no request was sent, so the instance has closed it
			sock.upstream.ClosedWithoutNotice()
			l.removeIdleUpstream(sock)
		}
	case sock == c.socket:
		l.handleClientEvent(c)
	default:
		l.handleUpstreamEvent(c)
	}
}

// resumeReads continues with long responses.
func (l *eventLoop) resumeReads() {
	all := l.pendingReads
	l.pendingReads = nil
	for _, sock := range all {
		if l.sockets[sock.fd] == sock {
			l.handleSocket(sock)
		}
	}
}

// recoverPanic closes a connection whose request caused a panic, so that all others
// continue.
func (l *eventLoop) recoverPanic(c *clientConn) {
	p := recover()
	if p == nil {
		return
	}

	l.router.Log.Error("panic while handling a request", "panic", p, "stack", string(debug.Stack()))
	if _, open := l.conns[c]; !open {
		return
	}

	l.closeUpstream(c)
	c.proxyReq.Done()
	c.proxyReq.Unhold()
	l.closeConn(c)
}

// runTasks runs the posted functions.
func (l *eventLoop) runTasks() {
	var count [8]byte
	_, _ = unix.Read(l.wakeFD, count[:])
	l.mu.Lock()
	all := l.tasks
	l.tasks = nil
	l.mu.Unlock()
	for _, fn := range all {
		fn()
	}
}

// register adds a socket to the loop. It closes fd if that fails.
func (l *eventLoop) register(fd int, c *clientConn) (*loopSocket, error) {
	l.lastSerial++
	sock := &loopSocket{fd: fd, serial: l.lastSerial, conn: c}
	e := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET, Fd: int32(fd), Pad: int32(sock.serial)}
	if err := unix.EpollCtl(l.epollFD, unix.EPOLL_CTL_ADD, fd, &e); err != nil {
		unix.Close(fd)
		return nil, os.NewSyscallError("epoll_ctl", err)
	}

	for fd >= len(l.sockets) {
		l.sockets = append(l.sockets, make([]*loopSocket, max(64, len(l.sockets)))...)
	}

	l.sockets[fd] = sock
	return sock, nil
}

// closeSocket closes a socket, unless it is already closed.
func (l *eventLoop) closeSocket(sock *loopSocket) {
	if l.sockets[sock.fd] == sock {
		l.sockets[sock.fd] = nil
		unix.Close(sock.fd) // this also removes it from epoll
	}
}

// unregister removes a socket from the loop without closing it.
func (l *eventLoop) unregister(sock *loopSocket) (fd int) {
	l.sockets[sock.fd] = nil
	_ = unix.EpollCtl(l.epollFD, unix.EPOLL_CTL_DEL, sock.fd, nil) // can't fail for a registered socket
	return sock.fd
}

// addConn takes ownership of a client connection. c.buf has data that was already read.
func (l *eventLoop) addConn(fd int, c *clientConn) {
	l.now = l.router.Now()
	c.setPhase(phaseIdle, l.now)
	if l.server.draining.Load() {
		c.closeAt = l.now + drainGracePeriod
	}
	l.conns[c] = struct{}{}
	l.inUse.Store(true)
	var err error
	if c.socket, err = l.register(fd, c); err != nil {
		l.router.Log.Warn("adding a connection to the event loop failed", "err", err)
		l.forgetConn(c)
		return
	}

	c.slot.OnEvict(func() { l.post(func() { l.evict(c) }) })
	c.socket.readable = c.tls != nil // its handshake may have read the first request
	l.nextRequest(c)
}

// getBuffer returns an empty buffer for the input of a client; putBuffer recycles it.
func (l *eventLoop) getBuffer() []byte {
	if n := len(l.freeBuffers); n > 0 {
		b := l.freeBuffers[n-1]
		l.freeBuffers = l.freeBuffers[:n-1]
		return b
	}
	return make([]byte, 0, smallBufferSize)
}

func (l *eventLoop) putBuffer(b []byte) {
	if len(l.freeBuffers) < maxLoopEvents && cap(b) == smallBufferSize {
		l.freeBuffers = append(l.freeBuffers, b[:0])
	}
}

// close closes all connections after the loop has stopped.
func (l *eventLoop) close() {
	l.mu.Lock()
	l.closed = true
	tasks := l.tasks
	l.tasks = nil
	l.mu.Unlock()

	for _, fn := range tasks {
		fn()
	}
	for c := range l.conns {
		l.abortConn(c)
	}

	for up := range l.idleUpstreams {
		l.closeIdleUpstreams(up)
	}
	l.closeFDs()
}

// drain makes idle connections close after drainGracePeriod. The client may have sent a
// request before it could notice that the server is draining, and that request must still
// be served.
func (l *eventLoop) drain() {
	closeAt := l.router.Now() + drainGracePeriod
	for c := range l.conns {
		c.closeAt = closeAt
	}
}
