package state_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/exec/sshd"
	"lattice/internal/table"
	"lattice/node/replica/state"
	"lattice/store"
	"lattice/store/storetest"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// A cluster is what a brain loads at the start of a term.
type cluster struct {
	ca      *auth.CA
	apps    *auth.AppsCA
	secrets *auth.Secrets
	users   *auth.Users
	host    sshd.HostKey
}

func load(t *testing.T, db table.Store) cluster {
	t.Helper()
	ca, err1 := auth.OpenCA(db)
	apps, err2 := auth.OpenAppsCA(db, "lab")
	secrets, err3 := auth.OpenSecrets(db)
	users, err4 := auth.OpenUsers(db)
	host, err5 := sshd.OpenHostKey(db)
	must(t, err1, err2, err3, err4, err5)
	return cluster{ca, apps, secrets, users, host}
}

// populated returns a cluster with the cell c1, a join token and the user ann.
func populated(t *testing.T, db table.Store) cluster {
	t.Helper()
	c := load(t, db)
	csr, _, err1 := auth.NewRequest("c1")
	_, err2 := c.secrets.JoinLocal(c.ca, "c1", csr, time.Hour)
	_, _, err3 := c.secrets.CreateToken(app.Owner{}, time.Hour, 1)
	_, _, err4 := c.users.Add("ann", app.RoleViewer, nil, "")
	must(t, err1, err2, err3, err4)
	return c
}

// credentials returns what gives access to the cluster, or lets somebody pose as it.
func (c cluster) credentials() []string {
	return []string{
		string(c.ca.PEM()), string(c.apps.PEM()), string(c.secrets.Admin()), fmt.Sprint(c.secrets.Keyring().Keys), c.host.Public(),
		fmt.Sprint(c.secrets.Allowed("c1")),
	}
}

// start does with dir what a brain does, calls fn and stops.
func start(t *testing.T, dir string, fn func(*store.Store)) {
	t.Helper()
	db, err := store.Open(filepath.Join(dir, "brain.db"))
	must(t, err)
	defer db.Close()
	must(t, state.Prepare(db, dir))
	fn(db)
	saved, err := state.NewCopy(db)
	must(t, err, saved.Save(dir))
}

func TestNoFileHasASecretInClear(t *testing.T) {
	dir := t.TempDir()
	var admin []byte
	start(t, dir, func(db *store.Store) { admin = []byte(populated(t, db).secrets.Admin()) })

	files, err := os.ReadDir(dir)
	must(t, err)
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		must(t, err)
		if bytes.Contains(data, []byte("PRIVATE KEY")) || bytes.Contains(data, admin) {
			t.Errorf("%s has a secret in clear", f.Name())
		}
		if info, err := f.Info(); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("others can read %s: %v", f.Name(), err)
		}
	}
}

func TestALostCAIsNotReplaced(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "ca.crt"), nil, 0o600))
	if err := state.Prepare(storetest.Open(t), dir); !strings.Contains(fmt.Sprint(err), "sudo mv") {
		t.Errorf("got %v, want advice", err)
	}
}

func TestTheCopyRepairsTheStore(t *testing.T) {
	for name, damage := range map[string]func(path string){
		"lost":    func(path string) { must(t, os.Remove(path)) },
		"damaged": func(path string) { storetest.Damage(t, path, "trust/*", "ssh-host/key") },
	} {
		dir := t.TempDir()
		var want []string
		start(t, dir, func(db *store.Store) { want = populated(t, db).credentials() })
		damage(filepath.Join(dir, "brain.db"))

		db, err := store.Open(filepath.Join(dir, "brain.db"))
		must(t, err)
		if state.IsReplacement(db, dir) != (name == "lost") || state.IsReplacement(db, t.TempDir()) {
			t.Errorf("%s: the user isn't told that the store is new, or is told so wrongly", name)
		}
		must(t, db.Close())

		start(t, dir, func(db *store.Store) {
			if !slices.Equal(load(t, db).credentials(), want) {
				t.Errorf("%s: cells and clients are locked out", name)
			}
		})
	}
}

func TestRenewCredentials(t *testing.T) {
	dir := t.TempDir()
	var stolen []string
	var stolenKey, secret []byte
	start(t, dir, func(db *store.Store) {
		stolen = populated(t, db).credentials()
		stolenKey = db.Key().Bytes()
		secret = db.SecretsKey().Encrypt([]byte("password"), "s")
		network := app.ClusterNetwork{
			Range: netip.MustParsePrefix("10.0.0.0/11"), Cells: map[string]app.NetworkCell{"c1": {Tunnel: app.Tunnel{PublicKey: "key"}}},
		}
		must(t, db.Commit(app.StoreChange{PutNetwork: &network}), db.Write(table.Batch{"logins/x": []byte("{}"), "acme/x": []byte("{}")}))
	})

	must(t, os.MkdirAll(filepath.Join(dir, "acme/certificates"), 0o700), state.RenewCredentials(dir), state.RenewCredentials(dir))
	if _, err := os.Stat(filepath.Join(dir, "acme")); err == nil {
		t.Error("the router still has its ACME keys")
	}

	saved, err := state.ReadCopy(dir)
	must(t, err)
	start(t, dir, func(db *store.Store) {
		c := load(t, db)
		for i, now := range c.credentials() {
			if now == stolen[i] {
				t.Errorf("credential %d is still valid", i)
			}
		}

		stored, err1 := db.Load()
		logins, err2 := db.Rows("logins")
		admin, err3 := auth.ReadAdmin(saved)
		_, err4 := db.SecretsKey().Decrypt(secret, "s")
		acme, err5 := db.Rows("acme")
		must(t, err1, err2, err3, err4, err5)
		if len(acme) > 0 {
			t.Error("the store still has ACME keys")
		}
		if len(logins)+len(c.secrets.Tokens())+len(stored.Network.Peers()) > 0 || bytes.Equal(db.Key().Bytes(), stolenKey) {
			t.Errorf("there are still logins %v, tokens or tunnels %v, or the key is the same", logins, stored.Network.Peers())
		}
		if len(c.users.List()) != 1 || len(stored.Network.Cells) != 1 || admin != c.secrets.Admin() {
			t.Error("users or addresses are lost, or the copy is out of date")
		}
	})
}
