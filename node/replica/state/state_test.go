package state_test

import (
	"bytes"
	"encoding/json"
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
	"lattice/registry"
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
	_, _, err4 := c.users.Add("ann", auth.RoleViewer, nil, "")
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
	leftOut, err := state.Prepare(db, dir)
	must(t, leftOut, err)
	fn(db)
	saved, err := state.NewCopy(db)
	must(t, err, saved.Save(dir))
}

// oldBrain returns a directory with the files of version 0.1.0, and the cluster that they describe.
func oldBrain(t *testing.T) (string, cluster) {
	t.Helper()
	dir, db := t.TempDir(), &table.Memory{}
	c := populated(t, db)
	rows := func(kind string) map[string][]byte { all, _ := db.Rows(kind); return all }
	var ca, apps struct{ Certificate, Key string }
	trust := rows(auth.KindTrust)
	must(t, json.Unmarshal(trust["ca"], &ca), json.Unmarshal(trust["apps-ca"], &apps))
	for name, text := range map[string]string{
		"ca.crt": ca.Certificate, "ca.key": ca.Key, "apps-ca.crt": apps.Certificate, "apps-ca.key": apps.Key,
		"secrets.json": fmt.Sprintf(`{"admin": %s, "gossip": %s, "tokens": [%s], "cells": {"c1": %s}}`,
			trust["admin"], trust["gossip"], rows("join-tokens")[c.secrets.Tokens()[0].ID], rows(auth.KindCells)["c1"]),
		"users.json": fmt.Sprintf("[%s]", rows("users")["ann"]), "ssh_host_key": string(rows(sshd.KindHostKey)["key"]),
		"ssh_keys": "# comment\n" +
			"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIbN1gUMMlXK0v9YDPmoBdQbbBQ9Zp3wXlZZlF2nLw3l pc ann 2026-01-02T03:04:05Z\n",
		"registries.json": `{"registries": {"r.lan": {"host": "r.lan"}}, "allowed": ["r.lan/**"]}`, "registries.key": strings.Repeat("k", 32),
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir, c
}

// A dyingStore fails from one of its writes on, which it may still apply.
type dyingStore struct {
	table.Store
	writes  int
	applied bool
}

func (s *dyingStore) Write(b table.Batch) error {
	if s.writes--; s.writes >= 0 {
		return s.Store.Write(b)
	}
	if s.writes == -1 && s.applied {
		_ = s.Store.Write(b)
	}
	return app.ErrUnavailable
}

func TestOldFilesAreImportedWheneverThePowerFails(t *testing.T) {
	for crash, done := 0, false; !done; crash++ {
		dir, old := oldBrain(t)
		if saved, err := state.ReadAnyCopy(dir); err != nil {
			t.Fatal(err)
		} else if admin, err := auth.ReadAdmin(saved); admin != old.secrets.Admin() {
			t.Errorf("the admin token can't be read before the upgrade: %v", err)
		}
		db, err := store.Open(filepath.Join(dir, "brain.db"))
		must(t, err)
		_, err = state.Prepare(&dyingStore{db, crash / 2, crash%2 == 1}, dir)
		done = err == nil
		must(t, db.Close())

		start(t, dir, func(db *store.Store) {
			c := load(t, db)
			keys, err1 := sshd.OpenAuthorizedKeys(db)
			upstreams, damaged, err2 := registry.OpenUpstreams(db)
			must(t, err1, damaged, err2)
			counts := []int{len(c.secrets.Tokens()), len(c.users.List()), len(keys.List()), len(upstreams.List()), len(upstreams.Allowed())}
			if !slices.Equal(c.credentials(), old.credentials()) || !slices.Equal(counts, []int{1, 1, 1, 1, 1}) {
				t.Errorf("crash %d: something is lost: %v", crash, counts)
			}
		})
		var names []string
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			names = append(names, f.Name())
			data, _ := os.ReadFile(filepath.Join(dir, f.Name()))
			if bytes.Contains(data, []byte("PRIVATE KEY")) || bytes.Contains(data, []byte(old.secrets.Admin())) {
				t.Errorf("%s has a secret in clear", f.Name())
			}
			if info, err := f.Info(); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("others can read %s: %v", f.Name(), err)
			}
		}
		if got := strings.Join(names, " "); got != "apps-ca.crt brain.db ca.crt store.copy store.key" {
			t.Errorf("crash %d: got the files %s", crash, got)
		}
	}
}

func TestOldFilesThatAreNeededAreNeverGivenUp(t *testing.T) {
	for _, name := range []string{"ca.key", "ca.crt", "secrets.json", "-ca.key"} {
		dir, _ := oldBrain(t)
		name, lost := strings.CutPrefix(name, "-")
		path := filepath.Join(dir, name)
		if must(t, os.WriteFile(path, []byte(`{"admin":"sesame`), 0o600)); lost {
			must(t, os.Remove(path))
		}
		_, err := state.Prepare(storetest.Open(t), dir)
		_, gone := os.Stat(path)
		if !strings.Contains(fmt.Sprint(err), "sudo mv") || strings.Contains(err.Error(), "sesame") || lost == (gone == nil) {
			t.Errorf("%s: got %v; the file: %v", name, err, gone)
		}
	}
}

// A version that doesn't know the store creates new files, if somebody starts it and follows its advice.
func TestOldFilesDontReplaceTheStore(t *testing.T) {
	dir, _ := oldBrain(t)
	db := storetest.Open(t)
	want := populated(t, db).credentials()
	leftOut, err := state.Prepare(db, dir)
	if err != nil || !strings.Contains(fmt.Sprint(leftOut), "secrets.json differs") || !slices.Equal(load(t, db).credentials(), want) {
		t.Errorf("got %v, %v", leftOut, err)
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
		stolen, stolenKey, secret = populated(t, db).credentials(), db.Key().Bytes(), db.SecretsKey().Encrypt([]byte("password"), "s")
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
