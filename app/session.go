package app

import (
	"encoding/json"
	"net"
	"strconv"
	"strings"
)

// SessionKind is what a session does inside an instance.
type SessionKind string

// Kinds of sessions.
const (
	SessionExec   SessionKind = "exec"   // run Command without a shell
	SessionShell  SessionKind = "shell"  // run ShellLine in a shell, or an interactive shell if it is empty
	SessionSFTP   SessionKind = "sftp"   // serve SFTP
	SessionRead   SessionKind = "read"   // send Path as a tar stream on ChanStdout
	SessionWrite  SessionKind = "write"  // unpack the tar stream from ChanStdin to Path
	SessionDial   SessionKind = "dial"   // connect to Host and Port as seen from the instance
	SessionListen SessionKind = "listen" // listen on Host and Port in the instance and announce each connection
	SessionAccept SessionKind = "accept" // accept connection ConnID, which a SessionListen session announced
	SessionAttach SessionKind = "attach" // connect to the input and output of the main process of a Compose service
	SessionTop    SessionKind = "top"    // list the processes on ChanStdout: a line for each, with tabs between the columns of ps -f

	// Only the brain itself opens these, in no container:

	SessionSendVolume    SessionKind = "send-volume"    // send Volume on ChanStdout, packed
	SessionReceiveVolume SessionKind = "receive-volume" // make Volume from ChanStdin
	SessionMeasureVolume SessionKind = "measure-volume" // report the size of Volume as SessionControl.Progress
	SessionRenameVolume  SessionKind = "rename-volume"  // name the directory of Volume after its key
	SessionMakeRoom      SessionKind = "make-room"      // end with SessionNoRoomCode unless Volume fits on the disk

	// SessionCheckConnections is opened once other cells can connect to the cell's stand-ins for containers. It then reads
	// their subnets by ID from ChanStdin, and sends a ConnectionCheck on ChanStdout, both as JSON.
	SessionCheckConnections SessionKind = "check-connections"
)

// Limits of a SessionRequest.
const (
	MaxSessionArgs         = 512
	MaxSessionRequestBytes = 64 << 10 // as JSON
	MaxTerminalSize        = 2000     // columns or rows
)

// A SessionRequest describes what a session should do.
type SessionRequest struct {
	Kind       SessionKind  `json:"kind"`
	Command    []string     `json:"command,omitempty"` // for SessionExec: the program and its arguments
	ShellLine  string       `json:"line,omitempty"`    // command line for the shell
	Path       string       `json:"path,omitempty"`    // absolute, or relative to the app's working directory
	KeepOwners bool         `json:"owners,omitempty"`  // for SessionWrite: keep the tar stream's owners; false: the app's user owns all
	Changes    bool         `json:"changes,omitempty"` // for SessionWrite: the stream has changes to absolute paths, as watch sends them
	KeepLink   bool         `json:"link,omitempty"`    // for copies: if the source is a symbolic link, copy it instead of its target
	Detach     bool         `json:"detach,omitempty"`  // for SessionExec: end once the command has started, and discard its output
	Env        []string     `json:"env,omitempty"`     // NAME=value, in addition to the app's own
	User       string       `json:"user,omitempty"`    // for commands and copies, in the format of Spec.User; empty: the app's
	Dir        string       `json:"dir,omitempty"`     // for SessionExec: working directory; empty: the app's
	TTY        bool         `json:"tty,omitempty"`     // allocate a terminal; standard error then arrives on ChanStdout
	Term       string       `json:"term,omitempty"`    // terminal type, such as xterm
	Size       TerminalSize `json:"size,omitzero"`
	Host       string       `json:"host,omitempty"` // for SessionDial and SessionListen
	Port       int          `json:"port,omitempty"` // 0: any free port, for SessionListen only
	ConnID     string       `json:"conn,omitempty"` // for SessionAccept

	Sync *VolumeSync `json:"sync,omitempty"` // for SessionSyncVolumes

	Snapshots *SnapshotOrder `json:"snapshots,omitempty"` // for SessionSnapshots

	Volume *VolumeTransfer `json:"volume,omitempty"`
	Backup *BackupOrder    `json:"backup,omitempty"` // for SessionBackUp and SessionRestore
}

// TerminalSize is the size of a terminal in characters; 0: unknown.
type TerminalSize struct {
	Cols int `json:"cols"` // columns
	Rows int `json:"rows"` // lines
}

// A PendingSession is a session that is waiting for its cell to connect.
type PendingSession struct {
	ID      string         `json:"id"` // globally unique and not guessable
	App     string         `json:"app"`
	GUID    string         `json:"guid"` // of the container
	Request SessionRequest `json:"request"`

	Stopped string `json:"stopped,omitempty"` // in place of GUID, for copies: the placement of a container that has no process
}

// A SessionSpec describes a session to open.
type SessionSpec struct {
	Actor    string // user who requested it
	Target   Instance
	Request  SessionRequest
	NoEvents bool // internal to lattice: emit no events for it
}

// A Channel identifies a stream within a session's connection.
type Channel byte

// Channels. An empty frame closes one of the first three; on ChanControl it
// is a heartbeat.
const (
	ChanStdin   Channel = 0 // to the instance: standard input, or data of a forwarded connection
	ChanStdout  Channel = 1 // from the instance: standard output, or data of a forwarded connection
	ChanStderr  Channel = 2 // from the instance: standard error
	ChanControl Channel = 3 // first a SessionRequest to the instance, then SessionControl messages in both directions
	ChanEnd     Channel = 4 // from the instance: SessionEnd, always the last frame
)

// MaxFrame is the maximum size of frames we send. We accept up to
// MaxReceivedFrame from clients that use larger ones.
const (
	MaxFrame         = 32 << 10
	MaxReceivedFrame = 1 << 20
)

// A SessionControl is a control message. Exactly one field is set.
type SessionControl struct {
	Resize *TerminalSize `json:"resize,omitempty"` // to the instance
	Signal string        `json:"signal,omitempty"` // to the instance: INT, TERM, …; sent to the program and its children

	// from the instance, once: the program started, the connection is established or the port is open
	Opened   *SessionOpened   `json:"opened,omitempty"`
	Accepted *SessionAccepted `json:"accepted,omitempty"` // from the instance: a SessionListen session has a new connection
	Progress int64            `json:"progress,omitempty"` // from the cell: bytes of the volume that were read so far
	Synced   string           `json:"synced,omitempty"`   // from the cell: the snapshot that a SessionSyncVolumes has sent
}

// SessionOpened reports that a session is open.
type SessionOpened struct {
	Port int `json:"port,omitempty"` // port a SessionListen session listens on
}

// SessionAccepted announces a connection. It must be accepted soon with a
// SessionAccept session.
type SessionAccepted struct {
	ConnID     string `json:"conn"` // for SessionRequest.ConnID
	RemoteAddr string `json:"from"` // ip:port of the client
}

// A SessionEnd is the result of a session.
type SessionEnd struct {
	Code   int    `json:"code"`             // exit code; 128+n: killed by signal n; 127: command not found
	Reason string `json:"reason,omitempty"` // set unless the program simply exited
}

// SessionFailedCode is the Code of a session that ended without a program's
// exit code.
const SessionFailedCode = 255

// SessionNoRoomCode is the Code of a SessionMakeRoom session whose volume doesn't fit.
const SessionNoRoomCode = 28

// ParseSessionRequest decodes and validates a request.
func ParseSessionRequest(b []byte) (SessionRequest, error) {
	var r SessionRequest
	if len(b) > MaxSessionRequestBytes {
		return r, Invalid("the session request is too large: %d bytes (maximum %d)", len(b), MaxSessionRequestBytes)
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, Invalid("the first frame of a session must be a JSON request: %v", err)
	}
	return r, r.Validate()
}

// Validate returns an ErrInvalid if r is malformed.
func (r SessionRequest) Validate() error {
	switch {
	case len(r.Command) > MaxSessionArgs || len(r.Env) > MaxSessionArgs:
		return Invalid("too many arguments or variables for a session: the limits are %d and %d", MaxSessionArgs, MaxSessionArgs)
	case r.Size.Cols < 0 || r.Size.Rows < 0 || r.Size.Cols > MaxTerminalSize || r.Size.Rows > MaxTerminalSize:
		return Invalid("invalid terminal size: the limit is %d columns and rows", MaxTerminalSize)
	case r.hasNUL():
		return Invalid("a session request can't contain NUL bytes")
	}
	for _, e := range r.Env {
		if name, _, ok := strings.Cut(e, "="); !ok || !isEnvName(name) {
			return Invalid("invalid variable %.40q: use NAME=value", e)
		}
	}
	if r.User != "" && !isUserSpec(r.User) {
		return Invalid("user %s must be NAME, NAME:GROUP, UID or UID:GID", quote(r.User))
	}
	if r.Dir != "" && (!strings.HasPrefix(r.Dir, "/") || len(r.Dir) > MaxPathBytes) {
		return Invalid("working directory %s must be an absolute path such as /app", quote(r.Dir))
	}
	return r.validateKind()
}

func (r SessionRequest) hasNUL() bool {
	for _, list := range [][]string{r.Command, r.Env, {r.ShellLine, r.Path, r.Term, r.Host, r.Dir}} {
		for _, s := range list {
			if hasNUL(s) {
				return true
			}
		}
	}
	return false
}

func (r SessionRequest) validateKind() error {
	switch r.Kind {
	case SessionExec:
		if len(r.Command) == 0 || r.Command[0] == "" {
			return Invalid("no command: name a program to run")
		}
	case SessionShell, SessionSFTP, SessionAttach, SessionTop:
	case SessionRead, SessionWrite:
		if r.Path == "" {
			return Invalid("no path: name a file or directory")
		}
	case SessionDial, SessionListen:
		least := 1
		if r.Kind == SessionListen {
			least = 0
		}
		if r.Port < least || r.Port > 65535 || len(r.Host) > maxHostBytes {
			return Invalid("invalid address: host %q, port %d: ports are 1 to 65535", r.Host, r.Port)
		}
	case SessionAccept:
		if r.ConnID == "" {
			return Invalid("no connection ID to accept")
		}
	default:
		return Invalid("unknown kind of session %.40q", string(r.Kind))
	}
	return nil
}

// Summary describes the session in a word or two without revealing secrets:
// of a command, it shows only the first word.
func (r SessionRequest) Summary() string {
	first := r.ShellLine
	switch r.Kind {
	case SessionExec:
		first = r.Command[0]
	case SessionDial, SessionListen:
		return string(r.Kind) + " " + net.JoinHostPort(r.Host, strconv.Itoa(r.Port))
	case SessionRead, SessionWrite:
		return string(r.Kind) + " " + r.Path
	}
	for word := range strings.FieldsSeq(first) {
		if !strings.Contains(word, "=") { // skip variable assignments, which may contain secrets
			return string(r.Kind) + " " + word
		}
	}
	return string(r.Kind)
}
