package firewall

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"
)

const (
	firewalldName = "org.fedoraproject.FirewallD1"
	firewalldPath = "/org/fedoraproject/FirewallD1"
	trustedZone   = "trusted" // comes with firewalld, and accepts everything
)

// zones are the zones of firewalld that are in use.
type zones struct {
	bound    map[string]map[string][]string // by name: its "interfaces" and "sources"
	fallback string                         // the default zone
}

// of returns the zone of packets from an address, which may be zero, through an interface.
func (z zones) of(from netip.Addr, link string) string {
	names := slices.Sorted(maps.Keys(z.bound))
	for _, name := range names {
		for _, source := range z.bound[name]["sources"] {
			if p, err := netip.ParsePrefix(source); source == from.String() || (err == nil && p.Contains(from)) {
				return name
			}
		}
	}

	for _, name := range names {
		if links := z.bound[name]["interfaces"]; len(links) > 0 && (interfaces{names: links}).match(link) {
			return name
		}
	}
	return z.fallback
}

// richRulePrefix begins the rich rules of an installation. Rich rules can't have a comment, so the priority identifies
// ours. The priority is positive, which puts our rules after the user's ordinary rules.
func richRulePrefix(name string) string {
	return fmt.Sprintf(`rule priority="%d" `, 20000+crc32.ChecksumIEEE([]byte(name))%10000)
}

// firewalldSettings returns the interfaces for the trusted zone, and the rich rules by zone.
func (h *host) firewalldSettings(z zones, all []exception) (links []string, rules map[string][]string) {
	rules = map[string][]string{}
	for _, e := range all {
		if e.hook == input && e.in != "" {
			links = append(links, e.in)
		}
		family := "ipv4"
		if e.from.Is6() {
			family = "ipv6"
		}

		zone := z.of(e.from, h.links[e.from])
		for _, p := range e.ports {
			rules[zone] = append(rules[zone], fmt.Sprintf(`%sfamily="%s" source address="%v" port port="%s" protocol="%s" accept`,
				richRulePrefix(h.name), family, e.from, p.numbers("-"), p.Protocol))
		}
	}

	return links, rules
}

// setFirewalld gives firewalld these exceptions, and returns the zone of the uplink. It only changes the runtime
// configuration: a zone of our own would need a reload, which discards the user's runtime rules.
func (h *host) setFirewalld(ctx context.Context, all []exception) (zone string, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()

	bus, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return "", fmt.Errorf("connect to firewalld: %w", err)
	}
	defer bus.Close()

	call := func(result any, method string, args ...any) { // does nothing after an error
		if err != nil {
			return
		}
		reply := bus.Object(firewalldName, firewalldPath).CallWithContext(ctx, firewalldName+"."+method, dbus.FlagNoAutoStart, args...)
		if err = reply.Store(result); err != nil {
			err = fmt.Errorf("firewalld: %s %v: %w", method, args, err)
		}
	}

	set := func(kind, zone string, have, wanted []string, more ...any) {
		for _, item := range wanted {
			if !slices.Contains(have, item) {
				call(new(string), "zone.add"+kind, append([]any{zone, item}, more...)...)
			}
		}

		for _, item := range have {
			isOurs := strings.HasPrefix(item, richRulePrefix(h.name)) || strings.Contains(item, "-"+h.name)
			if isOurs && !slices.Contains(wanted, item) {
				call(new(string), "zone.remove"+kind, zone, item)
			}
		}
	}

	var z zones
	var names []string
	call(&z.bound, "zone.getActiveZones")
	call(&z.fallback, "getDefaultZone")
	call(&names, "zone.getZones")
	links, rules := h.firewalldSettings(z, all)
	set("Interface", trustedZone, z.bound[trustedZone]["interfaces"], links)

	for _, name := range names {
		var have []string
		call(&have, "zone.getRichRules", name)
		set("RichRule", name, have, rules[name], int32(0)) // no timeout
	}
	return z.of(netip.Addr{}, h.uplink), err
}

// firewalldOpen returns the commands with which a user opens ports, now and after a reload.
func firewalldOpen(zone string, ports []Port) []string {
	args := "--zone=" + zone
	for _, p := range ports {
		args += " --add-port=" + p.String()
	}
	return []string{"firewall-cmd " + args, "firewall-cmd --permanent " + args}
}
