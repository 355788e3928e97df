package app

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxVolumes is the maximum length of App.Volumes, not counting up to MaxConfigFiles with a Grant.
const MaxVolumes = 64

// ArchiveDir is the name of the directory at the top of a database's volume that holds the files for point-in-time recovery.
// They contain deleted and unscrubbed rows, so backups and forks leave it out. Moves, snapshots, copies and failovers keep it.
const ArchiveDir = ".lattice-archive"

// A Volume is a directory whose content outlives containers.
type Volume struct {
	// Source is a name, nfs://HOST[:PORT]/PATH, an absolute path, or NoVolume. With a name, each instance index gets a
	// separate directory on a cell's disk, and the instance stays on that cell. An NFS directory is shared by all
	// instances. An absolute path refers to the cell's machine, and must be allowed by the cell.
	Source string `json:"source"`

	Path     string `json:"path"`                // in the container
	ReadOnly bool   `json:"read_only,omitempty"` // containers can't write to the volume

	// Shared makes a named volume belong to the project, as in Compose: all instances of all apps that name the volume
	// use the same directory on the same cell. Source may then be NAME.PROJECT for a volume of another project.
	Shared bool `json:"shared,omitempty"`

	// ComposeName is Docker's name, such as shop_data, for a non-external volume that a Compose file declares. Only
	// such volumes are deleted by 'compose down --volumes'.
	ComposeName string `json:"compose_name,omitempty"`

	// Files is the digest of the user's files in the cluster's registry, see FilesImage. A new volume starts with these
	// files. Later changes are copied too, except to files that the app has also changed. If empty, the volume starts
	// with the image's content at Path.
	Files string `json:"files,omitempty" secret:"digest"`

	// Folder is the directory with the files on the user's machine. The client uploads the directory and sends the
	// brain only Files.
	Folder string `json:"directory,omitempty"`

	// CopyOf is the directory or file of a Compose project that the volume stands in for, such as ./data, ../data or
	// ~/data. The brain records the copy in Project.Directories. Empty for other volumes, and for copies whose
	// directory wasn't recorded. For a host path that was turned into a volume, it is that path.
	CopyOf string `json:"copy_of,omitempty"`

	// Subpath is an existing file or directory in the volume to mount, such as logs/web. If empty, the whole volume is
	// mounted.
	Subpath string `json:"subpath,omitempty"`

	NoCopy bool `json:"no_copy,omitempty"` // an empty volume doesn't get the files that the image has at Path

	Grant Grant `json:"grant,omitzero"` // for a host path; without a grant, the cell must allow the path

	// KeepMounted means that the user wants this read-only mount with a Grant, although a copy would let the app fail over.
	KeepMounted bool `json:"keep_mounted,omitempty"`
}

const nfsScheme = "nfs://"

// ParseVolume parses SOURCE:PATH[:OPTIONS]. The options are ro, rw, shared, nocopy and subpath=PATH,
// separated by commas. Errors are ErrInvalid.
func ParseVolume(text string) (Volume, error) {
	at := strings.LastIndex(text, ":/")
	if at <= 0 || (text[:at] == "nfs" && strings.HasPrefix(text, nfsScheme)) {
		return Volume{},
			Invalid("volume %s has no path in the container: use NAME:/PATH or nfs://HOST/PATH:/PATH, and append :ro for read-only", quote(text))
	}

	in, options, _ := strings.Cut(text[at+1:], ":")
	v := Volume{Source: text[:at], Path: path.Clean(in)}
	for o := range strings.SplitSeq(options, ",") {
		if sub, ok := strings.CutPrefix(o, "subpath="); ok {
			v.Subpath = sub
			continue
		}

		switch o {
		case "", "rw":
		case "ro":
			v.ReadOnly = true
		case "shared":
			v.Shared = true
		case "nocopy":
			v.NoCopy = true
		default:
			return Volume{}, Invalid("volume %s: unknown option %s: use ro for read-only, or shared for one volume for all instances",
				quote(text), quote(o))
		}
	}

	return v, nil
}

// String returns v in the syntax of ParseVolume.
func (v Volume) String() string {
	var options []string
	if v.ReadOnly {
		options = append(options, "ro")
	}
	if v.Shared {
		options = append(options, "shared")
	}
	if v.NoCopy {
		options = append(options, "nocopy")
	}
	if v.Subpath != "" {
		options = append(options, "subpath="+v.Subpath)
	}
	if len(options) == 0 {
		return v.Source + ":" + v.Path
	}
	return v.Source + ":" + v.Path + ":" + strings.Join(options, ",")
}

// IsNamed reports whether v is a named volume on a cell's disk, and not on
// NFS.
func (v Volume) IsNamed() bool {
	return v.Source != NoVolume && !strings.Contains(v.Source, "://") && !v.IsHostPath()
}

// IsHostPath reports whether v is a file or directory of the cell itself.
func (v Volume) IsHostPath() bool { return strings.HasPrefix(v.Source, "/") }

// NFS returns the server, port and directory of an NFS volume. An empty port
// means the default. Errors are ErrInvalid.
func (v Volume) NFS() (host, port, dir string, err error) {
	rest, ok := strings.CutPrefix(v.Source, nfsScheme)
	host, dir, _ = strings.Cut(rest, "/")
	dir = "/" + dir
	if h, p, splitErr := net.SplitHostPort(host); splitErr == nil {
		host, port = h, p
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	_, notIP := netip.ParseAddr(host)
	number, notNumber := strconv.ParseUint(port, 10, 16)
	switch {
	case !ok:
		err = Invalid("invalid volume %s: use NAME:/PATH or nfs://HOST/PATH:/PATH", quote(v.Source))
	case notIP != nil && !IsHostname(strings.ToLower(host)), port != "" && (notNumber != nil || number == 0):
		err = Invalid("invalid NFS server in the volume %s: use nfs://HOST/PATH or nfs://HOST:PORT/PATH", quote(v.Source))
	case len(dir) > MaxPathBytes || strings.ContainsFunc(dir, isControl):
		err = Invalid("invalid NFS directory in the volume %s: it is too long or contains control characters", quote(v.Source))
	}
	return host, port, dir, err
}

// A VolumeKey identifies a named volume, which belongs to an instance index of an app, to a task (with Index 0), or to
// a project.
type VolumeKey struct {
	App     string `json:"app"`  // empty for a volume of a project
	Name    string `json:"name"` // the volume's name
	Index   int    `json:"index"`
	Project string `json:"project,omitempty"` // empty for a volume of an app
}

// Key returns which named volume v is for an instance of an app.
func (v Volume) Key(app string, index int) VolumeKey {
	if !v.Shared {
		return VolumeKey{App: app, Name: v.Source, Index: index}
	}
	name, project, ok := strings.Cut(v.Source, ".")
	if !ok {
		_, project = SplitName(app)
	}
	return VolumeKey{Name: name, Project: project}
}

// Owner returns the app or task that the volume belongs to, or for a shared volume, a name in the volume's project.
func (k VolumeKey) Owner() string {
	if k.IsShared() {
		return k.String()
	}
	return k.App
}

// IsShared reports whether the volume belongs to a project.
func (k VolumeKey) IsShared() bool { return k.Project != "" }

// String returns APP/NAME/INDEX, or the full name of a project's volume: NAME.PROJECT, or NAME in the default project.
func (k VolumeKey) String() string {
	if k.IsShared() {
		return JoinName(k.Name, k.Project)
	}
	return fmt.Sprintf("%s/%s/%d", k.App, k.Name, k.Index)
}

// IsValid reports whether k can identify a volume.
func (k VolumeKey) IsValid() bool {
	if k.IsShared() {
		return k.App == "" && isDNSLabel(k.Project) && isDNSLabel(k.Name) && k.Index == 0
	}
	return isAppName(k.App) && isDNSLabel(k.Name) && k.Index >= 0 && k.Index < MaxInstances
}

// Compare orders volumes by app, name and index, after project volumes.
func (k VolumeKey) Compare(o VolumeKey) int {
	return cmp.Or(strings.Compare(k.App, o.App), strings.Compare(k.Project, o.Project),
		strings.Compare(k.Name, o.Name), cmp.Compare(k.Index, o.Index))
}

// A StoredVolume records which cell has a named volume. The record is stored before the cell creates the volume, and
// removed after the cell has deleted the data.
type StoredVolume struct {
	ID string `json:"id"` // globally unique
	VolumeKey
	Cell      string    `json:"cell"`
	CreatedAt time.Time `json:"created_at"`

	// Before is the key that the volume had before becoming a project volume. Earlier revisions of the app still find
	// the volume by this key.
	Before VolumeKey `json:"before,omitzero"`

	// ComposeName is the first non-empty Volume.ComposeName with which the volume was mounted. Like Directory, the name
	// outlasts the app.
	ComposeName string `json:"compose_name,omitempty"`

	// Directory means that the volume has stood in for a user's directory (Volume.Files). The data that apps wrote
	// there exists nowhere else.
	Directory bool `json:"directory,omitempty"`

	Converting Converting `json:"converting,omitzero"` // the latest attempt to copy between the volume and a directory

	Settings    VolumeSettings `json:"settings,omitzero"`     // of this volume alone
	AppSettings VolumeSettings `json:"app_settings,omitzero"` // the settings from App.VolumeSettings, which outlast the apps

	// DropSnapshots means that a user's request to turn the volume back into a plain directory is pending. A change of
	// settings alone never has that effect.
	DropSnapshots bool `json:"drop_snapshots,omitempty"`

	VolumeAssignment
	Handover VolumeHandover `json:"handover,omitzero"` // the brain's record of earlier assignments

	Backups *VolumeBackupPlan `json:"backups,omitempty"` // nil: not backed up by itself

	Replaced *ReplacedVolume `json:"replaced,omitempty"` // set if a restore has replaced the volume, or a user has deleted it
	Deleted  *Deletion       `json:"deleted,omitempty"`  // set while the data of a deleted volume is kept

	Provisioned bool `json:"made,omitempty"`     // the cell has reported that the volume exists
	Removing    bool `json:"removing,omitempty"` // its data is being deleted for good, and it is no longer part of any app
}

// Is reports whether k is the current or the former key of v.
func (v StoredVolume) Is(k VolumeKey) bool { return v.VolumeKey == k || v.Before == k }

// MountedAs returns v with ComposeName and Directory updated to record the mount m.
func (v StoredVolume) MountedAs(m Volume) StoredVolume {
	v.ComposeName = cmp.Or(v.ComposeName, m.ComposeName)
	v.Directory = v.Directory || m.Files != "" || m.CopyOf != ""
	return v
}

// An AssignedVolume is a named volume in an Assignment.
type AssignedVolume struct {
	ID   string `json:"id"`
	Name string `json:"name"` // Volume.Source
	// MustExist makes a missing volume an error. Creating an empty volume instead would hide a loss of data.
	MustExist bool `json:"made,omitempty"`

	Epoch uint64 `json:"epoch,omitempty"` // VolumeAssignment.Epoch; the instance waits until the cell has begun this epoch

	// Files is Volume.Files of the most recently changed app that has the volume.
	Files       string      `json:"files,omitempty"`
	FilesOrigin FilesOrigin `json:"files_origin,omitzero"`
}

// A ReportedVolume is a named volume on a cell's disk.
type ReportedVolume struct {
	ID string `json:"id"`
	VolumeKey
	Bytes int64 `json:"bytes"` // may be minutes old

	Image   *VolumeImage `json:"image,omitempty"`   // nil: the volume is a plain directory
	Problem string       `json:"problem,omitempty"` // why the volume isn't in the desired state, or isn't writable

	// SharedImage names the image in which a fork's volume shares its blocks with the original. Image is nil then.
	SharedImage string `json:"shared_image,omitempty"`

	// Unwritable means that writes to a primary's image have failed on a disk that is still almost full, or that the image can't be
	// mounted again. The volume's own size limit never causes that.
	Unwritable bool `json:"unwritable,omitempty"`

	// WritesEndedAt is since when no container can have written, after a failure in the volume's group. It's by the cell's clock,
	// and zero if containers may write.
	WritesEndedAt time.Time `json:"writes_ended_at,omitzero"`

	CopyProblems map[string]string `json:"copy_problems,omitempty"` // from the primary: why a copy isn't updated, by cell

	// Conflicts are files that both the user and the app have changed. The app's were kept.
	Conflicts []string `json:"conflicts,omitempty"`

	// Disputed is set by the brain if the cell claims data that was never assigned there. Only ID and VolumeKey are
	// kept then.
	Disputed bool `json:"-"`
}

// VolumeState is the state of a named volume.
type VolumeState string

// Volume states.
const (
	VolumeInUse    VolumeState = "IN USE"   // used by an instance
	VolumeKept     VolumeState = "KEPT"     // reserved until the app has enough running instances again
	VolumeOrphan   VolumeState = "ORPHAN"   // the volume's app no longer exists
	VolumeSpare    VolumeState = "SPARE"    // an outdated copy; another cell has the current data
	VolumeLost     VolumeState = "LOST"     // missing from the cell
	VolumeRemoving VolumeState = "REMOVING" // waiting to be deleted by the cell
)

// A VolumeStatus is a named volume with its current state.
type VolumeStatus struct {
	StoredVolume
	Apps            []string    `json:"apps,omitempty"` // the names of the apps and tasks that have the volume
	State           VolumeState `json:"state"`
	Role            VolumeRole  `json:"role,omitempty"`      // what its data is for
	Bytes           int64       `json:"bytes"`               // 0: unknown
	CellUnavailable bool        `json:"away,omitempty"`      // the volume's cell doesn't respond
	Dir             string      `json:"folder,omitempty"`    // the volume's path, relative to the cell's data directory
	Conflicts       []string    `json:"conflicts,omitempty"` // files that both the user and the app have changed

	Policy     VolumePolicy `json:"policy,omitzero"`       // the result of all applicable settings
	Image      *VolumeImage `json:"image,omitempty"`       // the state on the cell, without transient snapshots; nil: a plain directory
	CopyStatus []CopyStatus `json:"copy_status,omitempty"` // for each of Copies
	Problem    string       `json:"problem,omitempty"`     // why the volume doesn't match Policy, or isn't writable

	LastBackup time.Time `json:"last_backup,omitzero"` // the time captured by the newest backup; zero if no backup is known

	Group    string             `json:"group,omitempty"`    // the same for volumes that are used together, and so move together
	Stranded []StrandedSnapshot `json:"stranded,omitempty"` // on all cells that respond
	Leaving  bool               `json:"leaving,omitempty"`  // the volume is going to be moved off its cell

	// Restricted means that the volume's project has editors who are limited to projects. These editors choose
	// ComposeName, so other projects must not find the volume by that name.
	Restricted bool `json:"restricted,omitempty"`
}

// VolumeDir returns the name of a volume's directory: APP.NAME.INDEX.ID, where APP
// may contain a dot, or PROJECT.NAME.ID.
func VolumeDir(id string, k VolumeKey) string {
	if k.IsShared() {
		return fmt.Sprintf("%s.%s.%s", k.Project, k.Name, id)
	}
	return fmt.Sprintf("%s.%s.%d.%s", k.App, k.Name, k.Index, id)
}

// ParseVolumeDir is the inverse of VolumeDir.
func ParseVolumeDir(dir string) (id string, k VolumeKey, ok bool) {
	parts := strings.Split(dir, ".")
	n := len(parts)
	if n < 3 || n > 5 || !IsVolumeID(parts[n-1]) {
		return "", k, false
	}

	if n == 3 {
		k = VolumeKey{Project: parts[0], Name: parts[1]}
	} else {
		index, err := strconv.Atoi(parts[n-2])
		if err != nil {
			return "", k, false
		}
		k = VolumeKey{App: strings.Join(parts[:n-3], "."), Name: parts[n-3], Index: index}
	}
	return parts[n-1], k, k.IsValid() && VolumeDir(parts[n-1], k) == dir
}

// IsVolumeID reports whether id is a valid volume ID.
func IsVolumeID(id string) bool { return isDNSLabel(id) && len(id) >= 8 }

// normalizeVolumes returns a copy in which equal volumes have equal values.
func normalizeVolumes(volumes []Volume) []Volume {
	var all []Volume
	for _, v := range volumes {
		if strings.HasPrefix(v.Path, "/") {
			v.Path = path.Clean(v.Path)
		}
		if v.IsHostPath() && len(v.Source) > 1 {
			v.Source = strings.TrimSuffix(v.Source, "/")
		}
		all = append(all, v)
	}
	return all
}

func (p *problems) volumes(volumes []Volume) {
	granted := len(volumes) - len(slices.DeleteFunc(slices.Clone(volumes), Volume.IsGranted))
	if most := MaxVolumes + min(granted, MaxConfigFiles); len(volumes) > most {
		p.add("too many volumes: %d (maximum %d)", len(volumes), most)
		return
	}

	sources := map[string]Volume{}
	paths := map[string]bool{}
	for _, v := range volumes {
		p.volume(v)
		if other, twice := sources[v.Source]; twice && v.IsNamed() && !(v.Shared && other.Shared) {
			p.add("volume %s is listed twice: an instance can mount it only once, unless it is shared", quote(v.Source))
		}
		if paths[v.Path] {
			p.add("two volumes are mounted at %s: choose another path for one", quote(v.Path))
		}
		sources[v.Source] = v
		paths[v.Path] = true
	}
}

func (p *problems) volume(v Volume) {
	if len(v.ComposeName) > MaxPathBytes || strings.ContainsFunc(v.ComposeName, isControl) {
		p.add("the Compose name of the volume %s is too long or contains control characters", quote(v.Source))
	}
	if len(v.CopyOf) > MaxPathBytes || strings.ContainsFunc(v.CopyOf, isControl) {
		p.add("the name of the directory of the volume %s is too long or contains control characters", quote(v.Source))
	}
	if v.Folder != "" || (v.Files != "" && (!v.IsNamed() || !sha256Digest().MatchString(v.Files))) {
		p.add("the files for volume %s have no digest: upload them first, as 'ltc apply' does", quote(v.Source))
	}

	switch _, _, _, err := v.NFS(); {
	case v == Volume{Source: NoVolume, Path: v.Path}:
	case v.Source == NoVolume:
		p.add("%s:%s means that nothing is mounted there: omit its options", NoVolume, v.Path)
	case v.IsHostPath() && (path.Clean(v.Source) != v.Source || len(v.Source) > MaxPathBytes || strings.ContainsFunc(v.Source, isControl)):
		p.add("invalid volume %s: use an absolute path such as /srv/media, without . and .. in it", quote(v.Source))
	case v.Shared && !v.IsNamed():
		p.add("all instances share the volume %s anyway: omit the option shared", quote(v.Source))
	case v.IsHostPath():
	case strings.HasPrefix(v.Source, ".") || strings.HasPrefix(v.Source, "~"):
		p.add("volume %s is a relative path: use an absolute path of the cells, a volume name or nfs://HOST/PATH", quote(v.Source))
	case v.Shared && v.Key("", 0).IsValid():
	case v.IsNamed() && !isDNSLabel(v.Source):
		p.add("invalid volume name %s: use a-z, 0-9, - and _, starting and ending with a letter or digit, at most %d characters",
			quote(v.Source), MaxNameBytes)
	case !v.IsNamed() && err != nil:
		p.add("%s", err)
	}

	p.grantAndSubpath(v)
	p.mountPath("the volume "+quote(v.Source), v.Path)
}
