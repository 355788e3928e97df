package backup

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"filippo.io/age"

	"lattice/app"
	"lattice/node/config"
	"lattice/test/tier"
)

func TestEncryptedBackup(t *testing.T) {
	tier.Integration(t)
	cfg, _ := newBrainDir(t)
	plain := backupOf(t, cfg)
	var b bytes.Buffer
	w, err := Encrypt(&b, "correct horse")
	if err != nil {
		t.Fatal(err)
	}

	_, err = w.Write(plain)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}

	saved := b.Bytes()
	type result struct {
		apps  int
		err   error
		asked bool
	}
	restore := func(backup []byte, passphrase string) (r result) {
		content, err := Decrypt(bytes.NewReader(backup), func() (string, error) { r.asked = true; return passphrase, nil })
		if err != nil {
			r.err = err
			return r
		}
		done, err := Restore(config.Common{DataDir: t.TempDir()}, content, false)
		r.apps = done.Apps
		r.err = err
		return r
	}

	if r := restore(saved, "correct horse"); r.err != nil || r.apps != 1 {
		t.Errorf("got %+v", r)
	}
	if r := restore(saved, "battery staple"); !errors.Is(r.err, app.ErrInvalid) ||
		!strings.Contains(r.err.Error(), "the passphrase is wrong") {
		t.Errorf("another passphrase: %v", r.err)
	}
	if r := restore(saved[:len(saved)-1], "correct horse"); r.err == nil {
		t.Error("restored an incomplete backup")
	}
	if r := restore(plain, ""); r.err != nil || r.apps != 1 || r.asked {
		t.Errorf("a backup that isn't encrypted: %+v", r)
	}
	if r := restore([]byte("some other file, which is long enough"), ""); r.err == nil || !strings.Contains(r.err.Error(), "not a backup") {
		t.Errorf("another file: %+v", r)
	}
}

func TestPassphraseFilesOpenWhatTheyHaveProtected(t *testing.T) {
	for _, c := range []struct{ passphrase, file string }{
		{"horse", "\ufeffhorse\r\n"},
		{"\ufeffhorse", "\ufeffhorse\r\n"},
		{"\xff\xfeh\x00\r\x00\n\x00", "\xff\xfeh\x00\r\x00\n\x00"},
		{"\x00\x9c\xfc", "\x00\x9c\xfc\n"},
	} {
		recipient, err := age.NewScryptRecipient(c.passphrase)
		if err != nil {
			t.Fatal(err)
		}
		recipient.SetWorkFactor(1)

		var saved bytes.Buffer
		w, err := age.Encrypt(&saved, recipient)
		if err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		if _, err := Decrypt(&saved, func() (string, error) { return c.file, nil }); err != nil {
			t.Errorf("%q: %v", c.file, err)
		}
	}
}
