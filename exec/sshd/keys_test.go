package sshd_test

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/exec/sshd"
	"lattice/internal/table"
	"lattice/store/storetest"
)

func TestHostKeyIsKept(t *testing.T) {
	db := storetest.Open(t)
	a, err := sshd.OpenHostKey(db)
	if err != nil {
		t.Fatal(err)
	}

	b, err := sshd.OpenHostKey(db)
	if err != nil || a.Fingerprint() != b.Fingerprint() || !strings.HasPrefix(b.Public(), "ssh-ed25519 ") {
		t.Errorf("got %s and %s, %v", a.Fingerprint(), b.Fingerprint(), err)
	}
	if err := db.Write(table.Batch{sshd.KindHostKey + "/key": []byte("SECRET damaged")}); err != nil {
		t.Fatal(err)
	}
	if _, err := sshd.OpenHostKey(db); err == nil || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("damaged: %v", err)
	}
}

func TestAuthorizedKeys(t *testing.T) {
	db := storetest.Open(t)
	k, err := sshd.OpenAuthorizedKeys(db)
	if err != nil {
		t.Fatal(err)
	}

	added, err := k.Add("", app.Owner{ID: "1", Name: "ann"}, goodKey)
	if err != nil || added.Name != "ann@laptop" {
		t.Fatalf("%+v %v", added, err)
	}

	for name, text := range map[string]string{
		"nothing": "", "private": "-----BEGIN OPENSSH PRIVATE KEY-----\nx",
		"a name of several words": "ssh-ed25519 " + strings.Fields(goodKey)[1],
		"dsa":                     "ssh-dss AAAAB3NzaC1kc3MAAACBAP", "twice": goodKey, "long": strings.Repeat("x", 1<<20),
	} {
		if _, err := k.Add(name, app.Owner{ID: "1", Name: "ann"}, text); !errors.Is(err, app.ErrInvalid) && !errors.Is(err, app.ErrExists) {
			t.Errorf("%s: %v", name, err)
		}
	}

	again, err := sshd.OpenAuthorizedKeys(db)
	if err != nil {
		t.Fatal(err)
	}
	if all := again.List(); len(all) != 1 || all[0].Name != "ann@laptop" || all[0].User != "ann" ||
		all[0].Fingerprint() != added.Fingerprint() || !all[0].Created.Equal(added.Created) {
		t.Errorf("got %+v", all)
	}
	if err := again.Remove("ann@laptop", "bob"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v", err)
	}
	if err := again.Remove("ann@laptop", "ann"); err != nil || len(again.List()) != 0 {
		t.Errorf("got %v", err)
	}
	if err := db.Write(table.Batch{"ssh-keys/ann/old": []byte(`"odd line"`)}); err != nil {
		t.Fatal(err)
	}
	if k, err = sshd.OpenAuthorizedKeys(db); err != nil {
		t.Fatal(err)
	}
	if err := k.Damaged(); err == nil || !strings.Contains(err.Error(), "key old of user ann") {
		t.Errorf("damaged: %v", err)
	}
}

func TestCommentWithSpacesBecomesOneWord(t *testing.T) {
	k, err := sshd.OpenAuthorizedKeys(storetest.Open(t))
	if err != nil {
		t.Fatal(err)
	}

	added, err := k.Add("", app.Owner{ID: "1", Name: "ann"}, strings.Replace(goodKey, "ann@", "ann smith@", 1))
	if err != nil || added.Name != "ann-smith@laptop" {
		t.Errorf("got %q and %v", added.Name, err)
	}
}

func FuzzAddKey(f *testing.F) {
	f.Add("n", goodKey)
	f.Fuzz(func(t *testing.T, name, text string) {
		db := storetest.Open(t)
		k, err := sshd.OpenAuthorizedKeys(db)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := k.Add(name, app.Owner{ID: "1", Name: "ann"}, text); err != nil {
			return
		}
		if again, err := sshd.OpenAuthorizedKeys(db); err != nil || len(again.List()) != 1 {
			t.Fatalf("what was added can't be read: %v", err)
		}
	})
}

func TestKeysAreLimitedForEachUser(t *testing.T) {
	keys, err := sshd.OpenAuthorizedKeys(&table.Memory{})
	if err != nil {
		t.Fatal(err)
	}

	add := func(user string, i int) error {
		public, err := ssh.NewPublicKey(ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32d", i)).Public())
		if err == nil {
			_, err = keys.Add(fmt.Sprint(i), app.Owner{ID: "1", Name: user}, string(ssh.MarshalAuthorizedKey(public)))
		}
		return err
	}

	for i := range 101 {
		if err := add("ann", i); (err != nil) != (i == 100) {
			t.Fatalf("key %d: got %v", i, err)
		}
	}

	if err := add("bob", 101); err != nil {
		t.Errorf("another user: %v", err)
	}
}
