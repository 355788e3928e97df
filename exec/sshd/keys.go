package sshd

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/internal/salvage"
)

const (
	maxKeys    = 100      // for each user
	maxKeyText = 16 << 10 // bytes
	minRSABits = 2048
)

// A SaveFunc atomically replaces the file at path, readable by its owner only.
type SaveFunc func(path string, data []byte) error

// A HostKey identifies the server to its clients.
type HostKey struct{ signer ssh.Signer }

// OpenHostKey reads the key at path, and creates it if there is none.
func OpenHostKey(path string, save SaveFunc) (HostKey, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		b, err = newHostKey()
		if err == nil {
			err = save(path, b)
		}
	}
	if err != nil {
		return HostKey{}, fmt.Errorf("open the SSH host key: %w", err)
	}
	signer, err := ssh.ParsePrivateKey(b)
	if err != nil { // its text might quote the file
		return HostKey{},
			app.Invalid("%s is damaged: restore it from a backup, or run %s and restart the brain, "+
				"after which all clients have to trust a new host key", path, salvage.MoveCommand(path))
	}
	return HostKey{signer}, nil
}

func newHostKey() ([]byte, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	block, err := ssh.MarshalPrivateKey(key, "lattice")
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(block), nil
}

// Public returns the public key in the format of a known_hosts file.
func (k HostKey) Public() string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(k.signer.PublicKey())))
}

// Fingerprint returns the SHA-256 fingerprint, as SSH clients show it.
func (k HostKey) Fingerprint() string { return ssh.FingerprintSHA256(k.signer.PublicKey()) }

// A Key is a registered public key.
type Key struct {
	Name    string // unique among the keys of User
	User    string
	Created time.Time

	public ssh.PublicKey
}

// Fingerprint returns the SHA-256 fingerprint, as SSH clients show it.
func (k Key) Fingerprint() string { return ssh.FingerprintSHA256(k.public) }

// Type returns the kind of the key, such as ssh-ed25519.
func (k Key) Type() string { return k.public.Type() }

// AuthorizedKeys are the registered public keys. They are stored in a file similar to
// OpenSSH's authorized_keys. All methods may be called concurrently.
type AuthorizedKeys struct {
	path string
	save SaveFunc

	mu      sync.Mutex // guards the fields below, also while the file is written
	all     []Key      // by name
	damaged []string   // lines that can't be read, and stay in the file
}

// OpenAuthorizedKeys reads the file at path. If it doesn't exist, there are no keys. An error says
// what can't be read; the other keys can be used all the same.
func OpenAuthorizedKeys(path string, save SaveFunc) (*AuthorizedKeys, error) {
	k := &AuthorizedKeys{path: path, save: save}
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("read the SSH keys: %w", err)
		k.save = func(string, []byte) error { return err } // it would replace them
		return k, err
	}
	var errs []error
	n := 0
	for line := range strings.Lines(string(b)) {
		n++
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, err := parseLine(line)
		if err != nil {
			errs = append(errs, app.Invalid("%s, line %d, is no SSH key: %v", path, n, err))
			k.damaged = append(k.damaged, line)
			continue
		}
		k.all = append(k.all, key)
	}
	return k, errors.Join(errs...)
}

// parseLine parses a line of the form TYPE BASE64 NAME USER TIME.
func parseLine(line string) (Key, error) {
	f := strings.Fields(line)
	if len(f) != 5 {
		return Key{}, errors.New("it must be TYPE KEY NAME USER TIME")
	}
	raw, err := base64.StdEncoding.DecodeString(f[1])
	if err != nil {
		return Key{}, err
	}
	public, err := ssh.ParsePublicKey(raw)
	if err != nil {
		return Key{}, err
	}
	at, err := time.Parse(time.RFC3339, f[4])
	return Key{Name: f[2], User: f[3], Created: at, public: public}, err
}

// List returns all keys, sorted by name.
func (k *AuthorizedKeys) List() []Key {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.all)
}

// Add registers a key; text is the content of an OpenSSH .pub file. If name is empty,
// the comment of the key is used.
func (k *AuthorizedKeys) Add(name, user, text string) (Key, error) {
	if len(text) > maxKeyText {
		return Key{}, app.Invalid("this is too long for a public key")
	}
	if strings.Contains(text, "PRIVATE KEY") {
		return Key{}, app.Invalid("this is a private key, which you must not share: use the public key, whose file name ends in .pub")
	}
	public, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return Key{}, app.Invalid("this is not an OpenSSH public key, such as the content of ~/.ssh/id_ed25519.pub")
	}
	if err := checkStrength(public); err != nil {
		return Key{}, err
	}
	if name == "" {
		name = comment
	}
	key := Key{Name: name, User: user, Created: time.Now().UTC().Truncate(time.Second), public: public}
	if !isWord(name) || !isWord(user) {
		return Key{}, app.Invalid("invalid key name %.100q: it must be one word of at most 100 characters", name)
	}
	return key, k.update(func(all []Key) ([]Key, error) {
		own := 0
		for _, other := range all {
			switch same := bytes.Equal(other.public.Marshal(), public.Marshal()); {
			case other.User != user && same:
				return nil, fmt.Errorf("another user has registered this key: use another one, or ask an admin to remove it: %w", app.ErrExists)
			case other.User != user:
			case other.Name == name:
				return nil, fmt.Errorf("a key named %s already exists: %w", name, app.ErrExists)
			case same:
				return nil, fmt.Errorf("this key is already registered as %s: %w", other.Name, app.ErrExists)
			default:
				own++
			}
		}
		if own >= maxKeys {
			return nil, app.Invalid("%s has %d keys, which is the limit for each user: remove some first", user, own)
		}
		return append(all, key), nil
	})
}

func isWord(s string) bool {
	odd := func(r rune) bool { return r <= ' ' || r == 0x7f || r > 0xffff || r == 0xa0 }
	return s != "" && len(s) <= 100 && !strings.ContainsFunc(s, odd) && len(strings.Fields(s)) == 1
}

// checkStrength refuses weak keys.
func checkStrength(public ssh.PublicKey) error {
	switch public.Type() {
	case ssh.KeyAlgoRSA:
		if bits := rsaBits(public); bits < minRSABits {
			return app.Invalid("an RSA key of %d bits is too short: create a new one with ssh-keygen -t ed25519", bits)
		}
	case ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoSKED25519, ssh.KeyAlgoSKECDSA256:
	default:
		return app.Invalid("keys of type %s are not supported: create a new one with ssh-keygen -t ed25519", public.Type())
	}
	return nil
}

// Remove removes a user's key by its name.
func (k *AuthorizedKeys) Remove(name, user string) error {
	return k.update(func(all []Key) ([]Key, error) {
		left := slices.DeleteFunc(all, func(key Key) bool { return key.Name == name && key.User == user })
		if len(left) == len(all) {
			return nil, fmt.Errorf("there is no key %.100q: %w", name, app.ErrNotFound)
		}
		return left, nil
	})
}

// update lets fn change a copy of the list, and applies it once it is saved.
func (k *AuthorizedKeys) update(fn func([]Key) ([]Key, error)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next, err := fn(slices.Clone(k.all))
	if err != nil {
		return err
	}
	slices.SortFunc(next, func(a, b Key) int { return strings.Compare(a.Name, b.Name) })
	var b bytes.Buffer
	b.WriteString("# Public keys that open lattice's SSH port: TYPE KEY NAME USER TIME\n")
	for _, key := range next {
		fmt.Fprintf(&b, "%s %s %s %s\n", strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.public))),
			key.Name, key.User, key.Created.Format(time.RFC3339))
	}
	for _, line := range k.damaged {
		b.WriteString(line + "\n")
	}
	if err := k.save(k.path, b.Bytes()); err != nil {
		return fmt.Errorf("save the SSH keys: %w", err)
	}
	k.all = next
	return nil
}

// find returns the registered key that equals public.
func (k *AuthorizedKeys) find(public ssh.PublicKey) (Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.IndexFunc(k.all, func(key Key) bool { return bytes.Equal(key.public.Marshal(), public.Marshal()) })
	if i < 0 {
		return Key{}, false
	}
	return k.all[i], true
}
