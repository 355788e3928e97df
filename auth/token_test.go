package auth_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/table"
	"lattice/store/storetest"
)

func TestSecretsAreCreatedOnce(t *testing.T) {
	db := storetest.Open(t)
	a, b := openSecrets(t, db), openSecrets(t, db)
	if a.Admin() != b.Admin() || !reflect.DeepEqual(a.Keyring(), b.Keyring()) {
		t.Error("opened again they are others")
	}
	if keys := a.Keyring().Keys; len(keys) != 1 || len(keys[0]) != 32 {
		t.Errorf("got %d gossip keys, want one of 32 bytes", len(keys))
	}
}

// A damaged entry takes away the access of one cell or user, not everybody's.
func TestDamagedEntriesAreLeftOut(t *testing.T) {
	db := storetest.Open(t)
	s := openSecrets(t, db)
	_, token, err := s.CreateToken(app.Owner{}, time.Hour, 0)
	if err != nil {
		t.Fatal(err)
	}

	u, err := auth.OpenUsers(db)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := u.Add("ann", app.RoleViewer, nil, ""); err != nil {
		t.Fatal(err)
	}
	if err := db.Write(table.Batch{"join-tokens/x": []byte("sesame"), "cells/x": []byte("sesame"), "users/x": []byte("sesame")}); err != nil {
		t.Fatal(err)
	}

	s = openSecrets(t, db)
	if role, err := s.Role(string(token)); err != nil || role != app.RoleJoin {
		t.Errorf("another token: got %v, %v", role, err)
	}
	if u, err = auth.OpenUsers(db); err != nil || len(u.List()) != 1 {
		t.Fatalf("another user: got %v, %v", u, err)
	}

	for _, err := range []error{s.Damaged(), u.Damaged()} {
		if err == nil || strings.Contains(err.Error(), "sesame") {
			t.Errorf("got %v, want an error without the content", err)
		}
	}

	_, err = s.JoinLocal(openCA(t, db), "x", newCSR(t), time.Hour)
	if err := errors.Join(err, u.Remove("x"), u.Damaged(), openSecrets(t, db).Damaged()); err != nil {
		t.Errorf("after following the advice: %v", err)
	}
}

func TestRole(t *testing.T) {
	s := openSecrets(t, storetest.Open(t))
	other := openSecrets(t, storetest.Open(t))
	_, join, err := s.CreateToken(app.Owner{}, time.Hour, 0)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name, token string
		want        app.Role
	}{
		{"admin secret", string(s.Admin()), app.RoleAdmin},
		{"join secret", string(join), app.RoleJoin},
		{"admin token", auth.Token{Secret: s.Admin()}.Reveal(), app.RoleAdmin},
		{"join token", auth.Token{Secret: join}.Reveal(), app.RoleJoin},
		{"nothing", "", ""},
		{"a part", string(s.Admin())[:10], ""},
		{"of another cluster", string(other.Admin()), ""},
		{"the mask", s.Admin().String(), ""},
	} {
		if got, err := s.Role(c.token); got != c.want || errors.Is(err, app.ErrUnauthorized) != (c.want == "") {
			t.Errorf("%s: got %q, %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestParseToken(t *testing.T) {
	s := openSecrets(t, storetest.Open(t))
	want := auth.Token{CA: auth.Hash{1, 2, 3}, Secret: s.Admin()}
	good := want.Reveal()
	got, err := auth.ParseToken(" " + good + "\n")
	if err != nil || got != want {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}

	for name, bad := range map[string]string{
		"empty":         "",
		"a word":        "sesame",
		"cut":           good[:len(good)-20],
		"cut in front":  good[10:],
		"other version": strings.Replace(good, "lat1", "lat2", 1),
		"hash damaged":  good[:6] + "!" + good[7:],
		"four parts":    good + ".x",
		"broken line":   good[:60] + "\n" + good[60:],
		"endless":       good + strings.Repeat("A", 1000),
	} {
		_, err := auth.ParseToken(bad)
		if !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%s: got %v, want app.ErrInvalid", name, err)
		} else if len(bad) > 3 && strings.Contains(err.Error(), bad) {
			t.Errorf("%s: the error quotes the token: %v", name, err)
		}
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	s := openSecrets(t, storetest.Open(t))
	token := auth.Token{Secret: s.Admin()}
	var out bytes.Buffer
	log := slog.New(slog.NewJSONHandler(&out, nil))
	log.Info("x", "token", token, "secret", s.Admin(), "ring", s.Keyring(), "all", s, "nested", struct{ T auth.Token }{token})
	for _, v := range []any{s, s.Admin(), token, &token, []any{token}, struct{ S auth.Secret }{s.Admin()}} {
		b, _ := json.Marshal(v)
		fmt.Fprintf(&out, "%v %+v %s %q %s\n", v, v, v, v, b)
	}

	fmt.Fprintf(&out, "%#v %#v %#v %v %#v\n", s, s.Admin(), token, s.Keyring(), s.Keyring())
	key := s.Keyring().Keys[0]
	for _, secret := range []string{string(s.Admin()), fmt.Sprint(key), base64.StdEncoding.EncodeToString(key)} {
		if strings.Contains(out.String(), secret) {
			t.Errorf("a secret was printed:\n%s", out.String())
		}
	}
}

func FuzzParseToken(f *testing.F) {
	secret := auth.Secret(strings.Repeat("A", 32))
	for _, s := range []string{
		"", "lat1..", "lat1.AAAA.AAAA", "lat2.x.y", auth.Token{Secret: secret}.Reveal(), "....", "lat1.\x00.é", "lat1.AA\nAA.AA\rAA",
	} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, s string) {
		token, err := auth.ParseToken(s)
		if err != nil {
			return
		}
		if got := token.Reveal(); got != strings.TrimSpace(s) {
			t.Errorf("%q reads back as %q", s, got)
		}
	})
}

func openSecrets(t *testing.T, db table.Store) *auth.Secrets {
	t.Helper()
	s, err := auth.OpenSecrets(db)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newCSR(t *testing.T) []byte {
	t.Helper()
	csr, _, err := auth.NewRequest("x")
	if err != nil {
		t.Fatal(err)
	}
	return csr
}

// storedText returns the rows of a kind, decrypted.
func storedText(t *testing.T, db table.Store, kind string) []byte {
	t.Helper()
	rows, err := db.Rows(kind)
	if err != nil || len(rows) == 0 {
		t.Fatalf("got %d rows of %s: %v", len(rows), kind, err)
	}
	return fmt.Appendf(nil, "%s", rows)
}
