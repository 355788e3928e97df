package sessions

import (
	"encoding/json"
	"net"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

// A Kind is the operation that a session performs inside an instance.
type Kind string

// Kinds of sessions.
const (
	KindExec   Kind = "exec"   // run Command without a shell
	KindShell  Kind = "shell"  // run ShellLine in a shell; without ShellLine, run an interactive shell
	KindSFTP   Kind = "sftp"   // serve SFTP
	KindRead   Kind = "read"   // send Path as a tar stream on ChanStdout
	KindWrite  Kind = "write"  // unpack the tar stream from ChanStdin to Path
	KindDial   Kind = "dial"   // connect to Host and Port as seen from the instance
	KindListen Kind = "listen" // listen on Host and Port in the instance and announce each connection
	KindAccept Kind = "accept" // accept connection ConnID, which a KindListen session announced
	KindAttach Kind = "attach" // connect to the input and output of the main process of a Compose service
	KindTop    Kind = "top"    // list the processes on ChanStdout: a line for each, with tabs between the columns of ps -f

	// Only the brain itself opens these, in no container:

	KindSendVolume    Kind = "send-volume"    // send Volume on ChanStdout, packed
	KindReceiveVolume Kind = "receive-volume" // make Volume from ChanStdin
	KindMeasureVolume Kind = "measure-volume" // report the size of Volume as Control.Progress
	KindRenameVolume  Kind = "rename-volume"  // rename the directory of Volume to match the volume's key
	KindMakeRoom      Kind = "make-room"      // end with NoRoomCode unless Volume fits on the disk

	// KindCheckConnections opens once other cells can connect to the cell's stand-ins for containers. The cell then
	// reads the other cells' subnets, by ID, from ChanStdin, and sends a ConnectionCheck on ChanStdout, both as JSON.
	KindCheckConnections Kind = "check-connections"
)

// Limits of a Request.
const (
	MaxArgs         = app.MaxExecArgs
	MaxRequestBytes = app.MaxExecBytes // as JSON
	MaxTerminalSize = 2000             // columns or rows
)

// A Request describes the operation that a session should perform.
type Request struct {
	Kind       Kind         `json:"kind"`
	Command    []string     `json:"command,omitempty"` // for KindExec: the program and arguments
	ShellLine  string       `json:"line,omitempty"`    // command line for the shell
	Path       string       `json:"path,omitempty"`    // absolute, or relative to the app's working directory
	KeepOwners bool         `json:"owners,omitempty"`  // for KindWrite: keep the tar stream's owners; false: the app's user owns all
	Changes    bool         `json:"changes,omitempty"` // for KindWrite: the stream holds changes to absolute paths, as sent by watch
	KeepLink   bool         `json:"link,omitempty"`    // for copies: don't follow a source that is a symbolic link
	Detach     bool         `json:"detach,omitempty"`  // for KindExec: end once the command has started, and discard the output
	Env        []string     `json:"env,omitempty"`     // NAME=value, in addition to the app's own
	User       string       `json:"user,omitempty"`    // for commands and copies, in the format of Spec.User; empty: the app's
	Dir        string       `json:"dir,omitempty"`     // for KindExec: working directory; empty: the app's
	TTY        bool         `json:"tty,omitempty"`     // allocate a terminal; standard error then arrives on ChanStdout
	Term       string       `json:"term,omitempty"`    // terminal type, such as xterm
	Size       TerminalSize `json:"size,omitzero"`
	Host       string       `json:"host,omitempty"` // for KindDial and KindListen
	Port       int          `json:"port,omitempty"` // 0: any free port, for KindListen only
	ConnID     string       `json:"conn,omitempty"` // for KindAccept

	// Background is for a KindExec that doesn't count as a use of the instance. It fails if the instance is asleep, and doesn't
	// restart the idle time, but an instance that is due to sleep waits for its end. Only the brain itself may set it.
	Background bool `json:"background,omitempty"`

	Sync *VolumeSync `json:"sync,omitempty"` // for KindSyncVolumes

	Snapshots *SnapshotOrder `json:"snapshots,omitempty"` // for KindSnapshots

	Volume *app.VolumeTransfer `json:"volume,omitempty"`
	Backup *BackupOrder        `json:"backup,omitempty"` // for KindBackUp, KindRestore and KindFork
}

// TerminalSize is the size of a terminal in characters; 0: unknown.
type TerminalSize struct {
	Cols int `json:"cols"` // columns
	Rows int `json:"rows"` // lines
}

// Pending describes a session that is waiting for the cell to connect.
type Pending struct {
	ID      string  `json:"id"` // globally unique and not guessable
	App     string  `json:"app"`
	GUID    string  `json:"guid"` // of the container
	Request Request `json:"request"`

	Stopped string `json:"stopped,omitempty"` // in place of GUID, for copies: the placement of a container that has no process
}

// A Spec describes a session to open.
type Spec struct {
	Actor    string // the user who requested the session
	Target   app.Instance
	Request  Request
	NoEvents bool // the session is internal to Lattice, and emits no events
}

// A Channel identifies a stream within a session's connection.
type Channel byte

// Channels. An empty frame closes ChanStdin, ChanStdout or ChanStderr, and is a heartbeat on ChanControl.
const (
	ChanStdin   Channel = 0 // to the instance: standard input, or data of a forwarded connection
	ChanStdout  Channel = 1 // from the instance: standard output, or data of a forwarded connection
	ChanStderr  Channel = 2 // from the instance: standard error
	ChanControl Channel = 3 // first a Request to the instance, then Control messages in both directions
	ChanEnd     Channel = 4 // from the instance: End, always the last frame
)

// MaxFrame is the maximum size of a sent frame. Frames of up to MaxReceivedFrame bytes are accepted from clients.
const (
	MaxFrame         = 32 << 10
	MaxReceivedFrame = 1 << 20
)

// A Control is a control message. Exactly one field is set.
type Control struct {
	Resize *TerminalSize `json:"resize,omitempty"` // to the instance
	Signal string        `json:"signal,omitempty"` // to the instance: INT, TERM, …; sent to the program and its children

	// from the instance, once: the program started, the connection is established or the port is open
	Opened   *Opened   `json:"opened,omitempty"`
	Accepted *Accepted `json:"accepted,omitempty"` // from the instance: a KindListen session has a new connection
	Progress int64     `json:"progress,omitempty"` // from the cell: bytes of the volume that were read so far
	Synced   string    `json:"synced,omitempty"`   // from the cell: the snapshot that a KindSyncVolumes has sent
}

// Opened reports that a session is open.
type Opened struct {
	Port int `json:"port,omitempty"` // port a KindListen session listens on
}

// Accepted announces a connection, which must be accepted soon with a KindAccept session.
type Accepted struct {
	ConnID     string `json:"conn"` // for Request.ConnID
	RemoteAddr string `json:"from"` // ip:port of the client
}

// A End is the result of a session.
type End struct {
	Code   int    `json:"code"`             // exit code; 128+n: killed by signal n; 127: command not found
	Reason string `json:"reason,omitempty"` // set unless the program simply exited
}

// FailedCode is the Code of a session that ended without a program's
// exit code.
const FailedCode = 255

// NoRoomCode is the Code of a KindMakeRoom session whose volume doesn't fit.
const NoRoomCode = 28

// ParseRequest decodes and validates a user's request.
func ParseRequest(b []byte) (Request, error) {
	var r Request
	if len(b) > MaxRequestBytes {
		return r, app.Invalid("the session request is too large: %d bytes (maximum %d)", len(b), MaxRequestBytes)
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, app.Invalid("the first frame of a session must be a JSON request: %v", err)
	}
	if r.Background {
		return r, app.Invalid("only Lattice itself can open a background session: remove \"background\" from the request")
	}
	return r, r.Validate()
}

// Validate returns an ErrInvalid if r is malformed.
func (r Request) Validate() error {
	switch {
	case len(r.Command) > MaxArgs || len(r.Env) > MaxArgs:
		return app.Invalid("too many arguments or variables for a session: the limits are %d and %d", MaxArgs, MaxArgs)
	case r.Size.Cols < 0 || r.Size.Rows < 0 || r.Size.Cols > MaxTerminalSize || r.Size.Rows > MaxTerminalSize:
		return app.Invalid("invalid terminal size: the limit is %d columns and rows", MaxTerminalSize)
	case r.hasNUL():
		return app.Invalid("a session request can't contain NUL bytes")
	}

	if err := app.ValidateCommandOptions(r.Env, r.User, r.Dir); err != nil {
		return err
	}
	return r.validateKind()
}

func (r Request) hasNUL() bool {
	for _, list := range [][]string{r.Command, r.Env, {r.ShellLine, r.Path, r.Term, r.Host, r.Dir}} {
		for _, s := range list {
			if strings.ContainsRune(s, 0) {
				return true
			}
		}
	}
	return false
}

func (r Request) validateKind() error {
	switch r.Kind {
	case KindExec:
		if len(r.Command) == 0 || r.Command[0] == "" {
			return app.Invalid("no command: name a program to run")
		}
	case KindShell, KindSFTP, KindAttach, KindTop:
	case KindRead, KindWrite:
		if r.Path == "" {
			return app.Invalid("no path: name a file or directory")
		}
	case KindDial, KindListen:
		least := 1
		if r.Kind == KindListen {
			least = 0
		}
		if r.Port < least || r.Port > 65535 || len(r.Host) > app.MaxHostBytes {
			return app.Invalid("invalid address: host %q, port %d: ports are 1 to 65535", r.Host, r.Port)
		}
	case KindAccept:
		if r.ConnID == "" {
			return app.Invalid("no connection ID to accept")
		}
	default:
		return app.Invalid("unknown kind of session %.40q", string(r.Kind))
	}

	return nil
}

// Summary describes the session in a word or two. To avoid revealing secrets, only the first word of a command is
// shown.
func (r Request) Summary() string {
	if r.IsDump() {
		return "database dump"
	}

	first := r.ShellLine
	switch r.Kind {
	case KindExec:
		first = r.Command[0]
	case KindDial, KindListen:
		return string(r.Kind) + " " + net.JoinHostPort(r.Host, strconv.Itoa(r.Port))
	case KindRead, KindWrite:
		return string(r.Kind) + " " + r.Path
	}

	for word := range strings.FieldsSeq(first) {
		if !strings.Contains(word, "=") { // skip variable assignments, which may contain secrets
			return string(r.Kind) + " " + word
		}
	}
	return string(r.Kind)
}

// DatabaseCommand returns the command that calls a function of a database's script, which is in the variable LATTICE_SCRIPT.
func DatabaseCommand(function string) []string {
	return []string{"sh", "-c", `eval "$LATTICE_SCRIPT"`, "sh", function}
}

// IsDump reports whether r is how ltc and the dashboard dump a database.
func (r Request) IsDump() bool {
	return r.Kind == KindExec && slices.Equal(r.Command, DatabaseCommand("dump"))
}

// ForHook returns the request that runs a hook.
func ForHook(h app.Hook) Request {
	return Request{Kind: KindExec, Command: h.Command, User: h.User, Dir: h.Dir, Env: h.Environ()}
}
