package compose_test

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"
)

func TestPreSnapshot(t *testing.T) {
	for hooks, want := range map[string]string{
		"[{command: [sleep, 1], user: 999}, {command: [sync]}]":     `[{"command":["sleep","1"],"user":"999"},{"command":["sync"]}]`,
		"[{command: [sync], working_dir: /d, environment: {A: 1}}]": `[{"command":["sync"],"dir":"/d","env":{"A":"1"}}]`,

		"[{command: save $$DIR}]": `[{"command":["/bin/sh","-c","save $DIR"]}]`,
		"[{cmd: [sync]}]":         `unknown key "cmd": a hook has command`,
		"[sync]":                  "must be a list of hooks",
		"sync":                    "must be a list of hooks",

		"[]\nx-lattice: {pre_snapshot: []}": "move it into a service",
	} {
		p, err := load(t, "services:\n  db:\n    image: db\n    x-lattice:\n      pre_snapshot: "+hooks, nil)
		if err != nil {
			t.Fatal(err)
		}

		encoded, _ := json.Marshal(p.Specs[0].App.PreSnapshot)
		if got := cmp.Or(strings.Join(p.Unsupported, "\n"), string(encoded)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", hooks, got, want)
		}
	}
}
