package merge

import (
	"fmt"
	"reflect"
	"strings"

	"lattice/app"
)

// A rule says into which parts a list or a struct is split. Each part is merged by itself. The zero rule doesn't split.
type rule struct {
	byField bool
	key     func(element reflect.Value) string // identifies an element of a list
}

var (
	whole   = rule{}
	byField = rule{byField: true}
	byValue = byKey(func(element any) string { return fmt.Sprint(element) })
)

func byKey[T any](key func(T) string) rule {
	return rule{key: func(element reflect.Value) string { return key(element.Interface().(T)) }}
}

// rules has a rule for each field that is a list or a struct, by name; a test checks that. Maps are always merged by key.
var rules = map[string]rule{
	"Spec":             byField,
	"Scale":            byField,
	"Routing":          byField,
	"ContainerOptions": byField,
	"PlacementRules":   byField,
	"Access":           byField,
	"Declared":         byField,
	"Options":          byField,
	"RequestHeaders":   byField,
	"ResponseHeaders":  byField,
	"VolumeSettings":   byField,

	"Routes":      {byField: true, key: byKey(routeKey).key},
	"PortRoutes":  byKey(portRouteKey),
	"Volumes":     byKey(func(v app.Volume) string { return v.Path }),
	"ConfigFiles": byKey(func(f app.ConfigFile) string { return f.Path }),
	"Secrets":     byKey(func(f app.SecretFile) string { return f.Path }),
	"Services":    byKey(func(b app.ServiceBinding) string { return b.Service }),
	"Tmpfs":       byKey(beforeColon),
	"DNSOptions":  byKey(beforeColon),

	"Addresses":  byValue,
	"Aliases":    byValue,
	"Avoid":      byValue,
	"CapAdd":     byValue,
	"CapDrop":    byValue,
	"Clients":    byValue,
	"Devices":    byValue,
	"DNS":        byValue,
	"DNSSearch":  byValue,
	"GroupAdd":   byValue,
	"Networks":   byValue,
	"Ports":      byValue,
	"Remove":     byValue,
	"RemoveEnv":  byValue,
	"SleepPaths": byValue,
	"StopBefore": byValue,
	"Variables":  byValue,

	// An empty list allows everything, so two removals must not add up to one.
	"AllowedIPs": whole,
	"BasicAuth":  whole,
	"Zones":      whole,

	"AliasNetworks":  whole,
	"AppStatus":      whole,
	"Args":           whole,
	"Check":          whole,
	"Command":        whole,
	"DataPeers":      whole,
	"Follow":         whole,
	"ImageCheck":     whole,
	"ImagePlatforms": whole,
	"ImageVolumes":   whole,
	"Origin":         whole,
	"PostStart":      whole,
	"PreSnapshot":    whole,
	"PreStart":       whole,
	"PreStop":        whole,
	"Readiness":      whole,
	"Startup":        whole,
	"Ulimits":        whole,
}

// groups lists the fields of a struct that only make sense together, and so always come from the same side.
var groups = map[reflect.Type][][]string{
	reflect.TypeFor[app.Spec]():         {{"Command", "Args"}, {"Image", "Digest", "ImageVolumes", "ImagePlatforms", "ImageCheck"}},
	reflect.TypeFor[app.RouteOptions](): {{"LoadBalancing", "HashOn"}},
}

func routeKey(r app.Route) string { return r.Host + strings.TrimRight(r.Path, "/") }

func portRouteKey(r app.PortRoute) string {
	if r.ExternalPort == 0 || r.PerInstance {
		return fmt.Sprintf("%s to %d", r.Endpoint(), r.Port)
	}
	return r.Endpoint() + " " + r.SNI
}

func beforeColon(text string) string {
	name, _, _ := strings.Cut(text, ":")
	return name
}
