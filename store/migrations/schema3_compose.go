package migrations

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
)

// convertCompose converts apps, wherever they're stored, and what Compose projects have left in volumes, projects and tasks.
//
// Services from before 0.2.0 stay plain apps until the next 'compose up', because only their files say how Docker would run them.
func convertCompose(d *Data) {
	endOneShotTasks(d)
	markCopiesOfDirectories(d)
	moved := endMovesToDirectories(d)
	revisions := revisionsFromSources(d)

	// A release compares its copies of an app with the stored one, so all copies have to change in the same way.
	changeApps(d, func(a Object) {
		markMovedMounts(a, moved)
		recordSource(a, revisions[a.Text("name")])
	})
}

// endOneShotTasks frees the names of one-shot services, which 0.1.0 ran as tasks that were kept for ten years. They are apps now, and
// find their volumes by those names. A task that hasn't ended can finish, and is deleted soon after that.
func endOneShotTasks(d *Data) {
	for name, task := range d.Each("tasks") {
		spec := task.Object("spec")
		if spec.Text("set") == "" || task.Text("ttl") != "87600h0m0s" || task.Text("as") != "" {
			continue
		}

		if task.Text("state") == "COMPLETED" {
			d.Delete("tasks", name)
		} else {
			task["ttl"] = "1s"
		}
	}
}

// changeApps calls change for every app in the store, including those in revisions, releases and forks, and stores the results.
// The workloads of tasks are left out.
func changeApps(d *Data, change func(Object)) {
	for key, row := range d.Rows {
		kind, name, _ := strings.Cut(key, "/")
		if kind == "tasks" || kind == "schedules" || !bytes.Contains(row, []byte(`"cpu_weight"`)) {
			continue
		}

		value := parseValue(row)
		visitApps(value, change)
		if !reflect.DeepEqual(value, parseValue(row)) {
			d.Put(kind, name, value)
		}
	}
}

// visitApps calls visit for the apps in a JSON value. It knows them by two numbers that every release has stored in each app.
func visitApps(value any, visit func(Object)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			visitApps(item, visit)
		}
	case map[string]any:
		if a := Object(value); a.Int("cpu_weight") > 0 && a.Int("revision") > 0 {
			visit(a)
			return
		}
		for _, field := range value {
			visitApps(field, visit)
		}
	}
}

// parseValue is parse for any JSON value.
func parseValue(data []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return nil
	}
	return value
}
