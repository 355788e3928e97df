package sessions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"

	"lattice/app"
)

// Sessions in which a cell runs restic. The cell reaches the repository only through the session; see BackupLink.
const (
	// KindBackUp saves each of BackupOrder.Sources as a restic snapshot. The cell
	//
	//   1. uploads or copies as much as possible while the instances run, and calls BackupLink.Await;
	//   2. with Stop, waits until no container uses the volumes; otherwise pauses their users, if necessary or if Together is set;
	//   3. with Together, calls BackupLink.Await again, for no longer than MaxPause;
	//   4. takes snapshots or copies the rest, resumes the instances, and reports Captured;
	//   5. runs restic for each source.
	//
	// The brain adds the snapshots to the repository only when the session has ended without an error.
	KindBackUp Kind = "back-up"

	// KindRestore makes the new volume Request.Volume from BackupOrder.Snapshot, completely or not at all.
	KindRestore Kind = "restore"
)

// BackupBytesTag is the prefix of the only tag that a cell adds to a snapshot. The rest of the tag is the space that a
// restore needs, in bytes.
const BackupBytesTag = "bytes="

// A BackupOrder tells a cell which data to back up or restore.
type BackupOrder struct {
	Project  string `json:"project"`                // the project that owns the repository
	Password string `json:"password" secret:"true"` // opens that repository, and no other

	Snapshot string `json:"snapshot,omitempty"` // for KindRestore: restic's ID; for KindFork: the name of the new snapshots
	AsImage  bool   `json:"as_image,omitempty"` // for KindRestore: the new volume can have snapshots

	// ForFork is set for a KindRestore that turns the backup of a mounted directory into a fork's volume.
	ForFork *BackupSource `json:"for_fork,omitempty"`

	Sources  []BackupSource `json:"sources,omitempty"`   // the data to back up, all at the same point in time
	MaxPause app.Duration   `json:"max_pause,omitempty"` // as in BackupOptions
	Stop     bool           `json:"stop,omitempty"`      // the brain stops the users of volumes, but not of directories
	Together bool           `json:"together,omitempty"`  // other cells back up their volumes at the same moment
}

// A BackupSource is a volume or a mounted directory to back up.
type BackupSource struct {
	ID        string        `json:"id,omitempty"`       // of the volume; empty for a directory
	Key       app.VolumeKey `json:"key,omitzero"`       // of the volume
	Directory app.Volume    `json:"directory,omitzero"` // the directory as mounted by an app in the project, including the Grant

	Tags   []string `json:"tags"`             // for restic's --tag
	Parent string   `json:"parent,omitempty"` // for restic's --parent: the previous snapshot of the source

	Fork ForkCopy `json:"fork,omitzero"` // zero in a backup
}

// A BackupReport is a message in a KindBackUp or KindRestore.
type BackupReport struct {
	Waiting  bool `json:"waiting,omitempty"`  // from the cell: the cell is waiting in BackupLink.Await
	Proceed  bool `json:"proceed,omitempty"`  // from the brain: all cells are waiting, and may continue
	Captured bool `json:"captured,omitempty"` // from the cell: instances may use the volumes again

	Warning string `json:"warning,omitempty"` // from the cell: a sentence for the user about data that was left out

	Done  int64 `json:"done,omitempty"`  // from the cell: bytes that restic has read or restored, of all sources
	Total int64 `json:"total,omitempty"` // the total number of bytes; 0 if unknown

	// With Captured in a KindFork, by the ID in ForkCopy.To:
	Images []string `json:"images,omitempty"` // the sources that have got a snapshot instead of a copy
	Files  []string `json:"files,omitempty"`  // the sources that are regular files
}

// A BackupLink is an endpoint of a KindBackUp or KindRestore session. The link carries BackupReports on ChanStderr, and
// an HTTP/2 connection from the cell to the repository on ChanStdout and ChanStdin. HTTP/2 has flow control, so both
// ends keep reading the session while the storage stalls. A BackupLink is safe for concurrent use.
type BackupLink struct {
	session Conn
	conn    net.Conn
	proceed chan struct{}
	ctx     context.Context
}

// errSessionComplete ends a BackupLink whose cell has succeeded.
var errSessionComplete = errors.New("the session is complete")

// CellBackupLink returns the cell's end of a link. After the call, only the link may receive from the session. The
// returned context ends with ctx, or when the session breaks; cancel ctx when the work is done.
func CellBackupLink(ctx context.Context, session Conn) (*BackupLink, context.Context) {
	l := newBackupLink(ctx, session, ChanStdout, ChanStdin, nil)
	return l, l.ctx
}

// ServeBackupLink runs the brain's end of a link. The cell's requests go to repository, and the cell's reports to
// report, which must not block. ServeBackupLink returns the session's error, if any, once the session has ended and no
// request is being served.
func ServeBackupLink(ctx context.Context, session Conn, repository http.Handler, report func(BackupReport)) error {
	l := newBackupLink(ctx, session, ChanStdin, ChanStdout, report)
	var serving sync.RWMutex
	srv := &http.Server{
		Protocols:   unencryptedHTTP2(),
		BaseContext: func(net.Listener) context.Context { return l.ctx },
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: 16, MaxReceiveBufferPerConnection: 4<<20 - 1, MaxReceiveBufferPerStream: 512 << 10},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serving.RLock()
			defer serving.RUnlock()
			if l.ctx.Err() == nil {
				repository.ServeHTTP(w, r)
			}
		}),
	}

	_ = srv.Serve(&linkListener{link: l}) // fails when the link ends
	serving.Lock()
	defer serving.Unlock()

	if err := context.Cause(l.ctx); !errors.Is(err, errSessionComplete) {
		return err
	}
	return nil
}

func newBackupLink(ctx context.Context, session Conn, out, in Channel, report func(BackupReport)) *BackupLink {
	ctx, end := context.WithCancelCause(ctx)
	ours, theirs := net.Pipe()
	l := &BackupLink{session: session, conn: ours, proceed: make(chan struct{}, 2), ctx: ctx}
	context.AfterFunc(ctx, func() { theirs.Close() })
	go func() { _ = SendStream(session, out, theirs) }() // if it fails, receiving does too, and knows why
	go func() { end(l.receive(in, theirs, report)) }()
	return l
}

// receive handles the other end's frames until the session ends, and returns why it has.
func (l *BackupLink) receive(in Channel, to io.WriteCloser, report func(BackupReport)) error {
	for {
		ch, data, err := l.session.Receive()
		var r BackupReport
		switch {
		case err != nil:
			return err
		case ch == ChanEnd:
			return cmp.Or(endError(data), errSessionComplete)
		case ch == in && len(data) == 0:
			to.Close()
		case ch == in:
			_, _ = to.Write(data) // fails if HTTP is done; the end of the session is still to come
		case ch != ChanStderr || json.Unmarshal(data, &r) != nil:
		case report != nil:
			report(r)
		case r.Proceed && len(l.proceed) < cap(l.proceed):
			l.proceed <- struct{}{}
		}
	}
}

// SendBackupReport sends a message to the other end of a BackupLink.
func SendBackupReport(session Conn, r BackupReport) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return session.Send(ChanStderr, data)
}

// Report sends a message to the brain.
func (l *BackupLink) Report(r BackupReport) error { return SendBackupReport(l.session, r) }

// Await blocks until every cell in the backup has called Await as often as this cell, or has failed.
func (l *BackupLink) Await(ctx context.Context) error {
	if err := l.Report(BackupReport{Waiting: true}); err != nil {
		return err
	}

	select {
	case <-l.proceed:
		return nil
	case <-l.ctx.Done():
		return context.Cause(l.ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Repository returns a handler that forwards restic's REST requests to the brain. Repository must be called only once.
func (l *BackupLink) Repository() http.Handler {
	conns := make(chan net.Conn, 1)
	conns <- l.conn
	close(conns)

	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "brain" },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
		Transport: &http.Transport{
			Protocols:          unencryptedHTTP2(),
			MaxConnsPerHost:    1,
			DisableCompression: true,
			HTTP2:              &http.HTTP2Config{StrictMaxConcurrentRequests: true},
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				if c, ok := <-conns; ok {
					return c, nil
				}
				return nil, errors.New("lost the connection to the brain")
			},
		},
	}
}

func unencryptedHTTP2() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}

// A linkListener accepts the connection of a link, and then waits for its end.
type linkListener struct {
	link     *BackupLink
	accepted bool
}

func (l *linkListener) Accept() (net.Conn, error) {
	if !l.accepted {
		l.accepted = true
		return l.link.conn, nil
	}
	<-l.link.ctx.Done()
	return nil, net.ErrClosed
}

func (l *linkListener) Close() error   { return nil }
func (l *linkListener) Addr() net.Addr { return l.link.conn.LocalAddr() }
