package cells

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"time"

	"lattice/app"
)

// Errors that a Runtime returns.
var (
	ErrImage         = errors.New("image")          // the image can't be pulled or used: unknown, access denied, registry unreachable
	ErrCommand       = errors.New("start command")  // the command doesn't exist or can't be executed
	ErrNotExecutable = errors.New("not executable") // also an ErrCommand: the file exists, but is a directory or lacks the x bit
	ErrMaybeStarted  = errors.New("may have run")   // the start failed, but the process may have run for a moment
)

// The paths of our programs inside containers; see cells/helper and cells/init. No image has files in /dev, so the
// mounts leave no trace in the writable layer.
const (
	HelperPath = "/dev/lattice-helper"
	InitPath   = "/dev/lattice-init"
)

// A Runtime runs containers on this host. Containers outlive this process: after a restart, List finds the containers
// again. Methods may be called concurrently, but not for the same GUID; Wait and Stop are exempt from that.
type Runtime interface {
	// Pull makes sure that the image is on the cell and returns the image's configuration, which is empty for images of
	// files. progress may be nil, and is called a few times a second at most. The error is ErrImage if the image or the
	// registry is the cause.
	Pull(ctx context.Context, ref string, progress func(app.PullProgress)) (Image, error)

	// Start creates the container and returns once the main process is running. A failed Start leaves nothing behind.
	// The error is ErrCommand if the command can't be executed. Unless the error is also ErrMaybeStarted, the process
	// never ran.
	Start(ctx context.Context, s Spec) error

	// UpdateFiles brings the user's files in a volume up to date, as Start does. It does nothing if no Start has copied
	// files to the volume yet. The files must have been pulled.
	UpdateFiles(ctx context.Context, m Mount) error

	// Wait blocks until the container's process has ended and returns the exit status. The error is app.ErrNotFound if
	// there is no such container.
	Wait(ctx context.Context, guid string) (Exit, error)

	// Stop sends the signal (such as "SIGTERM"), sends SIGKILL after the grace period, and returns once the process has
	// ended. killed reports whether SIGKILL was needed. Stopping a container that has ended or doesn't exist is not an
	// error.
	Stop(ctx context.Context, guid, signal string, grace time.Duration) (killed bool, err error)

	// Signal sends a signal, such as "SIGHUP", to the container's process. Signaling a process that has ended is not an
	// error.
	Signal(ctx context.Context, guid, signal string) error

	// Pause freezes the container's processes until Resume, Stop or Remove; the kernel still accepts connections meanwhile.
	// Pause keeps trying until ctx is done. After an error, some processes may be frozen until Resume.
	// Both methods may be repeated, and return app.ErrNotFound if the container doesn't run.
	Pause(ctx context.Context, guid string) error
	Resume(ctx context.Context, guid string) error

	// Remove deletes the container with its snapshot, network and FIFOs, killing the process if necessary. A missing
	// container is not an error.
	Remove(ctx context.Context, guid string) error

	// ListKept returns the Spec.Kept names of all kept files, which Remove leaves alone. RemoveKept deletes kept files,
	// which must not be in use by a container. Missing files are not an error.
	ListKept(ctx context.Context) ([]string, error)
	RemoveKept(ctx context.Context, id string) error

	// ExecSync runs a command inside the container and returns the exit code and the last 4 KiB of output. The process
	// is killed when ctx ends.
	ExecSync(ctx context.Context, guid string, args []string) (code int, output string, err error)

	// Exec starts a command in the container; ctx only applies to the start. It returns app.ErrNotFound if the
	// container is not running, and ErrCommand if the command can't be executed.
	Exec(ctx context.Context, guid string, cmd Command) (Process, error)

	// Usage returns the current resource usage. It returns app.ErrNotFound if
	// the container is not running.
	Usage(ctx context.Context, guid string) (Usage, error)

	// SetOOMScore gives the container's current processes another Spec.OOMScoreAdj, except for those that have the highest score, 1000.
	// It returns app.ErrNotFound if the container is not running; a frozen container counts as running.
	SetOOMScore(guid string, score int) error

	// ImageOf returns a container's image without asking any registry. The error is app.ErrNotFound if there is no such container.
	ImageOf(ctx context.Context, guid string) (Image, error)

	// DiskIO returns how many bytes the container's processes have read from and written to disks, or 0 if unknown.
	DiskIO(guid string) int64

	// Listeners returns up to app.MaxListeners sockets on which the container's processes accept connections, sorted.
	// It returns app.ErrNotFound if the container is not running.
	Listeners(ctx context.Context, guid string) ([]app.Listener, error)

	// DiskUsage returns the total size in bytes of the files that the container wrote. Visiting every file can take a
	// long time, so set a limit with ctx.
	DiskUsage(ctx context.Context, guid string) (int64, error)

	// ReadFile returns the content of a file in a container whose process has ended. Only Remove may be called
	// afterwards. The error is app.ErrNotFound if the file doesn't exist, and app.ErrInvalid if it isn't a regular file
	// or is larger than most bytes.
	ReadFile(ctx context.Context, guid, path string, most int64) ([]byte, error)

	// List returns all containers of this cell, running or stopped.
	List(ctx context.Context) ([]Container, error)
}

// An Image is the configuration of a pulled image.
type Image struct {
	Name       string // to be used in Spec.Image
	Digest     string // sha256:… of the manifest
	Entrypoint []string
	Cmd        []string
	Env        []string // NAME=value
	Dir        string
	User       string
	Ports      []int // exposed TCP ports, ascending
	Volumes    []string
	StopSignal string // empty: SIGTERM
	Unpacked   bool   // if false, the first Start has to unpack the image
	Size       int64  // bytes, compressed
}

// A Spec is everything a Runtime needs to start a container.
type Spec struct {
	GUID       string // identifies the container; [a-z0-9-], at most 64 characters
	App        string
	Index      int
	Image      string   // Image.Name
	Args       []string // never empty
	Env        []string // complete and without duplicate names: from the image, the user and the platform
	Dir        string   // working directory; created if missing
	User       string   // in the format of USER in a Dockerfile
	MemoryMB   int      // 0: no limit
	CPUWeight  int      // 1 to 100
	MaxPIDs    int
	Volumes    []string // paths that get an empty directory which is deleted with the container
	Mounts     []Mount  // the directories that outlive the container; their paths differ from each other and from Volumes
	Secrets    []SecretFile
	Files      []File
	HostMounts []HostMount
	Privileged bool // without a user namespace and with all privileges of the host's root
	Attachment Attachment
	Nameserver netip.Addr // defaults to the host's name servers
	Build      BuildKind
	BuildCache string // for a BuildDockerfile; see app.Build.CacheName

	// Kept is the name, in the format of GUID, under which the writable layer, Volumes and writable Files outlive the
	// container. The next container with the same name inherits these files, and must have the same image and mounts.
	// If Kept is empty, the files are deleted with the container.
	Kept string

	// Attachable lets clients attach to the main process, whose input and terminal then need no init. Attached means
	// that a client is about to attach. That client gets the output from the beginning, the process's input ends with
	// the client's input, and Wait waits a few seconds at most for the client.
	Attachable, Attached bool

	app.ContainerOptions // ExtraHosts has only addresses, and OOMScoreAdj may be negative
}

// A Mount is a host directory that is mounted into a container.
type Mount struct {
	Dir      string // on the host
	Path     string // in the container
	ReadOnly bool
	Files    string // the digest of the user's files to copy into Dir, if any; see app.AssignedVolume
	Shared   bool   // containers of other apps may use Dir at the same time
	NFS      bool   // other machines use Dir too, so file owners must not be changed
	Subpath  string // see app.Volume
	NoCopy   bool   // see app.Volume
	Btrfs    bool   // Dir is in the image of a volume with snapshots

	FilesOrigin app.FilesOrigin
	Forked      bool // Dir is a fork's copy of a mounted directory, whose code Files replace
}

// A SecretFile is a file that must not be written to a disk.
type SecretFile struct {
	app.SecretFile
	Content []byte
}

// A File is a file or directory of which the container gets a copy.
type File struct {
	Image    string      // the Image.Name of an image with only this file or directory; see archive.Files
	Path     string      // in the container
	Mode     fs.FileMode // the mode of files; 0 keeps the mode in the image
	User     string      // owner, in the format of Spec.User; empty: the user that the container runs as
	Writable bool
}

// A HostMount is a file or directory of the host itself that is mounted into a container.
type HostMount struct {
	Dir  string // on the host
	Root string // Dir or an ancestor of Dir; links can't lead out of Root
	// Writable holds the host directories that apps can change; links in these directories aren't followed on the way
	// to Root.
	Writable []string
	Path     string // in the container
	ReadOnly bool
	Grant    app.Grant // if set, replaces Root and Writable
}

// SpareID is a user and group ID that no host uses. In a HostMount with a grant, mapping the owner's ID displaces an ID
// of the container, and SpareID stands in for the displaced ID.
const SpareID = 65535

// The host's IDs for the users and groups of containers.
const (
	NobodyID         = 65534      // has no rights; the root of a container acts as this user in a HostMount without a grant
	FirstContainerID = 0x70000000 // each app has a range of its own from here on
	IDRangeSize      = 1 << 16
)

// GrantedOwnerAttribute is an extended attribute of a volume that is a fork's copy of a HostMount with a grant, and has the grant's
// UID:GID. Root has that user's files in the copy, except for a container that runs as that user, as in the original.
const GrantedOwnerAttribute = "trusted.lattice.granted"

// A BuildKind is the kind of image build that a container runs, or empty if the container isn't a build. Builds reach
// the brain's registry through app.RegistrySocket.
type BuildKind string

// Kinds of image builds.
const (
	// gets app.BuildProgram and a cache shared with other builds, and may mount and run nested containers
	BuildDockerfile BuildKind = "dockerfile"
	BuildBuildpacks BuildKind = "buildpacks" // runs like any other container
)

// Exit is the exit status of a container.
type Exit struct {
	Code      int  // 128+n if signal n ended the process
	OOMKilled bool // killed by the kernel for lack of memory
	OOM       OOM  // the details, if OOMKilled is true
	ShimDied  bool // the supervising shim died, so Code isn't the process's real exit code
	At        time.Time
}

// Usage is the resource usage of a container.
type Usage struct {
	MemoryBytes int64         // without caches that the kernel can drop immediately
	CPU         time.Duration // since the start
	OOM         OOM
}

// OOM describes what the kernel's out-of-memory killer has done to a container since the start. The zero value means nothing.
type OOM struct {
	Kills     int64 // of processes
	LimitHits int64 // rises when the container reaches its own limit; with cgroups v1, also if it only has to drop caches
	PeakBytes int64 // the most that the container has used, including caches; 0 before a kill, or if the kernel doesn't record it

	// ByCell means that the last kill was for the memory of the whole cell or machine. Only After sets it.
	ByCell bool
}

// After returns o with ByCell, given the same container's previous result of After, or the zero value.
func (o OOM) After(earlier OOM) OOM {
	o.ByCell = earlier.ByCell
	if o.Kills > earlier.Kills {
		o.ByCell = o.LimitHits == earlier.LimitHits
	}
	return o
}

// LimitHitsV1 returns OOM.LimitHits for a container with cgroups v1 that has had some kills. read returns the number in a file of its
// memory cgroup, or 0.
func LimitHitsV1(read func(file string) int64, kills int64) int64 {
	const slack = 1 << 20 // the charge that fails may be several pages

	const noLimit = 1 << 62 // the kernel reports a little less than 1<<63

	limit := read("memory.memsw.limit_in_bytes")
	if limit > noLimit && read("memory.limit_in_bytes") > noLimit {
		return 0
	}

	withSwap := read("memory.memsw.failcnt")
	if withSwap == 0 && limit > 0 && read("memory.memsw.max_usage_in_bytes") >= limit-slack { // Linux 6.18 doesn't count these hits
		withSwap = kills
	}
	return withSwap + read("memory.failcnt")
}

// Memory is the memory of all of a cell's containers together, in bytes. The zero value means that it's unknown.
type Memory struct {
	Free  int64 // includes caches that the kernel can drop
	Total int64
}

// A Container is an entry of Runtime.List.
type Container struct {
	GUID       string
	App        string
	Index      int
	Attachment Attachment
	Running    bool // false if the process has ended or is frozen
	Started    time.Time

	// IsOutdated means that a version before 0.4.0 has started the container. Only stopping and removing it is sure to work.
	IsOutdated bool
}
