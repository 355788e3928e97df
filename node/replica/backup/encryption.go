package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"lattice/app"
	"lattice/internal/usertext"
)

// encryptedHeader is how an encrypted backup begins.
var encryptedHeader = []byte("age-encryption.org/")

var errNoPassphrase = app.Invalid("the passphrase is empty")

// Encrypt returns a writer that encrypts a backup to w with a passphrase, in the format of age. The caller must close
// the writer, which doesn't close w.
func Encrypt(w io.Writer, passphrase string) (io.WriteCloser, error) {
	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return nil, errNoPassphrase
	}
	encrypted, err := age.Encrypt(w, recipient)
	if err != nil {
		return nil, fmt.Errorf("encrypt the backup: %w", err)
	}
	return encrypted, nil
}

// Decrypt returns the content of a backup for Restore. passphrase is called only if r is an encrypted backup, and returns
// what the user has typed or saved, as it is.
func Decrypt(r io.Reader, passphrase func() (string, error)) (io.Reader, error) {
	b := bufio.NewReader(r)
	if start, _ := b.Peek(len(encryptedHeader)); !bytes.Equal(start, encryptedHeader) {
		return b, nil // backups of format 1 needn't be encrypted, and Restore says if this is no backup
	}

	text, err := passphrase()
	if err != nil {
		return nil, err
	}

	content, err := age.Decrypt(b, savedPassphrase(text))
	if errors.Is(err, age.ErrIncorrectIdentity) {
		return nil, app.Invalid("the passphrase is wrong")
	}
	if errors.Is(err, errNoPassphrase) || errors.Is(err, usertext.ErrEncoding) {
		return nil, app.Invalid("%s", err)
	}
	if err != nil {
		return nil, app.Invalid("the backup is damaged or incomplete")
	}
	return content, nil
}

// A savedPassphrase is the content of a passphrase's file, as an age.Identity.
type savedPassphrase []byte

func (p savedPassphrase) Unwrap(stanzas []*age.Stanza) (key []byte, err error) {
	err = usertext.TryPassword("the passphrase", p, age.ErrIncorrectIdentity, func(passphrase string) error {
		identity, err := age.NewScryptIdentity(passphrase)
		if err != nil {
			return errNoPassphrase
		}
		key, err = identity.Unwrap(stanzas)
		return err
	})
	return key, err
}
