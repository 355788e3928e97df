package auth

import (
	"crypto/rand"
	"log/slog"
	"slices"

	"lattice/app"
)

// A Keyring has the keys that encrypt gossip. A key is rotated in three steps, each of which must reach all nodes
// before the next begins: the new key is accepted for decryption, then used for encryption, and finally the old keys
// are removed. A Keyring is masked when printed.
type Keyring struct {
	Revision uint64   `json:"revision"` // incremented by each step
	Keys     [][]byte `json:"keys"`     // newest first
	Primary  int      `json:"use"`      // index of the key that encrypts
}

// Settled reports whether no rotation is in progress.
func (kr Keyring) Settled() bool { return len(kr.Keys) == 1 }

// PrimaryFirst returns all keys, beginning with the key used for encryption.
func (kr Keyring) PrimaryFirst() [][]byte {
	return slices.Concat(kr.Keys[kr.Primary:kr.Primary+1], kr.Keys[:kr.Primary], kr.Keys[kr.Primary+1:])
}

// String returns a mask.
func (Keyring) String() string { return masked }

// GoString is the same as String.
func (Keyring) GoString() string { return masked }

// LogValue is the same as String.
func (Keyring) LogValue() slog.Value { return slog.StringValue(masked) }

// withNewKey returns the keyring after the first step of a rotation.
func (kr Keyring) withNewKey() Keyring {
	return Keyring{kr.Revision + 1, slices.Concat([][]byte{newKey()}, kr.Keys), kr.Primary + 1}
}

// next returns the keyring after the next step of the rotation.
func (kr Keyring) next() Keyring {
	if kr.Primary > 0 {
		return Keyring{kr.Revision + 1, kr.Keys, 0}
	}
	return Keyring{kr.Revision + 1, kr.Keys[:1], 0}
}

func (kr Keyring) valid() bool {
	return kr.Primary >= 0 && kr.Primary < len(kr.Keys) &&
		!slices.ContainsFunc(kr.Keys, func(k []byte) bool { return len(k) != gossipKeySize })
}

func newKeyring() Keyring { return Keyring{Revision: 1, Keys: [][]byte{newKey()}} }

func newKey() []byte {
	key := make([]byte, gossipKeySize)
	rand.Read(key) // never fails
	return key
}

// Keyring returns the current gossip keys. The caller must not modify the result.
func (s *Secrets) Keyring() Keyring { return s.state.Load().Gossip }

// Rotate starts the rotation of the gossip key. Advance takes the other steps.
func (s *Secrets) Rotate() (Keyring, error) {
	err := s.update(func(st *state) error {
		st.Gossip = st.Gossip.withNewKey()
		return nil
	})
	return s.Keyring(), err
}

// Advance takes the next step of a rotation. The error is app.ErrConflict if the keyring no longer has the given
// revision, or no rotation is in progress.
func (s *Secrets) Advance(revision uint64) error {
	return s.update(func(st *state) error {
		if st.Gossip.Revision != revision || st.Gossip.Settled() {
			return app.ErrConflict
		}
		st.Gossip = st.Gossip.next()
		return nil
	})
}
