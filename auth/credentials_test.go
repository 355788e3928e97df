package auth_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/auth"
	"lattice/store/storetest"
)

func TestCredentialsOutliveARestart(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "join.json")
	c, err := auth.OpenCredentials(path)
	if err != nil || !strings.Contains(c.UnusableReason("c1", ""), "has not joined") {
		t.Fatalf("without a file: got %+v, %v", c, err)
	}

	db := storetest.Open(t)
	csr, key, err1 := auth.NewRequest("c1")
	cert, err2 := openSecrets(t, db).JoinLocal(openCA(t, db), "c1", csr, time.Hour)
	err = c.Update(func(f *auth.CredentialsFile) {
		f.Cell = "c1"
		f.CAHash = "ab"
		f.Certificate = string(cert)
		f.Key = string(key)
	})

	if err := errors.Join(err1, err2, err); err != nil {
		t.Fatal(err)
	}
	if c, err = auth.OpenCredentials(path); err != nil {
		t.Fatal(err)
	}

	for _, tt := range [][3]string{{"c1", "", ""}, {"c1", "ab", ""}, {"c2", "", "joined as c1"}, {"c1", "cd", "a different cluster"}} {
		if got := c.UnusableReason(tt[0], tt[1]); !strings.Contains(got, tt[2]) || (got == "") != (tt[2] == "") {
			t.Errorf("as %s with the CA %q: got %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}
