package compose

import (
	"errors"
	"maps"

	"lattice/app"
)

// preSnapshot returns the pre_snapshot hooks in the service's x-lattice.
func (c converter) preSnapshot() (hooks []app.Hook) {
	all, _ := c.project.Extensions[extension].(map[string]any) // extensionField reports anything else
	own, _ := c.service.Extensions[extension].(map[string]any)
	if all["pre_snapshot"] != nil {
		c.addUnsupported("%s: pre_snapshot can't be at the top of the file: move it into a service", extension)
	}

	list, isList := own["pre_snapshot"].([]any)
	if !isList && own["pre_snapshot"] != nil {
		c.addUnsupported("%s: %v", extension, errNoHookList)
	}

	for _, item := range list {
		hook, err := parseSnapshotHook(item)
		if err != nil {
			c.addUnsupported("%s: %v", extension, err)
			return nil
		}
		hooks = append(hooks, hook)
	}
	return hooks
}

var errNoHookList = errors.New("pre_snapshot must be a list of hooks, such as [{command: [redis-cli, save]}]")

// parseSnapshotHook reads a hook with the keys of Compose's own hooks. A command that is a string runs in a shell.
func parseSnapshotHook(item any) (app.Hook, error) {
	fields, isMap := item.(map[string]any)
	if !isMap {
		return app.Hook{}, errNoHookList
	}
	if script, isText := fields["command"].(string); isText {
		fields = maps.Clone(fields)
		fields["command"] = app.ShellHook(script).Command
	}

	var h struct {
		Command     []string          `json:"command"`
		User        string            `json:"user"`
		WorkingDir  string            `json:"working_dir"`
		Environment map[string]string `json:"environment"`
	}
	err := decodeExtension("pre_snapshot", "a hook has command, user, working_dir and environment", fields, &h)
	return app.Hook{Command: h.Command, User: h.User, Dir: h.WorkingDir, Env: h.Environment}, err
}
