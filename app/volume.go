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

// A Volume is a directory whose content survives its containers.
type Volume struct {
	// Source is a name, nfs://HOST[:PORT]/PATH, an absolute path, or NoVolume. With
	// a name, each instance index gets its own directory on its cell's disk, and
	// the instance stays on that cell. An NFS directory is shared by all instances. A
	// path is on a cell that allows apps to use it.
	Source string `json:"source"`

	Path     string `json:"path"`                // in the container
	ReadOnly bool   `json:"read_only,omitempty"` // containers can't write to it

	// Shared makes a named volume belong to the project, as in Compose: all
	// instances of all apps that name it use the same directory, on one cell.
	// Source may then be NAME.PROJECT for a volume of another project.
	Shared bool `json:"shared,omitempty"`

	// ComposeName is what Docker would call the volume, such as shop_data, if a Compose file declares it and doesn't call
	// it external. Only such volumes are deleted by 'compose down --volumes'.
	ComposeName string `json:"compose_name,omitempty"`

	// Files is the digest of the user's files in the cluster's registry, see FilesImage. A new
	// volume starts with them. If they change, the changed ones are copied, except those that
	// the app has changed as well. Empty: it starts with what the image has at Path.
	Files string `json:"files,omitempty" secret:"digest"`

	// Folder is the directory with the files on the user's machine. The client uploads them and
	// sets Files instead; the brain knows only that.
	Folder string `json:"directory,omitempty" former:"folder"`

	// CopyOf is the directory or file of a Compose project that the volume stands in for, such as ./data, ../data or ~/data.
	// The brain remembers it in Project.Directories. Empty: none, or version 0.2.0 has deployed the app.
	CopyOf string `json:"copy_of,omitempty"`

	// Subpath is the file or directory in the volume that is mounted, such as logs/web. It must exist. Empty: all of it.
	Subpath string `json:"subpath,omitempty"`

	NoCopy bool `json:"no_copy,omitempty"` // an empty volume doesn't get the files that the image has at Path

	Grant Grant `json:"grant,omitzero"` // for a path of the cell; zero: the cell must allow it
}

const nfsScheme = "nfs://"

// ParseVolume parses SOURCE:PATH[:OPTIONS]. The options are ro, rw, shared, nocopy and subpath=PATH,
// separated by commas. Errors are ErrInvalid.
func ParseVolume(text string) (Volume, error) {
	at := strings.LastIndex(text, ":/")
	if at <= 0 || text[:at] == "nfs" && strings.HasPrefix(text, nfsScheme) {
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

// A VolumeKey identifies a named volume. It belongs to one instance index of an
// app, to a task (with Index 0), or to a project.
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

// Owner returns the app or task that the volume belongs to, or a name in its
// project.
func (k VolumeKey) Owner() string {
	if k.IsShared() {
		return k.String()
	}
	return k.App
}

// IsShared reports whether the volume belongs to a project.
func (k VolumeKey) IsShared() bool { return k.Project != "" }

// String returns APP/NAME/INDEX, or for the volume of a project its full name:
// NAME.PROJECT, or NAME in the default project.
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

// A StoredVolume records which cell has a named volume. It is stored before
// the cell creates the volume and deleted after the cell has deleted it.
type StoredVolume struct {
	ID string `json:"id"` // globally unique
	VolumeKey
	Cell      string    `json:"cell"`
	CreatedAt time.Time `json:"created_at"`

	// Before is the key of the volume before it became one of a project. An
	// earlier revision of its app still finds it by that.
	Before VolumeKey `json:"before,omitzero"`

	// ComposeName is Volume.ComposeName of the first app that mounted it with one. Like Directory, it outlasts the app.
	ComposeName string `json:"compose_name,omitempty"`

	// Directory means that it has stood in for a user's directory (Volume.Files). What apps wrote there exists nowhere else.
	Directory bool `json:"directory,omitempty"`

	Settings    VolumeSettings `json:"settings,omitzero"`     // of this volume alone
	AppSettings VolumeSettings `json:"app_settings,omitzero"` // what App.VolumeSettings say about it; they outlast the apps

	// DropSnapshots means that a user has asked to turn it back into a plain directory, which isn't done yet. No change of
	// settings does that by itself.
	DropSnapshots bool `json:"drop_snapshots,omitempty"`

	VolumeAssignment
	Handover VolumeHandover `json:"handover,omitzero"` // what the brain remembers of earlier assignments

	Backups *VolumeBackupPlan `json:"backups,omitempty"` // nil: not backed up by itself

	Replaced *ReplacedVolume `json:"replaced,omitempty"` // nil unless a restore has taken its place

	Provisioned bool `json:"made,omitempty"`     // the cell has reported that the volume exists
	Removing    bool `json:"removing,omitempty"` // a user deleted it; it no longer belongs to any app
}

// Is reports whether k identifies v, also by its key before.
func (v StoredVolume) Is(k VolumeKey) bool { return v.VolumeKey == k || v.Before == k }

// MountedAs returns v with what it has to remember of being mounted as m.
func (v StoredVolume) MountedAs(m Volume) StoredVolume {
	v.ComposeName, v.Directory = cmp.Or(v.ComposeName, m.ComposeName), v.Directory || m.Files != ""
	return v
}

// An AssignedVolume is a named volume in an Assignment.
type AssignedVolume struct {
	ID        string `json:"id"`
	Name      string `json:"name"`           // Volume.Source
	MustExist bool   `json:"made,omitempty"` // fail if the volume is missing instead of creating an empty one, which would hide a loss of data

	Epoch uint64 `json:"epoch,omitempty"` // VolumeAssignment.Epoch; the instance waits until its cell has begun it

	// Files is Volume.Files of the app that was changed last, of all that have the volume.
	Files string `json:"files,omitempty"`
}

// A ReportedVolume is a named volume on a cell's disk.
type ReportedVolume struct {
	ID string `json:"id"`
	VolumeKey
	Bytes int64 `json:"bytes"` // may be minutes old

	Image   *VolumeImage `json:"image,omitempty"`   // nil: it's a plain directory
	Problem string       `json:"problem,omitempty"` // why it isn't as desired, or can't be written to

	CopyProblems map[string]string `json:"copy_problems,omitempty"` // from the primary: why a copy isn't updated, by cell

	// Conflicts are files that both the user and the app have changed. The app's were kept.
	Conflicts []string `json:"conflicts,omitempty"`

	// Disputed is set by the brain if the cell claims data that it was never given. Only ID and VolumeKey are kept then.
	Disputed bool `json:"-"`
}

// VolumeState is the state of a named volume.
type VolumeState string

// Volume states.
const (
	VolumeInUse    VolumeState = "IN USE"   // used by an instance
	VolumeKept     VolumeState = "KEPT"     // reserved for its app until that has enough running instances again
	VolumeOrphan   VolumeState = "ORPHAN"   // its app no longer exists
	VolumeSpare    VolumeState = "SPARE"    // outdated copy: another cell has the current one
	VolumeLost     VolumeState = "LOST"     // missing on its cell
	VolumeRemoving VolumeState = "REMOVING" // waiting to be deleted by its cell
)

// A VolumeStatus is a named volume with its current state.
type VolumeStatus struct {
	StoredVolume
	Apps            []string    `json:"apps,omitempty"` // the apps and tasks that have it, by name
	State           VolumeState `json:"state"`
	Bytes           int64       `json:"bytes"`               // 0: unknown
	CellUnavailable bool        `json:"away,omitempty"`      // its cell doesn't respond
	Dir             string      `json:"folder,omitempty"`    // on the cell, relative to its data directory
	Conflicts       []string    `json:"conflicts,omitempty"` // files that both the user and the app have changed

	Policy     VolumePolicy `json:"policy,omitzero"`       // what all settings that apply to it result in
	Image      *VolumeImage `json:"image,omitempty"`       // on its cell, without transient snapshots; nil: it's a plain directory
	CopyStatus []CopyStatus `json:"copy_status,omitempty"` // for each of Copies
	Problem    string       `json:"problem,omitempty"`     // why it isn't as its Policy says, or can't be written to

	LastBackup time.Time `json:"last_backup,omitzero"` // the moment that its newest backup shows; zero: none is known

	Group    string             `json:"group,omitempty"`    // the same for volumes that are used together, and so move together
	Stranded []StrandedSnapshot `json:"stranded,omitempty"` // on all cells that respond
	Leaving  bool               `json:"leaving,omitempty"`  // its cell is draining, and it's going to be moved

	// Restricted means that its project has editors who are limited to projects. They choose ComposeName, so other
	// projects must not find the volume by it.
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
	sources, paths := map[string]Volume{}, map[string]bool{}
	for _, v := range volumes {
		p.volume(v)
		if other, twice := sources[v.Source]; twice && v.IsNamed() && !(v.Shared && other.Shared) {
			p.add("volume %s is listed twice: an instance can mount it only once, unless it is shared", quote(v.Source))
		}
		if paths[v.Path] {
			p.add("two volumes are mounted at %s: choose another path for one", quote(v.Path))
		}
		sources[v.Source], paths[v.Path] = v, true
	}
}

func (p *problems) volume(v Volume) {
	if len(v.ComposeName) > MaxPathBytes || strings.ContainsFunc(v.ComposeName, isControl) {
		p.add("the Compose name of the volume %s is too long or contains control characters", quote(v.Source))
	}
	if len(v.CopyOf) > MaxPathBytes || strings.ContainsFunc(v.CopyOf, isControl) {
		p.add("the name of the directory of the volume %s is too long or contains control characters", quote(v.Source))
	}
	if v.Folder != "" || v.Files != "" && (!v.IsNamed() || !sha256Digest().MatchString(v.Files)) {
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
