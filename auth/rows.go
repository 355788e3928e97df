package auth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"lattice/app"
	"lattice/internal/table"
)

// The kinds of this package's rows in the store.
const (
	KindTrust  = "trust"       // the rows below, without which the cluster can't run
	KindCells  = "cells"       // enrollments, by cell
	kindTokens = "join-tokens" // by JoinToken.ID
	kindUsers  = "users"       // accounts, by name

	kindNamedTokens = "named-tokens" // by tokenRow
)

// The rows of KindTrust.
const (
	rowCA     = "ca"      // a storedCA
	rowAppsCA = "apps-ca" // the same
	rowAdmin  = "admin"   // the secret of the admin token
	rowGossip = "gossip"  // a Keyring

	rowAdminSince = "admin-since" // a time; missing until the admin token is replaced
)

// readTrust decodes a row of KindTrust. If there is none, the error is app.ErrNotFound.
func readTrust(store table.Store, name string, to any) error {
	rows, err := store.Rows(KindTrust)
	if err != nil {
		return err
	}

	data, ok := rows[name]
	if !ok {
		return fmt.Errorf("record %s/%s %w", KindTrust, name, app.ErrNotFound)
	}
	if json.Unmarshal(data, to) != nil { // the error could quote a secret
		return errDamaged(name)
	}
	return nil
}

func errDamaged(row string) error {
	return app.Invalid("the record %s/%s in the store is damaged: restore a backup with `lattice brain restore --force FILE`", KindTrust, row)
}

// ReadAdmin returns the secret of app.RoleAdmin, or app.ErrNotFound if no secret is stored yet.
func ReadAdmin(store table.Store) (Secret, error) {
	var admin string
	err := readTrust(store, rowAdmin, &admin)
	if err == nil && !validSecret(admin) {
		err = errDamaged(rowAdmin)
	}
	return Secret(admin), err
}

// ReadKeyring returns the gossip keys, or app.ErrNotFound if no keys are stored yet.
func ReadKeyring(store table.Store) (Keyring, error) {
	var ring Keyring
	err := readTrust(store, rowGossip, &ring)
	if err == nil && !ring.valid() {
		err = errDamaged(rowGossip)
	}
	return ring, err
}

// loadState reads the state. Admin and Gossip are zero if the store has none yet. damaged says which tokens and cells
// are left out.
func loadState(store table.Store) (st state, damaged, err error) {
	admin, err1 := ReadAdmin(store)
	ring, err2 := ReadKeyring(store)
	tokens, err3 := table.Open[JoinToken](store, kindTokens)
	cells, err4 := table.Open[enrollment](store, KindCells)

	for _, err := range []error{err1, err2, err3, err4} {
		if err != nil && !errors.Is(err, app.ErrNotFound) {
			return st, nil, err
		}
	}

	st = state{Admin: string(admin), Gossip: ring, Cells: cells.All()}
	_ = readTrust(store, rowAdminSince, &st.AdminSince) // without it, the admin token's sessions end once
	st.Tokens = slices.SortedFunc(maps.Values(tokens.All()), func(a, b JoinToken) int {
		return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	for _, id := range tokens.Damaged() {
		st.Tokens = append(st.Tokens, JoinToken{ID: id}) // the placeholder has long expired, so the next change deletes the row
		damaged = errors.Join(damaged, fmt.Errorf("the join token %s can't be read: create a new one with `lattice cell token`", id))
	}

	for _, id := range cells.Damaged() {
		damaged = errors.Join(damaged, fmt.Errorf("the record of cell %s can't be read: %s", id, again))
	}
	return st, damaged, nil
}

// changes returns the writes that turn the rows of st into the rows of next.
func (st *state) changes(next *state) (table.Batch, error) {
	b := table.Batch{}
	trust := func(st *state) map[string]any {
		return map[string]any{rowAdmin: st.Admin, rowAdminSince: st.AdminSince, rowGossip: st.Gossip}
	}
	tokens := func(st *state) map[string]JoinToken {
		byID := map[string]JoinToken{}
		for _, t := range st.Tokens {
			byID[t.ID] = t
		}
		return byID
	}

	return b, errors.Join(
		addChanges(b, KindTrust, trust(st), trust(next)),
		addChanges(b, kindTokens, tokens(st), tokens(next)),
		addChanges(b, KindCells, st.Cells, next.Cells))
}

func addChanges[T any](b table.Batch, kind string, old, next map[string]T) error {
	for name := range old {
		if _, stays := next[name]; !stays {
			b.Delete(kind, name)
		}
	}

	for name, row := range next {
		if before, had := old[name]; had && reflect.DeepEqual(before, row) {
			continue
		}
		if err := b.Put(kind, name, row); err != nil {
			return err
		}
	}
	return nil
}

// RemoveCredentials adds to b the deletion of the CAs, the admin token, the gossip keys, the join tokens and the
// enrollments of all cells. Users stay, because the store has only hashes of their credentials.
func RemoveCredentials(store table.Store, b table.Batch) error {
	return errors.Join(b.DeleteAll(store, KindTrust), b.DeleteAll(store, kindTokens), b.DeleteAll(store, KindCells))
}

// ForgetCells deletes the enrollments in a store that isn't in use, so that every cell has to join again.
func ForgetCells(store table.Store) error {
	b := table.Batch{}
	if err := b.DeleteAll(store, KindCells); err != nil {
		return err
	}
	return table.WriteInParts(store, b)
}
