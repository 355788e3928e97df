package migrations

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"lattice/internal/keyfile"
)

// instanceRecords has each record as it was found, and as it's left. An empty result means that the file stays as it is.
var instanceRecords = map[string]struct{ found, want string }{
	"running": {found: `{"guid": "g", "crashes": 0}`},
	"damaged": {found: `{"ended": {`},
	"idle":    {found: `{"idle": true, "run": {"ended_at": "2001-01-01T00:00:01Z"}}`},
	"ended-app": {
		`{"guid": "g", "revision": 9007199254740993, "ended": {"reason": "exited with code 0", "cause": "completed"}}`,
		`{"cause":"completed","guid":"g","idle":true,"over":true,"reason":"exited with code 0","revision":9007199254740993}`,
	},
	"ended-task": {
		`{"reason": "failed", "run": {"ended_at": "2001-01-01T00:00:01Z"}}`,
		`{"idle":true,"over":false,"reason":"failed","run":{"ended_at":"2001-01-01T00:00:01Z"}}`,
	},
}

// afterFormat2 writes a file in a cell's directory, converts the directory twice, and returns the file's content.
func afterFormat2(t *testing.T, dir, name, content string) string {
	t.Helper()
	writeDataFile(t, filepath.Join(dir, name), content)
	for range 2 {
		if err := cellToFormat2(dir); err != nil {
			t.Fatal(err)
		}
	}

	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestEndedInstancesBecomeIdle(t *testing.T) {
	for id, c := range instanceRecords {
		got := afterFormat2(t, t.TempDir(), "instances/"+id+".json", c.found)
		if want := cmp.Or(c.want, c.found); got != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
}

func TestEncryptedRecordsOfInstancesStayEncrypted(t *testing.T) {
	dir := t.TempDir()
	key, err := keyfile.Open(filepath.Join(dir, "secrets.key"))
	if err != nil {
		t.Fatal(err)
	}

	for id, c := range instanceRecords {
		file := fmt.Sprintf(`{"encrypted": %q}`, base64.StdEncoding.EncodeToString(key.Encrypt([]byte(c.found), id)))
		if got := afterFormat2(t, t.TempDir(), "instances/"+id+".json", file); got != file {
			t.Errorf("%s: without the key, got %s", id, got)
		}

		got := parse([]byte(afterFormat2(t, dir, "instances/"+id+".json", file)))
		encrypted, _ := base64.StdEncoding.DecodeString(got.Text("encrypted"))
		plain, err := key.Decrypt(encrypted, id)
		if want := cmp.Or(c.want, c.found); err != nil || string(plain) != want || len(got) != 1 {
			t.Errorf("%s: got %v with %s (%v), want %s", id, got, plain, err, want)
		}
	}
}

func TestCachedTCPRoutesBecomePortRoutes(t *testing.T) {
	const (
		found = `{"apps": [{"name": "web"}, {"tcp_routes": [{"external": 5432}], "port_routes": [{"external": 53, "protocol": "udp"}]}]}`
		want  = `{"apps":[{"name":"web"},{"port_routes":[{"external":5432},{"external":53,"protocol":"udp"}]}]}`
	)
	if got := afterFormat2(t, t.TempDir(), "router/table.json", found); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
