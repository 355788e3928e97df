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

// Where containers have our programs, see cells/helper and cells/init. No image has files in
// /dev, so the mounts leave no trace in the writable layer.
const (
	HelperPath = "/dev/lattice-helper"
	InitPath   = "/dev/lattice-init"
)

// A Runtime runs containers on this host. Containers outlive this process:
// after a restart, List finds them again. Methods may be called concurrently,
// but only one at a time for the same GUID; Wait and Stop are exempt from that.
type Runtime interface {
	// Pull makes sure that the image is on the cell and returns its
	// configuration, which is empty for images of files. It calls progress,
	// which may be nil, a few times a second at most. The error is ErrImage if the image or its registry is the cause.
	Pull(ctx context.Context, ref string, progress func(app.PullProgress)) (Image, error)

	// Start creates the container and returns once its process is running. If
	// it fails, it cleans up. The error is ErrCommand if the command can't be
	// executed. Unless the error is also ErrMaybeStarted, the process never
	// ran.
	Start(ctx context.Context, s Spec) error

	// Wait blocks until the container's process has ended and returns its exit
	// status. It returns app.ErrNotFound if there is no such container.
	Wait(ctx context.Context, guid string) (Exit, error)

	// Stop sends the signal (such as "SIGTERM"), sends SIGKILL after the grace
	// period, and returns once the process has ended, and whether SIGKILL was
	// needed. It is no error if the container has ended or doesn't exist.
	Stop(ctx context.Context, guid, signal string, grace time.Duration) (killed bool, err error)

	// Signal sends a signal, such as "SIGHUP", to the container's process. It is no error if that has ended.
	Signal(ctx context.Context, guid, signal string) error

	// Pause freezes the container's processes until Resume, Stop or Remove; the kernel still accepts connections meanwhile.
	// Pause keeps trying until ctx is done. After an error, some processes may be frozen until Resume.
	// Both methods may be repeated, and return app.ErrNotFound if the container doesn't run.
	Pause(ctx context.Context, guid string) error
	Resume(ctx context.Context, guid string) error

	// Remove deletes the container with its snapshot, network and FIFOs, and
	// kills its process if it is still running. It is no error if there is no
	// such container.
	Remove(ctx context.Context, guid string) error

	// ListKept returns the Spec.Kept of all files that are kept, which Remove leaves alone. RemoveKept deletes
	// them; no container may be using them. It is no error if there are none.
	ListKept(ctx context.Context) ([]string, error)
	RemoveKept(ctx context.Context, id string) error

	// ExecSync runs a command inside the container and returns its exit code
	// and the last 4 KiB of its output. The process is killed when ctx ends.
	ExecSync(ctx context.Context, guid string, args []string) (code int, output string, err error)

	// Exec starts a command in the container; ctx only applies to the start. It returns app.ErrNotFound if the
	// container is not running, and ErrCommand if the command can't be executed.
	Exec(ctx context.Context, guid string, cmd Command) (Process, error)

	// Usage returns the current resource usage. It returns app.ErrNotFound if
	// the container is not running.
	Usage(ctx context.Context, guid string) (Usage, error)

	// DiskIO returns how many bytes the container's processes have read from disks and written to them; 0 if that is unknown.
	DiskIO(guid string) int64

	// Listeners returns where the container's processes accept connections, in order and at most
	// app.MaxListeners. It returns app.ErrNotFound if the container is not running.
	Listeners(ctx context.Context, guid string) ([]app.Listener, error)

	// DiskUsage returns the total size in bytes of the files that the container
	// wrote. It visits every file, which can take long: limit it with ctx.
	DiskUsage(ctx context.Context, guid string) (int64, error)

	// ReadFile returns the content of a file in a container whose process has
	// ended. Only Remove may be called after it. It returns app.ErrNotFound if
	// the file doesn't exist, and app.ErrInvalid if it isn't a regular file or
	// is larger than most bytes.
	ReadFile(ctx context.Context, guid, path string, most int64) ([]byte, error)

	// KeepVolume moves what a container wrote to a volume of its image, at path,
	// into the directory dir, if that is empty. Only Remove may be called after it. It
	// does nothing if the container doesn't have its own directory at path.
	KeepVolume(ctx context.Context, guid, path, dir string) error

	// List returns all containers of this cell, including stopped ones.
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
	Unpacked   bool   // false: the first Start has to unpack it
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
	Dir        string   // working directory; created if it is missing
	User       string   // in the format of USER in a Dockerfile
	MemoryMB   int      // 0: no limit
	CPUWeight  int      // 1 to 100
	MaxPIDs    int
	Volumes    []string // paths that get an empty directory which is deleted with the container
	Mounts     []Mount  // directories that outlive the container; their paths are distinct, also from those in Volumes
	Secrets    []SecretFile
	Files      []File
	HostMounts []HostMount
	Privileged bool // without a user namespace and with all privileges of the host's root
	Attachment Attachment
	Nameserver netip.Addr // defaults to the host's name servers
	Build      BuildKind
	BuildCache string // of a BuildDockerfile, see app.Build.CacheName

	// Kept names the container's writable layer, Volumes and writable Files if they outlive it, in the format of GUID. The
	// next container with that name gets them, and must have the same image and mounts. Empty: they're deleted with it.
	Kept string

	// Attachable lets clients attach to the main process. Its input and terminal then need no init. With Attached, one is on its
	// way: it gets the output from the beginning, the input ends with its own, and Wait waits for it, for some seconds at most.
	Attachable, Attached bool

	app.ContainerOptions // ExtraHosts has only addresses
}

// A Mount is a host directory that is mounted into a container.
type Mount struct {
	Dir      string // on the host
	Path     string // in the container
	ReadOnly bool
	Files    string // digest of the user's files to copy to it, see app.AssignedVolume; empty: none
	Shared   bool   // containers of other apps may use it at the same time
	NFS      bool   // also used by other machines, so the owners of its files must not be changed
	Subpath  string // see app.Volume
	NoCopy   bool   // see app.Volume
	Btrfs    bool   // it's in the image of a volume with snapshots
}

// A SecretFile is a file that must not be written to a disk.
type SecretFile struct {
	app.SecretFile
	Content []byte
}

// A File is a file or directory of which the container gets a copy.
type File struct {
	Image    string      // Image.Name of an image that has nothing but it, see archive.Files
	Path     string      // in the container
	Mode     fs.FileMode // of files; 0: as in the image
	User     string      // owner, in the format of Spec.User; empty: the user that the container runs as
	Writable bool
}

// A HostMount is a file or directory of the host itself that is mounted into a container.
type HostMount struct {
	Dir      string   // on the host
	Root     string   // Dir or a directory above it; no link leads out of it
	Writable []string // all directories of the host that apps can change; links in them aren't followed on the way to Root
	Path     string   // in the container
	ReadOnly bool
	Grant    app.Grant // replaces Root and Writable, unless it is zero
}

// SpareID is a user and group that no host has. In a HostMount with a grant, it stands in for the ID of the container that the
// owner's displaces.
const SpareID = 65535

// A BuildKind is the kind of image build that a container runs; empty for none.
// Builds reach the brain's registry through app.RegistrySocket.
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
	OOMKilled bool // killed by the kernel for exceeding the memory limit
	ShimDied  bool // the process that supervised it has died, so Code is not its own
	At        time.Time
}

// Usage is the resource usage of a container.
type Usage struct {
	MemoryBytes int64         // without caches that the kernel can drop immediately
	CPU         time.Duration // since the start
}

// A Container is an entry of Runtime.List.
type Container struct {
	GUID       string
	App        string
	Index      int
	Attachment Attachment
	Running    bool // false if the process has ended or is frozen
	Started    time.Time
}
