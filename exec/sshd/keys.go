package sshd

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/internal/table"
)

const (
	maxKeys    = 100      // for each user
	maxKeyText = 16 << 10 // bytes
	minRSABits = 2048
)

// The kinds of this package's rows in the store.
const (
	KindHostKey = "ssh-host" // the row rowHostKey, which is PEM
	kindKeys    = "ssh-keys" // by Key.row

	rowHostKey = "key"
)

// A HostKey identifies the server to clients.
type HostKey struct{ signer ssh.Signer }

// OpenHostKey returns the host key in the store. A new key is created if the row is missing or unreadable, which
// clients will notice. A readable row with an invalid key is an error.
func OpenHostKey(store table.Store) (HostKey, error) {
	rows, err := store.Rows(KindHostKey)
	key := rows[rowHostKey]
	if err == nil && key == nil {
		if key, err = newHostKey(); err == nil {
			err = store.Write(table.Batch{KindHostKey + "/" + rowHostKey: key})
		}
	}
	if err != nil {
		return HostKey{}, fmt.Errorf("open the SSH host key: %w", err)
	}

	signer, err := ssh.ParsePrivateKey(key)
	if err != nil { // its text might quote the key
		return HostKey{}, errors.New("the SSH host key in the store is damaged: restore a backup with `lattice brain restore --force FILE`")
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

// Fingerprint returns the SHA-256 fingerprint, as shown by SSH clients.
func (k HostKey) Fingerprint() string { return ssh.FingerprintSHA256(k.signer.PublicKey()) }

// A Key is a registered public key.
type Key struct {
	Name    string // unique among the keys of User
	User    string
	UserID  string
	Created time.Time

	public ssh.PublicKey
}

// Fingerprint returns the SHA-256 fingerprint, as shown by SSH clients.
func (k Key) Fingerprint() string { return ssh.FingerprintSHA256(k.public) }

// Type returns the kind of the key, such as ssh-ed25519.
func (k Key) Type() string { return k.public.Type() }

// row returns the name of the key's row. The name of a user has no slash.
func (k Key) row() string { return k.User + "/" + k.Name }

// MarshalText returns the key as a line for parseLine.
func (k Key) MarshalText() ([]byte, error) {
	line := bytes.TrimSpace(ssh.MarshalAuthorizedKey(k.public))
	return fmt.Appendf(line, " %s %s %s %s", k.Name, k.User, k.Created.Format(time.RFC3339), k.UserID), nil
}

// Work returns the key and its owner as an app.Work named USER:NAME.
func (k Key) Work() app.Work {
	return app.Work{Kind: app.WorkSSHKey, Name: k.User + ":" + k.Name, Owner: app.Owner{ID: k.UserID, Name: k.User}, Since: k.Created}
}

// UnmarshalText is the reverse of MarshalText.
func (k *Key) UnmarshalText(line []byte) (err error) {
	*k, err = parseLine(string(line))
	return err
}

// AuthorizedKeys are the registered public keys. All methods may be called concurrently.
type AuthorizedKeys struct{ keys *table.Table[Key] }

// OpenAuthorizedKeys returns the keys in the store.
func OpenAuthorizedKeys(store table.Store) (*AuthorizedKeys, error) {
	keys, err := table.Open[Key](store, kindKeys)
	if err != nil {
		return nil, fmt.Errorf("read the SSH keys: %w", err)
	}
	return &AuthorizedKeys{keys}, nil
}

// Damaged returns an error if some keys could not be read. The affected keys give no access.
func (k *AuthorizedKeys) Damaged() (err error) {
	for _, row := range k.keys.Damaged() {
		user, name, _ := strings.Cut(row, "/")
		err = errors.Join(err, fmt.Errorf("the SSH key %s of user %s can't be read: they can add it again under that name", name, user))
	}
	return err
}

// parseLine parses a line of the form TYPE BASE64 NAME USER TIME USER-ID.
func parseLine(line string) (Key, error) {
	f := strings.Fields(line)
	if len(f) != 6 {
		return Key{}, errors.New("it must be TYPE KEY NAME USER TIME USER-ID")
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
	return Key{Name: f[2], User: f[3], UserID: f[5], Created: at, public: public}, err
}

// List returns all keys, sorted by name.
func (k *AuthorizedKeys) List() []Key {
	return slices.SortedFunc(maps.Values(k.keys.All()), func(a, b Key) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.User, b.User))
	})
}

// Work returns all keys with their owners.
func (k *AuthorizedKeys) Work() []app.Work {
	var all []app.Work
	for _, key := range k.List() {
		all = append(all, key.Work())
	}
	return all
}

// Add registers a key; text is the content of an OpenSSH .pub file. If name is empty,
// the comment of the key is used.
func (k *AuthorizedKeys) Add(name string, owner app.Owner, text string) (Key, error) {
	user := owner.Name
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
		name = strings.Join(strings.Fields(comment), "-")
	}
	key := Key{Name: name, User: user, UserID: owner.ID, Created: time.Now().UTC().Truncate(time.Second), public: public}
	if !isWord(name) || !isWord(user) || !isWord(owner.ID) {
		return Key{}, app.Invalid("invalid key name %.100q: it must be one word of at most 100 characters: choose one with --name", name)
	}

	return key, k.keys.Change(func(changes map[string]*Key) error {
		own := 0
		for _, other := range k.keys.Each {
			switch same := bytes.Equal(other.public.Marshal(), public.Marshal()); {
			case other.User != user && same:
				return fmt.Errorf("another user has registered this key: use another one, or ask an admin to remove it: %w", app.ErrExists)
			case other.User != user:
			case other.Name == name:
				return fmt.Errorf("a key named %s already exists: %w", name, app.ErrExists)
			case same:
				return fmt.Errorf("this key is already registered as %s: %w", other.Name, app.ErrExists)
			default:
				own++
			}
		}
		if own >= maxKeys {
			return app.Invalid("%s has %d keys, which is the limit for each user: remove some first", user, own)
		}

		changes[key.row()] = &key
		return nil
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

// Remove removes a user's key by name.
func (k *AuthorizedKeys) Remove(name, user string) error {
	row := Key{Name: name, User: user}.row()
	if _, ok := k.keys.Get(row); !ok {
		return fmt.Errorf("there is no key %.100q: %w", name, app.ErrNotFound)
	}
	return k.keys.Delete(row)
}

// find returns the registered key that equals public.
func (k *AuthorizedKeys) find(public ssh.PublicKey) (Key, bool) {
	for _, key := range k.keys.Each {
		if bytes.Equal(key.public.Marshal(), public.Marshal()) {
			return key, true
		}
	}
	return Key{}, false
}
