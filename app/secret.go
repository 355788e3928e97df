package app

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"
)

// Limits for secrets.
const (
	MaxSecretBytes = 512 << 10
	MaxSecretFiles = 100 // length of Spec.Secrets
)

// SecretsDir is where containers find their secrets, unless the app says otherwise.
const SecretsDir = "/run/secrets"

// defaultSecretMode is the same as in Docker. The entrypoints of many images read secrets only after switching to
// another user.
const defaultSecretMode = "0444"

// A SecretFile is a read-only, in-memory file that holds a secret in each container of an app.
type SecretFile struct {
	Secret string `json:"secret"`         // name of a secret of the app's project
	Path   string `json:"path,omitempty"` // in the container; empty: Secret in SecretsDir; relative: in SecretsDir
	Mode   string `json:"mode,omitempty"` // such as 0400; empty: 0444
	User   string `json:"user,omitempty"` // owner, in the format of Spec.User; empty: root
}

// ParseSecretFile parses NAME[:PATH]. Validate checks the rest.
func ParseSecretFile(text string) SecretFile {
	name, at, _ := strings.Cut(text, ":")
	return SecretFile{Secret: name, Path: at}.withDefaults()
}

// String returns f in the syntax of ParseSecretFile, followed by any non-default mode and owner.
func (f SecretFile) String() string {
	text := f.Secret
	if f.Path != path.Join(SecretsDir, f.Secret) {
		text += ":" + f.Path
	}
	if f.Mode != defaultSecretMode {
		text += " mode " + f.Mode
	}
	if f.User != "" {
		text += " of user " + f.User
	}
	return text
}

func (f SecretFile) withDefaults() SecretFile {
	f.Path = cmp.Or(f.Path, f.Secret)
	if !strings.HasPrefix(f.Path, "/") {
		f.Path = SecretsDir + "/" + f.Path
	}
	f.Path = path.Clean(f.Path)
	f.Mode = cmp.Or(f.Mode, defaultSecretMode)
	return f
}

// secretsWithDefaults returns a copy in which equal files have equal values.
func secretsWithDefaults(files []SecretFile) []SecretFile {
	files = slices.Clone(files)
	for i, f := range files {
		files[i] = f.withDefaults()
	}
	return files
}

// A Secret is the metadata of a secret. Only the containers that use the secret can read the content.
type Secret struct {
	Name      string    `json:"name"` // unique: NAME or NAME.PROJECT
	ChangedAt time.Time `json:"changed_at"`
	UsedBy    []string  `json:"used_by"` // apps, tasks and schedules
}

// A StoredSecret is a version of a secret. The newest version is in force. Older versions are kept while referenced by
// a revision.
type StoredSecret struct {
	Name      string    `json:"name"`    // as in Secret
	Version   string    `json:"version"` // a keyed digest, which doesn't help in guessing the content
	Encrypted []byte    `json:"sealed"`
	At        time.Time `json:"at"`
}

// Key identifies s among all versions of all secrets.
func (s StoredSecret) Key() string { return s.Name + "/" + s.Version }

// SecretName returns the unique name of a secret that a refers to.
func (a App) SecretName(secret string) string {
	return JoinName(secret, ProjectOf(a.Name))
}

var (
	secretName = lazyRegexp(`^[A-Za-z0-9_][A-Za-z0-9_-]{0,62}$`)
	octalMode  = lazyRegexp(`^0?[0-7]{3}$`)
)

// ValidateSecretName returns an ErrInvalid unless full can be the unique name of a secret.
func ValidateSecretName(full string) error {
	name, project := SplitName(full)
	if !secretName().MatchString(name) || !isDNSLabel(project) || JoinName(name, project) != full {
		return Invalid("invalid secret name %s: use letters, digits, - and _, at most %d characters, and .PROJECT for a project other than %s",
			quote(full), MaxNameBytes, DefaultProject)
	}
	return nil
}

func (p *problems) secrets(a App) {
	if len(a.Secrets) > MaxSecretFiles {
		p.add("too many secrets: %d (maximum %d)", len(a.Secrets), MaxSecretFiles)
		return
	}

	used := a.mountedPaths()
	for _, f := range a.Secrets {
		if !secretName().MatchString(f.Secret) {
			p.add("invalid secret name %s: use letters, digits, - and _, at most %d characters; the secret must be in the app's project",
				quote(f.Secret), MaxNameBytes)
			continue
		}

		p.mountPath("the secret "+f.Secret, f.Path)
		if used[f.Path] {
			p.add("secret %s and something else are mounted at %s: remove one", f.Secret, quote(f.Path))
		}
		used[f.Path] = true
		if !octalMode().MatchString(f.Mode) {
			p.add("secret %s: invalid mode %s: use an octal number such as 0400", f.Secret, quote(f.Mode))
		}
		if f.User != "" && !isUserSpec(f.User) {
			p.add("secret %s: invalid owner %s: use NAME, NAME:GROUP, UID or UID:GID", f.Secret, quote(f.User))
		}
	}
}
