package migrations

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
)

// cellToFormat2 converts what versions up to 0.2.0 have left in a cell's directory. A file that is damaged stays as it is, for its
// reader to report.
func cellToFormat2(dir string) error {
	records, err := os.ReadDir(filepath.Join(dir, "instances"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	key, _ := keyfile.Read(filepath.Join(dir, "secrets.key")) // without it, the cell can't read encrypted records either
	for _, file := range records {
		id, isRecord := strings.CutSuffix(file.Name(), ".json")
		if !isRecord {
			continue
		}

		convert := func(record Object) bool { return convertInstanceFile(record, id, key) }
		if err := convertFile(filepath.Join(dir, "instances", file.Name()), convert); err != nil {
			return err
		}
	}
	return convertFile(filepath.Join(dir, "router", "table.json"), convertCachedRoutes)
}

// convertFile replaces a file with a JSON object if convert reports a change. So a file in today's shape needs no room on the disk.
func convertFile(path string, convert func(Object) (hasChanged bool)) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	if content := parse(data); convert(content) {
		return atomicfile.WriteJSON(path, content)
	}
	return nil
}

// convertInstanceFile converts the record of an instance. One with secrets is there twice: redacted, and whole but encrypted.
func convertInstanceFile(file Object, id string, key *keyfile.Key) (hasChanged bool) {
	if file.Text("encrypted") == "" {
		return convertEndedInstance(file)
	}

	encrypted, err := base64.StdEncoding.DecodeString(file.Text("encrypted"))
	if err != nil || key == nil {
		return false
	}
	plain, _ := key.Decrypt(encrypted, id) // nothing is converted after a failure
	whole := parse(plain)
	if !convertEndedInstance(whole) {
		return false
	}

	plain, _ = json.Marshal(whole) // it has come from JSON
	file["encrypted"] = key.Encrypt(plain, id)
	convertEndedInstance(file)
	return true
}

// convertEndedInstance marks an instance that must not start again as idle. An app's instance had its last status instead, and a task
// only the time of its end.
func convertEndedInstance(record Object) (hasChanged bool) {
	status := record.Object("ended")
	isEndedTask := record.Object("run").Text("ended_at") != "" && !record.Bool("idle")
	if status == nil && !isEndedTask {
		return false
	}

	if status != nil {
		record["reason"] = status.Text("reason")
		record["cause"] = status.Text("cause")
	}
	delete(record, "ended")
	record["idle"] = true
	record["over"] = record.Text("guid") != ""
	return true
}

// convertCachedRoutes moves plain TCP routes to the other routes of ports, so that a router has them before it reaches a brain.
func convertCachedRoutes(table Object) (hasChanged bool) {
	for _, app := range table.Objects("apps") {
		if tcp := app.Objects("tcp_routes"); len(tcp) > 0 {
			app["port_routes"] = append(tcp, app.Objects("port_routes")...)
			delete(app, "tcp_routes")
			hasChanged = true
		}
	}
	return hasChanged
}
