package firewall

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
)

// ufwFiles returns the content of files in ufw's directory, as far as they exist.
func ufwFiles(names ...string) (all string) {
	for _, name := range names {
		text, _ := os.ReadFile("/etc/ufw/" + name)
		all += string(text)
	}
	return all
}

func ufwEnabled() bool { return strings.Contains(ufwFiles("ufw.conf"), "\nENABLED=yes") }

// ufwSaved returns the rules that ufw has saved, in its own format.
func ufwSaved() string { return ufwFiles("user.rules", "user6.rules") }

// ufwHasRules reports whether ufw has saved rules of the installation.
func ufwHasRules(name string) bool {
	return strings.Contains(ufwSaved(), hex.EncodeToString([]byte(ownPrefix+name)))
}

// ufwRules returns exceptions as "ufw show added" lists them.
func ufwRules(all []exception) (rules []string) {
	for _, e := range all {
		r := "allow"
		if e.exclude {
			r = "deny"
		}
		if e.hook == forward {
			r = "route " + r
		}
		if e.in != "" {
			r += " in on " + e.in
		}
		if e.out != "" {
			r += " out on " + e.out
		}
		if !e.from.IsValid() {
			rules = append(rules, r)
		}

		for _, l := range portLists(e.ports, ":") {
			rules = append(rules, fmt.Sprintf("%s from %v to any port %s proto %s", r, e.from, l.ports, l.protocol))
		}
	}

	return rules
}

// ufwChanges returns the arguments for the calls of ufw after which the installation has the wanted rules and no
// others. added is the output of "ufw show added". A rule that the user has as well stays theirs.
func ufwChanges(added, name string, wanted []string) (calls []string) {
	var stale []string
	for line := range strings.Lines(added) {
		r, comment, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "ufw "), " comment ")
		if i := slices.Index(wanted, r); i >= 0 {
			wanted = slices.Delete(slices.Clone(wanted), i, i+1)
		} else if comment == "'"+ownPrefix+name+"'" {
			stale = append(stale, strings.Replace("delete "+r, "delete route", "route delete", 1))
		}
	}

	for _, r := range wanted {
		calls = append(calls, strings.Replace(r, "route deny", "route prepend deny", 1)+" comment "+ownPrefix+name)
	}
	return append(calls, stale...)
}

// setUFW gives ufw these exceptions. ufw saves the rules, which therefore survive reloads.
func (h *host) setUFW(ctx context.Context, all []exception) error {
	wanted := ufwRules(all)
	if h.ufwDone == fmt.Sprint(wanted, ufwSaved()) { // ufw takes a quarter of a second to start
		return nil
	}

	added, err := command(ctx, "", "ufw", "show", "added")
	if err != nil {
		return err
	}

	for _, call := range ufwChanges(added, h.name, wanted) {
		if _, err := command(ctx, "", "ufw", strings.Fields(call)...); err != nil {
			return err
		}
		h.log.Info("changed a firewall", "addr", "ufw", "reason", call)
	}

	h.ufwDone = fmt.Sprint(wanted, ufwSaved())
	return nil
}

// ufwOpen returns the commands with which a user opens ports.
func ufwOpen(ports []Port) (commands []string) {
	for _, l := range portLists(ports, ":") {
		commands = append(commands, "ufw allow "+l.ports+"/"+l.protocol)
	}
	return commands
}
