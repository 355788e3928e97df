package migrations

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
)

// kindFiles has the brain's files, by their paths, from ReadBrainFiles until importBrainFiles.
const kindFiles = "files"

// brainFiles are the files in a brain's directory that belong to a store of schema 1.
var brainFiles = []string{
	"secrets.json", "users.json", "ca.key", "apps-ca.key", "ssh_host_key", "ssh_keys",
	"registries.json", "registries.key", "images/built.json",
}

// certificates are read with brainFiles, but stay, because clients use them.
var certificates = []string{"ca.crt", "apps-ca.crt"}

// damagedRow stands for an entry that can't be read. The row's owner then tells the user what to set again.
var damagedRow = []byte("damaged")

// BrainFiles returns the paths of the files in a brain's directory that have yet to be moved into its store, relative to dir.
func BrainFiles(dir string) (found []string) {
	for _, name := range brainFiles {
		if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			found = append(found, name)
		}
	}
	return found
}

// ReadBrainFiles returns the BrainFiles as rows for Run.
func ReadBrainFiles(dir string) (map[string][]byte, error) {
	rows := map[string][]byte{}
	found := BrainFiles(dir)
	if len(found) == 0 {
		return rows, nil
	}

	for _, name := range append(found, certificates...) {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		rows[kindFiles+"/"+name] = content
	}
	return rows, nil
}

// RemoveBrainFiles deletes the BrainFiles, once the store has their content.
func RemoveBrainFiles(dir string) error {
	for _, name := range BrainFiles(dir) {
		path := filepath.Join(dir, name)
		if err := os.Remove(path); err != nil {
			return err
		}
		if err := atomicfile.SyncDir(filepath.Dir(path)); err != nil {
			return err
		}
	}
	return nil
}

// importBrainFiles replaces the rows of kindFiles by the rows that they describe. Rows that the store already has stay as they are.
func importBrainFiles(d *Data) error {
	files := map[string][]byte{}
	for _, name := range d.Names(kindFiles) {
		files[name] = d.Rows[kindFiles+"/"+name]
		d.Delete(kindFiles, name)
	}

	imported := &Data{Rows: map[string][]byte{}}
	err := errors.Join(importCA(imported, files, "ca"), importCA(imported, files, "apps-ca"), importSecrets(imported, files["secrets.json"]))
	if err != nil {
		return err
	}

	importUsers(imported, files["users.json"])
	importSSHKeys(imported, files["ssh_host_key"], files["ssh_keys"])
	importRegistries(imported, files["registries.json"], files["registries.key"])
	importBuilds(imported, files["images/built.json"])

	for key, value := range imported.Rows {
		if _, isThere := d.Rows[key]; !isThere {
			d.Rows[key] = value
		}
	}
	return nil
}

// errDamagedFile is for a file without which the release that wrote it doesn't start either. It never quotes the file.
func errDamagedFile(name string) error {
	return fmt.Errorf("the brain's file %s is damaged: restore a backup with `lattice brain restore --force FILE`", name)
}

// importCA imports a CA. A key without a certificate is from an interrupted first start, or from a CA that was given up.
func importCA(to *Data, files map[string][]byte, name string) error {
	certificate, key := files[name+".crt"], files[name+".key"]
	if certificate == nil || key == nil {
		return nil
	}
	if _, err := tls.X509KeyPair(certificate, key); err != nil {
		return errDamagedFile(name + ".crt or " + name + ".key")
	}

	to.Put("trust", name, Object{"certificate": string(certificate), "key": string(key)})
	return nil
}

func importSecrets(to *Data, content []byte) error {
	if content == nil {
		return nil
	}

	file := parse(content)
	gossip := file.Object("gossip")
	if gossip["keys"] == nil && file.Text("gossip_key") != "" {
		gossip = Object{"revision": 1, "keys": []string{file.Text("gossip_key")}}
	}
	if file.Text("admin") == "" || gossip["keys"] == nil {
		return errDamagedFile("secrets.json")
	}

	to.Put("trust", "admin", file.Text("admin"))
	to.Put("trust", "gossip", gossip)
	for cell, enrollment := range file.Object("cells") {
		to.Put("cells", cell, enrollment)
	}
	for _, token := range file.Objects("tokens") {
		if id := token.Text("id"); id != "" {
			to.Put("join-tokens", id, token)
		}
	}
	return nil
}

func importUsers(to *Data, content []byte) {
	var entries []json.RawMessage
	if content != nil && json.Unmarshal(content, &entries) != nil {
		to.Rows["users/users.json"] = damagedRow
	}

	for i, entry := range entries {
		if name := parse(entry).Text("name"); name != "" {
			to.Rows["users/"+name] = entry
		} else {
			to.Rows[fmt.Sprintf("users/users.json-%d", i+1)] = damagedRow
		}
	}
}

// importSSHKeys imports the host key, and the users' keys, whose lines are TYPE KEY NAME USER TIME.
func importSSHKeys(to *Data, hostKey, userKeys []byte) {
	if hostKey != nil {
		to.Rows["ssh-host/key"] = hostKey
	}

	for i, line := range strings.Split(string(userKeys), "\n") {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || strings.HasPrefix(fields[0], "#"):
		case len(fields) == 5:
			to.Put("ssh-keys", fields[3]+"/"+fields[2], strings.Join(fields, " "))
		default:
			to.Rows[fmt.Sprintf("ssh-keys/unknown/line-%d", i+1)] = damagedRow
		}
	}
}

// importRegistries imports the settings for other registries, whose passwords have a key of their own.
func importRegistries(to *Data, content, bareKey []byte) {
	if content == nil {
		return
	}

	file := parse(content)
	if file == nil {
		// It may have limited the images that can run. With a damaged row, new images are refused until somebody sets the list again.
		to.Rows["allowed-images/patterns"] = damagedRow
		return
	}
	if patterns := file["allowed"]; patterns != nil {
		to.Put("allowed-images", "patterns", patterns)
	}

	key, _ := keyfile.New(bareKey) // without it, only the entries with a password are damaged
	for field, kind := range map[string]string{"registries": "registries", "logins": "registry-logins"} {
		for name, value := range file.Object(field) {
			if entry := asObject(value); entry != nil && unsealPassword(entry, name, key) {
				to.Put(kind, name, entry)
			} else {
				to.Rows[kind+"/"+name] = damagedRow
			}
		}
	}
}

// unsealPassword replaces the encrypted password of an entry, if it has one, and reports whether that was possible. key may be nil.
func unsealPassword(entry Object, name string, key *keyfile.Key) bool {
	sealed := entry.Bytes("sealed")
	delete(entry, "sealed")
	if len(sealed) == 0 {
		return true
	}
	if key == nil {
		return false
	}

	password, err := key.Decrypt(sealed, name)
	entry["password"] = string(password)
	return err == nil
}

// importBuilds imports how images were built. If the file is damaged, the images only lack that description.
func importBuilds(to *Data, content []byte) {
	for image, build := range parse(content) {
		to.Put("image-builds", image, build)
	}
}
