package deploys

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/api/server"
	"lattice/app"
	"lattice/apply/source"
	"lattice/internal/diskspace"
	"lattice/internal/oomscore"
	"lattice/internal/safefs"
	"lattice/scheduler/volumes"
)

const (
	childName  = "lattice-deploy" // as the first argument, makes this program the child
	socketName = ".api"           // in the child's root
	nobody     = 65534

	childMemory = 768 << 20        // bytes
	childCPU    = 10 * time.Minute // of processor time
	cancelGrace = 15 * time.Second // for the child to cancel its build
)

// resultPath is where the child reports at its socket. The body is a result.
const resultPath = "/deploy/result"

// A job is the order that the child reads from standard input. The child stops when that input is closed. The files
// come as file descriptor 3.
type job struct {
	Deploy          app.Release
	FormerSelection app.Selection     // see Request
	LeaveData       []string          // see Request
	Images          map[string]string // see Request
	NoFiles         bool
	Variables       app.ProjectVariables
	StoredSource    *app.ReleaseSource // see Request.again
	Prune, Preview  bool
	Reset           bool
	Rehearse        *bool
	Hold            hold
	Blanks          source.Blanks
}

// A result is the child's final report.
type result struct {
	app.DeployPlan // unless it is a preview, only with Error
	Temporary      bool
	URLs           []string

	Fingerprints fingerprints
	RolledBack   bool     // the project stays rolled back
	Held         []string // the apps that stay rolled back
}

// A childError is the error in a result.
type childError struct{ result }

func (e *childError) Error() string { return e.result.Error }

// runChild runs the engine in a child process. For a preview, the child only plans.
func (r *Runner) runChild(ctx context.Context, d app.Release, req Request, out io.Writer, preview bool) (result, error) {
	vars, err := r.variablesFor(d, req)
	if err != nil {
		return result{}, err
	}

	root := filepath.Join(r.cfg.Dir, d.ID)
	defer func() {
		if err := safefs.RemoveAll(root); err != nil {
			r.cfg.Log.Warn("can't delete the files of a deploy", "deploy", d.ID, "err", err)
		}
	}()

	ln, err := makeRoot(root)
	if err != nil {
		return result{}, fmt.Errorf("create the directory of the deploy: %w", err)
	}

	rehearsal := &rehearsalHost{runner: r, deploy: d, out: out}
	link := &childLink{api: r.api, rehearsal: rehearsal}
	requests := server.WithInternalCaller(volumes.KeepingData(r.term), func() (app.Principal, error) {
		return rehearsal.admit(r.callerFor(d, req.storedSource))
	})
	srv := &http.Server{
		Handler:           link,
		BaseContext:       func(net.Listener) context.Context { return requests },
		ReadHeaderTimeout: time.Minute,
		ErrorLog:          slog.NewLogLogger(r.cfg.Log.Handler(), slog.LevelDebug),
	}
	go srv.Serve(ln)
	defer srv.Close()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	files, toChild, err := os.Pipe()
	if err != nil {
		return result{}, err
	}

	var sending sync.WaitGroup
	sending.Go(func() {
		defer toChild.Close()
		if err := r.sendFiles(ctx, req, toChild); err != nil && !errors.Is(err, syscall.EPIPE) { // then the child says why
			cancel(err)
		}
	})

	j := job{
		Deploy:       d,
		Variables:    vars,
		StoredSource: req.storedSource,
		Images:       req.Images,
		NoFiles:      req.NoFiles,
		Prune:        req.Prune,
		Reset:        req.Reset,
		Rehearse:     req.Rehearse,
		Preview:      preview,
		Hold:         r.holdFor(d, req),
		Blanks:       req.Blanks,
		LeaveData:    req.LeaveData,
	}
	j.FormerSelection = req.formerSelection
	err = runProcess(ctx, root, j, files, out)
	cause := context.Cause(ctx)
	cancel(nil)
	sending.Wait()

	switch res := link.close(); {
	case res != nil && (res.Error == "" || cause == nil):
		return *res, nil
	case cause != nil:
		return result{}, cause
	}
	if err != nil {
		return result{}, err
	}
	return result{}, errors.New("the deploy engine has ended without a result: please report this bug")
}

// sendFiles writes the files of a request for the child.
func (r *Runner) sendFiles(ctx context.Context, req Request, to io.Writer) error {
	from, w := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		w.CloseWithError(req.Tar(ctx, w))
	}()
	defer context.AfterFunc(ctx, func() { from.CloseWithError(ctx.Err()) })()

	buffered := bufio.NewWriterSize(to, 64<<10)
	err := copyFiles(buffered, r.cfg.Disk.Reader(ctx, from, r.cfg.Dir))
	from.Close()
	<-written
	flushErr := buffered.Flush()
	switch err = cmp.Or(err, flushErr); {
	case err == nil, errors.Is(err, app.ErrInvalid):
		return err
	case errors.Is(err, diskspace.ErrFull):
		return fmt.Errorf("the files to deploy don't fit on the brain: %w; free up space there, or leave files out with .gitignore", err)
	}
	return fmt.Errorf("read the files to deploy: %w", err)
}

// copyFiles copies a tar archive, and marks its end. A stream that has failed gets no mark, so that it doesn't look complete.
func copyFiles(to io.Writer, from io.Reader) error {
	if err := copyTar(to, from); err != nil {
		return err
	}
	_, err := io.WriteString(to, endOfFiles)
	return err
}

// endOfFiles follows the tar stream, which by itself may end after any file.
const endOfFiles = "complete"

// makeRoot creates the child's root directory, and the socket in it.
func makeRoot(root string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Join(root, "etc"), 0o700); err != nil {
		return nil, err
	}

	for _, name := range []string{"/etc/localtime", "/etc/timezone"} { // many Compose files mount these files, which aren't secret
		if content, err := os.ReadFile(name); err == nil {
			path := filepath.Join(root, name)
			if err := os.WriteFile(path, content, 0o644); err != nil {
				return nil, err
			}
			if err := os.Chmod(path, 0o644); err != nil { // whatever the umask is
				return nil, err
			}
		}
	}

	dir, err := os.Open(root)
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), socketName)}) // root may be too long
	if err != nil {
		return nil, err
	}

	ln.SetUnlinkOnClose(false)
	if os.Geteuid() != 0 {
		return ln, nil
	}
	for _, name := range []string{socketName, "etc", "."} {
		if err := os.Chown(filepath.Join(root, name), nobody, nobody); err != nil {
			ln.Close()
			return nil, err
		}
	}
	return ln, nil
}

// runProcess runs the child to its end, and closes files.
func runProcess(ctx context.Context, root string, j job, files *os.File, out io.Writer) error {
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	crash := &firstBytes{}
	cmd.Args = []string{childName}
	cmd.Env = []string{}
	cmd.Dir = root
	cmd.Stdout = out
	cmd.Stderr = crash
	cmd.ExtraFiles = []*os.File{files}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: syscall.CLONE_NEWNET}
	uid := os.Geteuid()
	gid := os.Getegid()
	attr := cmd.SysProcAttr

	if uid != 0 {
		attr.Cloneflags = attr.Cloneflags | syscall.CLONE_NEWUSER
		attr.AmbientCaps = []uintptr{unix.CAP_SYS_CHROOT}
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: uid, HostID: uid, Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: gid, HostID: gid, Size: 1}}
	}

	stdin, err := cmd.StdinPipe()
	if err == nil {
		cmd.Cancel = stdin.Close
		cmd.WaitDelay = cancelGrace
		err = cmd.Start()
	}
	files.Close()
	if err != nil {
		return fmt.Errorf("start the deploy engine in a sandbox, for which the brain needs root or user namespaces "+
			"(under systemd, 'lattice install' brings its unit up to date): %w", err)
	}

	_ = json.NewEncoder(stdin).Encode(j) // if the child has ended, Wait says why
	if err = cmd.Wait(); err == nil {
		return nil
	}

	reason, _, _ := strings.Cut(strings.TrimSpace(string(*crash)), "\n")
	if cmd.ProcessState.ExitCode() < 0 || strings.Contains(reason, "memory") {
		return app.Invalid("reading the files takes too much memory or time (%v): simplify them", err)
	}
	return fmt.Errorf("the deploy engine has failed: %s", cmp.Or(reason, err.Error()))
}

// firstBytes is a writer that keeps the beginning of the output.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxErrorBytes-len(*b))]...)
	return len(p), nil
}

// A childLink serves the socket of one child.
type childLink struct {
	api, rehearsal http.Handler

	mu     sync.RWMutex // held for reading during requests that change something, so that none ends after close
	closed bool
	result *result
}

func (l *childLink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == openRehearsalPath || r.URL.Path == closeRehearsalPath {
		l.rehearsal.ServeHTTP(w, r)
		return
	}

	own := r.URL.Path == resultPath
	if own {
		l.mu.Lock()
		defer l.mu.Unlock()
	} else if r.Method != http.MethodGet {
		l.mu.RLock()
		defer l.mu.RUnlock()
	} else {
		l.api.ServeHTTP(w, r)
		return
	}

	var err error
	body := json.NewDecoder(io.LimitReader(r.Body, 4<<20))
	switch {
	case l.closed:
		err = errors.New("the deploy has ended")
	case !own:
		l.api.ServeHTTP(w, r)
	default:
		err = body.Decode(&l.result)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// close waits for the changes that are under way, refuses further changes, and returns the child's result or nil.
func (l *childLink) close() *result {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	return l.result
}

// confine makes the working directory the root of this process, sets resource limits, and drops privileges.
func confine() error {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}

	var dataKB uint64 // the race detector reserves a lot
	if _, rest, _ := strings.Cut(string(status), "VmData:"); rest != "" {
		_, _ = fmt.Sscan(rest, &dataKB)
	}

	debug.SetMemoryLimit(childMemory / 2)
	limit := func(what int, n uint64) error { return unix.Setrlimit(what, &unix.Rlimit{Cur: n, Max: n}) }
	_ = oomscore.Set(oomscore.Self, oomscore.Max) // the limit holds without it

	if err := limit(unix.RLIMIT_DATA, dataKB<<10+childMemory); err != nil {
		return err
	}
	if err := limit(unix.RLIMIT_CPU, uint64(childCPU.Seconds())); err != nil {
		return err
	}
	if err := limit(unix.RLIMIT_CORE, 0); err != nil {
		return err
	}
	if err := syscall.Chroot("."); err != nil {
		return err
	}
	err = os.Chdir("/")
	if err != nil {
		return err
	}

	syscall.Umask(0o022)
	if os.Geteuid() == 0 {
		if err := syscall.Setgroups(nil); err != nil {
			return err
		}
		if err := syscall.Setgid(nobody); err != nil {
			return err
		}
		return syscall.Setuid(nobody)
	}
	return nil // the process only has the capability for chroot, in a user namespace
}
