package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"lattice/app"
)

// encryptedHeader is how an encrypted backup begins.
var encryptedHeader = []byte("age-encryption.org/")

// Encrypt returns a writer that encrypts a backup to w with a passphrase, in the format of age. The caller must close
// the writer, which doesn't close w.
func Encrypt(w io.Writer, passphrase string) (io.WriteCloser, error) {
	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return nil, app.Invalid("the passphrase is empty")
	}
	encrypted, err := age.Encrypt(w, recipient)
	if err != nil {
		return nil, fmt.Errorf("encrypt the backup: %w", err)
	}
	return encrypted, nil
}

// Decrypt returns the content of a backup for Restore. passphrase is called only if r is an encrypted backup.
func Decrypt(r io.Reader, passphrase func() (string, error)) (io.Reader, error) {
	b := bufio.NewReader(r)
	if start, _ := b.Peek(len(encryptedHeader)); !bytes.Equal(start, encryptedHeader) {
		return nil, app.Invalid("this is not an encrypted backup: if an early build wrote it, " +
			"restore it with that build, and upgrade by way of 0.2.0 and 0.3.0")
	}

	text, err := passphrase()
	if err != nil {
		return nil, err
	}

	identity, err := age.NewScryptIdentity(text)
	if err != nil {
		return nil, app.Invalid("the passphrase is empty")
	}

	content, err := age.Decrypt(b, identity)
	if errors.Is(err, age.ErrIncorrectIdentity) {
		return nil, app.Invalid("the passphrase is wrong")
	}
	if err != nil {
		return nil, app.Invalid("the backup is damaged or incomplete")
	}
	return content, nil
}
