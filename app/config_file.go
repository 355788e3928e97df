package app

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// MaxConfigFiles is the maximum length of Spec.ConfigFiles.
const MaxConfigFiles = 100

// A ConfigFile is a file or a directory of files of which each container gets a copy.
type ConfigFile struct {
	Path string `json:"path"` // in the container

	// Digest identifies the content in the cluster's registry, see FilesImage.
	Digest string `json:"digest,omitempty" secret:"digest"`

	// Source is the file or directory to copy from the user's machine. If Source and Digest are both empty, the file
	// contains the text in Content. The client uploads the data and sends the brain only the Digest.
	Source  string `json:"source,omitempty"`
	Content string `json:"content,omitempty" secret:"value"` // text of the file; only in app files

	Mode string `json:"mode,omitempty"` // of files, such as 0440; defaults to the source's mode
	User string `json:"user,omitempty"` // owner, in the format of Spec.User; empty: the user that the app runs as

	// Writable lets a container change its copy, which is deleted with the container. By default, the copy is
	// read-only.
	Writable bool `json:"writable,omitempty"`
}

// ParseConfigFile parses SOURCE:PATH[:MODE]. Errors are ErrInvalid.
func ParseConfigFile(text string) (ConfigFile, error) {
	at := strings.LastIndex(text, ":/")
	if at <= 0 {
		return ConfigFile{},
			Invalid("config file %s has no path in the container: use FILE:/PATH, such as nginx.conf:/etc/nginx/nginx.conf", quote(text))
	}
	to, mode, _ := strings.Cut(text[at+1:], ":")
	return ConfigFile{Source: text[:at], Path: path.Clean(to), Mode: mode}, nil
}

// String returns the file's path in the container, and any settings that differ from the defaults.
func (f ConfigFile) String() string {
	text := f.Path
	if f.Mode != "" {
		text += " mode " + f.Mode
	}
	if f.User != "" {
		text += " of user " + f.User
	}
	if f.Writable {
		text += " writable"
	}
	return text
}

// FileMode returns Mode as a number, or 0 if Mode is not set.
func (f ConfigFile) FileMode() fs.FileMode {
	mode, err := strconv.ParseUint(f.Mode, 8, 9)
	if err != nil {
		return 0
	}
	return fs.FileMode(mode)
}

// FilesImage returns the reference of the image that has nothing but files with this
// digest: the content of a ConfigFile.
func FilesImage(digest string) string { return ClusterImagePrefix + FilesRepo + "@" + digest }

// FilesRepo is the repository of these images in the cluster's registry.
const FilesRepo = "lattice-files"

// IsFilesRepo reports whether a repository is FilesRepo or is nested below FilesRepo. The nested repositories hold the
// uploads of users who are limited to projects.
func IsFilesRepo(repo string) bool { return strings.HasPrefix(repo+"/", FilesRepo+"/") }

// FileDigests returns the digests of all files that containers of s need.
func (s *Spec) FileDigests() []string {
	var all []string
	for _, f := range s.ConfigFiles {
		all = append(all, f.Digest)
	}

	for _, v := range s.Volumes {
		if v.Files != "" {
			all = append(all, v.Files)
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

var sha256Digest = lazyRegexp(`^sha256:[0-9a-f]{64}$`)

func (p *problems) configFiles(a App) {
	if len(a.ConfigFiles) > MaxConfigFiles {
		p.add("too many config files: %d (maximum %d); a directory counts as one", len(a.ConfigFiles), MaxConfigFiles)
		return
	}

	used := a.mountedPaths()
	for _, s := range a.Secrets {
		used[s.Path] = true
	}

	for _, f := range a.ConfigFiles {
		p.mountPath("a config file", f.Path)
		if used[f.Path] {
			p.add("a config file and something else are mounted at %s: remove one", quote(f.Path))
		}
		used[f.Path] = true
		if f.Source != "" || f.Content != "" || !sha256Digest().MatchString(f.Digest) {
			p.add("config file %s has no digest: upload its content first, as 'ltc apply' does", quote(f.Path))
		}
		if f.Mode != "" && !octalMode().MatchString(f.Mode) {
			p.add("config file %s: invalid mode %s: use an octal number such as 0440", quote(f.Path), quote(f.Mode))
		}
		if f.User != "" && !isUserSpec(f.User) {
			p.add("config file %s: invalid owner %s: use NAME, NAME:GROUP, UID or UID:GID", quote(f.Path), quote(f.User))
		}
	}
}
