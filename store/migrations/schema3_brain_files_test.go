package migrations

import (
	"encoding/base64"
	"fmt"
	"maps"
	"strings"
	"testing"

	"lattice/internal/keyfile"
)

// afterImport returns the rows that importBrainFiles leaves.
func afterImport(rows map[string]string) (map[string]string, error) {
	d := &Data{Rows: map[string][]byte{}}
	for key, value := range rows {
		d.Rows[key] = []byte(value)
	}

	err := importBrainFiles(d)
	left := map[string]string{}
	for key, value := range d.Rows {
		left[key] = string(value)
	}
	return left, err
}

func TestImportBrainFiles(t *testing.T) {
	bareKey := strings.Repeat("k", 32)
	key, _ := keyfile.New([]byte(bareKey))
	seal := func(password, name string) string {
		return base64.StdEncoding.EncodeToString(key.Encrypt([]byte(password), name))
	}
	registries := fmt.Sprintf(`{"allowed":["a/*"],"registries":{"r":{"host":"r","sealed":%q},"open":{"host":"open"}},
		"logins":{"web/r/x":{"username":"u","sealed":%q}}}`, seal("one", "r"), seal("two", "web/r/x"))

	for name, c := range map[string]struct{ found, want map[string]string }{
		"tokens and cells": {
			map[string]string{"files/secrets.json": `{"admin":"a","gossip":{"keys":["k"]},"tokens":[{"id":"t"},7],"cells":{"c":{"join":"j"}}}`},
			map[string]string{"trust/admin": `"a"`, "trust/gossip": `{"keys":["k"]}`, "join-tokens/t": `{"id":"t"}`, "cells/c": `{"join":"j"}`},
		},
		"a single gossip key": {
			map[string]string{"files/secrets.json": `{"admin":"a","gossip_key":"k"}`},
			map[string]string{"trust/admin": `"a"`, "trust/gossip": `{"keys":["k"],"revision":1}`},
		},
		"a key without a certificate": {map[string]string{"files/ca.key": "key"}, map[string]string{}},
		"users, of whom the store has one": {
			map[string]string{"files/users.json": `[{"name":"ann"},{"name":"bob"},null]`, "users/bob": "newer"},
			map[string]string{"users/ann": `{"name":"ann"}`, "users/bob": "newer", "users/users.json-3": "damaged"},
		},
		"damaged users": {map[string]string{"files/users.json": ""}, map[string]string{"users/users.json": "damaged"}},
		"SSH keys": {
			map[string]string{"files/ssh_host_key": "pem", "files/ssh_keys": "# keys\r\ntype key laptop ann then\r\n\r\ntype key\r\n"},
			map[string]string{"ssh-host/key": "pem", "ssh-keys/ann/laptop": `"type key laptop ann then"`, "ssh-keys/unknown/line-4": "damaged"},
		},
		"registries": {
			map[string]string{"files/registries.json": registries, "files/registries.key": bareKey},
			map[string]string{
				"allowed-images/patterns": `["a/*"]`,
				"registries/r":            `{"host":"r","password":"one"}`,
				"registries/open":         `{"host":"open"}`,
				"registry-logins/web/r/x": `{"password":"two","username":"u"}`,
			},
		},
		"registries without their key": {
			map[string]string{"files/registries.json": registries},
			map[string]string{
				"allowed-images/patterns": `["a/*"]`,
				"registries/r":            "damaged",
				"registries/open":         `{"host":"open"}`,
				"registry-logins/web/r/x": "damaged",
			},
		},
		"damaged registries allow no more images": {
			map[string]string{"files/registries.json": "{"},
			map[string]string{"allowed-images/patterns": "damaged"},
		},
		"builds": {
			map[string]string{"files/images/built.json": `{"web@sha256:1":{"by":"Dockerfile"}}`},
			map[string]string{"image-builds/web@sha256:1": `{"by":"Dockerfile"}`},
		},
	} {
		if got, err := afterImport(c.found); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}

func TestDamagedTrustIsNotImported(t *testing.T) {
	for file, found := range map[string]map[string]string{
		"secrets.json": {"files/secrets.json": `{"admin":"marker"}`},
		"ca.key":       {"files/ca.crt": "marker", "files/ca.key": "marker"},
	} {
		_, err := afterImport(found)
		if err == nil || !strings.Contains(err.Error(), file+" is damaged") || strings.Contains(err.Error(), "marker") {
			t.Errorf("%s: got %v", file, err)
		}
	}
}
