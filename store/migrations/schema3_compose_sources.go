package migrations

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
)

// undeclaredFields are the fields of an app that aren't in the record of its source: its identity, its status, and what the brain
// looks up.
var undeclaredFields = strings.Fields(`name set applied_from data_peers origin declared
	digest image_volumes image_platforms image_check secret_versions
	revision stopped held rollout created_at service_template orders following unproven takeover_snapshot restore_point restored_by
	delayed_start files_change host_label project_hosts router_ports chosen_ports address`)

// revisionsFromSources returns the versions of each app that can't have settings made by hand, oldest first: the first revision,
// and those of commits.
func revisionsFromSources(d *Data) map[string][]Object {
	byApp := map[string][]Object{}
	for _, r := range d.Each("revisions") {
		if r.Text("cause") == "create" || (r.Text("cause") == "update" && r.Text("commit") != "") {
			a := r.Object("app")
			byApp[a.Text("name")] = append(byApp[a.Text("name")], a)
		}
	}
	return byApp
}

// recordSource gives an app from a file the record of what that file said, which releases before 0.3.0 didn't keep. The next deploy
// removes what is in the record and no longer in the file, and keeps the rest. fromSources is from revisionsFromSources.
func recordSource(a Object, fromSources []Object) {
	record := a.Object("declared")
	isGuessed := record.Bool("estimated")
	if record == nil && isDescribedByFile(a) {
		record = guessRecord(a)
		isGuessed = true
	}

	if isGuessed {
		var known Object
		for _, revision := range fromSources {
			if revision.Int("revision") <= a.Int("revision") {
				known = revision
			}
		}
		leaveOutAdditions(record, known)
		a["declared"] = record
	}

	delete(record, "estimated")
	delete(record, "sleep_in_file")
	delete(record.Object("follow"), "in_file")
	delete(a, "sleep_in_file")
	delete(a.Object("follow"), "in_file")
}

func isDescribedByFile(a Object) bool {
	hasFile := a.Text("set") != "" || a.Text("applied_from") != "" || a.Bool("compose")
	hasSettingFromFile := a.Bool("sleep_in_file") || a.Object("follow").Bool("in_file")
	return (hasFile || hasSettingFromFile) && !a.Object("origin").Bool("one_off")
}

// guessRecord returns the settings of an app that count as its file's. A deploy used to replace nearly all settings, so that is all
// but routes, passwords and those that it kept.
func guessRecord(a Object) Object {
	record := maps.Clone(a)
	drop := func(fields ...string) {
		for _, field := range fields {
			delete(record, field)
		}
	}

	drop(undeclaredFields...)
	drop("routes", "clients", "access", "follow")
	if !a.Bool("sleep_in_file") {
		drop("sleep_after", "sleep_mode", "sleep_paths")
	}
	if access := fieldsOf(a.Object("access"), "hsts", "redirect_https"); len(access) > 0 {
		record["access"] = access
	}
	if follow := a.Object("follow"); follow.Bool("in_file") {
		record["follow"] = fieldsOf(follow, "tags", "window", "interval", "notify")
	}
	if !a.Bool("compose") {
		return record
	}

	drop("services")
	if len(a.Objects("routes")) > 0 && len(a.Objects("tcp_routes")) == 0 {
		record["no_routes"] = true
	}
	if routes := impliedRoutes(a); len(routes) > 0 {
		record["routes"] = routes
	}
	return record
}

// leaveOutAdditions removes the variables and the memory limit from a record that were added since the revision known, which may be
// nil. They may have been set by hand. Other settings could give access that the file has just taken away, so they remain the file's.
func leaveOutAdditions(record, known Object) {
	record["memory_mb"] = known.Int("memory_mb")
	record["env"] = fieldsOf(record.Object("env"), slices.Collect(maps.Keys(known.Object("env")))...)
}

// impliedRoutes returns the default routes that a Compose service has for the ports that its file publishes at loopback only.
func impliedRoutes(a Object) (routes []any) {
	onlyLoopback := []any{"127.0.0.0/8", "::1"}
	label := cmp.Or(a.Text("host_label"), strings.ReplaceAll(a.Text("name"), ".", "-"))
	for _, r := range a.Objects("routes") {
		// A long default host ends with a digest in place of the rest of the label.
		host := r.Text("host")
		isDefault := r.Text("path") == "" && !strings.Contains(host, ".") && strings.HasPrefix(host, label[:min(len(label), 50)])
		if isDefault && reflect.DeepEqual(r.Object("options")["allow"], onlyLoopback) && isPublishedAtLoopback(a, r.Int("port")) {
			implied := fieldsOf(r, "host", "port")
			implied["options"] = Object{"allow": onlyLoopback}
			routes = append(routes, implied)
		}
	}
	return routes
}

// isPublishedAtLoopback reports whether a TCP port of an app is published, and only at loopback addresses. 0 is the primary port.
func isPublishedAtLoopback(a Object, port int64) (isPublished bool) {
	var primary int64
	if ports, _ := a["ports"].([]any); len(ports) > 0 {
		primary = Object{"port": ports[0]}.Int("port")
	}

	for _, r := range a.Objects("tcp_routes") {
		if r.Text("protocol") != "" || cmp.Or(r.Int("port"), primary) != cmp.Or(port, primary) {
			continue
		}
		if address, _ := netip.ParseAddr(r.Text("address")); !address.IsLoopback() {
			return false
		}
		isPublished = true
	}
	return isPublished
}

// fieldsOf returns a new object with the named fields of o, leaving out any that are missing.
func fieldsOf(o Object, fields ...string) Object {
	chosen := Object{}
	for _, field := range fields {
		if value, ok := o[field]; ok {
			chosen[field] = value
		}
	}
	return chosen
}
