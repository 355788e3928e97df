package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/apply/manifest"
)

// cfDiegoDomain has the apps that were pushed with cf.
const cfDiegoDomain = "cf-apps"

// An lrp is an app that isn't stopped.
type lrp struct {
	cfApp
	diego diegoRecord
	guid  string // the app's unique name; after cf push, the GUIDs of the app and the version
}

func (c *call) lrpsOf(statuses []app.Status) []lrp {
	known := c.recordsByApp()
	var all []lrp
	for _, st := range statuses {
		a := c.withRecord(st, known)
		guid := st.App.Name
		domain := defaultDiegoDomain
		if a.Pushed {
			guid = a.GUID + "-" + c.derive("version", a.GUID)
			domain = cfDiegoDomain
		}

		l := lrp{a, c.diegoOf(a.App, st.App.CreatedAt, domain), guid}
		named := c.r.PathValue("process")
		if !st.App.Stopped && c.matches("domain", l.diego.Domain, "") && (named == "" || named == guid || named == a.App) {
			all = append(all, l)
		}
	}

	return all
}

// wantedLRPs returns the LRPs that the path and the query ask for.
func (c *call) wantedLRPs() ([]lrp, error) {
	statuses, err := c.lattice.Apps(c.r.Context())
	return c.lrpsOf(statuses), err
}

func (c *call) pathLRP() (lrp, error) {
	all, err := c.wantedLRPs()
	if len(all) == 0 {
		if err != nil {
			return lrp{}, err
		}
		return lrp{}, notFound("Desired LRP")
	}
	return all[0], nil
}

// lrpRoutes are the routes of a desired LRP.
type lrpRoutes struct {
	HTTP []lrpHosts `json:"cf-router,omitempty"`
	TCP  []lrpPort  `json:"tcp-router,omitempty"`
}

type lrpHosts struct {
	Hostnames []string `json:"hostnames"`
	Port      int      `json:"port"`
}

type lrpPort struct {
	Group     string `json:"router_group_guid"`
	External  int    `json:"external_port"`
	Container int    `json:"container_port"`
}

// setRoutes replaces the HTTP and TCP routes of a. Routes that stay keep their options, and new ones inherit protections.
func (s *Server) setRoutes(a *app.App, wanted lrpRoutes) {
	before := *a
	a.Routes = nil
	a.PortRoutes = slices.DeleteFunc(slices.Clone(a.PortRoutes), func(p app.PortRoute) bool { return p.Protocol == app.TCP })

	for _, hosts := range wanted.HTTP {
		for _, name := range hosts.Hostnames {
			host, _, _ := strings.Cut(name, "/")
			old, _ := first(before.Routes, "Route", func(r app.Route) bool {
				return strings.EqualFold(s.fullHost(r.Host), s.fullHost(host)) && r.Path == name[len(host):]
			})
			a.Routes = append(a.Routes, app.Route{Host: host, Path: name[len(host):], Port: hosts.Port, Options: old.Options})
		}
	}
	*a = a.InheritProtections(before)

	for _, p := range wanted.TCP {
		route, _ := first(before.PortRoutes, "Route", func(r app.PortRoute) bool { return r.Protocol == app.TCP && r.ExternalPort == p.External })
		route.ExternalPort = p.External
		route.Port = p.Container
		route.AllAddresses = !route.Address.IsValid()
		a.PortRoutes = append(a.PortRoutes, route)
	}
	a.NoRoutes = len(a.Routes) == 0
}

func (s *Server) fullHost(host string) string {
	if strings.Contains(host, ".") {
		return host
	}
	return host + "." + s.cfg.Domain
}

type desiredLRP struct {
	diegoContainer
	GUID         string          `json:"process_guid"`
	Instances    int             `json:"instances"`
	Ports        []int           `json:"ports"`
	Routes       lrpRoutes       `json:"routes"`
	Setup        *diegoAction    `json:"setup"`
	Monitor      *diegoAction    `json:"monitor"`
	StartTimeout int             `json:"start_timeout"` // seconds
	Tag          modificationTag `json:"modification_tag"`
}

// A modificationTag orders the versions of an LRP: within an epoch, the index only grows.
type modificationTag struct {
	Epoch string `json:"epoch"`
	Index uint64 `json:"index"`
}

func (c *call) desiredLRP(l lrp) desiredLRP {
	a, primary := l.status.App, cmp.Or(l.ports()...)
	var routes lrpRoutes
	for _, r := range httpRoutes(a) {
		port := cmp.Or(r.Port, primary)
		if n := len(routes.HTTP); n == 0 || routes.HTTP[n-1].Port != port {
			routes.HTTP = append(routes.HTTP, lrpHosts{Port: port})
		}
		last := &routes.HTTP[len(routes.HTTP)-1]
		last.Hostnames = append(last.Hostnames, c.fullHost(r.Host)+r.Path)
	}

	for _, r := range a.PortRoutes {
		if r.Protocol == app.TCP {
			routes.TCP = append(routes.TCP, lrpPort{routerGroup, r.ExternalPort, cmp.Or(r.Port, primary)})
		}
	}

	return desiredLRP{
		diegoContainer: newDiegoContainer(a, l.diego),
		GUID:           l.guid,
		Instances:      a.Instances,
		Ports:          orEmpty(l.ports()),
		Routes:         routes,
		Monitor:        monitor(a.Check, primary),
		StartTimeout:   int(time.Duration(a.StartTimeout).Seconds()),
		Tag:            modificationTag{l.GUID, a.Revision},
	}
}

// monitor returns a check as an action, or nil for none.
func monitor(check app.Check, primary int) *diegoAction {
	command := []string{"/tmp/healthcheck", "-port", strconv.Itoa(cmp.Or(check.Port, primary))}
	switch {
	case check.Type == app.CheckNone:
		return nil
	case check.Type == app.CheckHTTP:
		command = append(command, "-uri", check.Path)
	case len(check.Exec) > 0:
		command = check.Exec
	case check.Command != "":
		command = launchPlain.command(check.Command)
	}

	return new(runAction(command, nil))
}

// An actualLRP is an instance. Its address is in the private network, where ports are the same outside and inside of the container.
type actualLRP struct {
	Ports          []diegoPort     `json:"ports"`
	Process        string          `json:"process_guid"`
	Instance       string          `json:"instance_guid"`
	Cell           string          `json:"cell_id"`
	Domain         string          `json:"domain"`
	Index          int             `json:"index"`
	Address        string          `json:"address"`
	State          string          `json:"state"`
	Crashes        int             `json:"crash_count"`
	CrashReason    string          `json:"crash_reason,omitempty"`
	PlacementError string          `json:"placement_error,omitempty"`
	Since          int64           `json:"since"` // nanoseconds since 1970
	Evacuating     bool            `json:"evacuating"`
	Tag            modificationTag `json:"modification_tag"`
}

type diegoPort struct {
	Container int `json:"container_port"`
	Host      int `json:"host_port"`
}

// instances returns one for each index.
func (l lrp) instances() []actualLRP {
	var all []actualLRP
	for _, in := range instances(cfApp{status: l.status}) {
		if in.State == "" || in.Since.IsZero() {
			in.State = cmp.Or(in.State, app.Unclaimed)
			in.Since = l.status.App.CreatedAt
		}

		actual := actualLRP{
			Process:  l.guid,
			Instance: in.GUID,
			Cell:     in.Cell,
			Domain:   l.diego.Domain,
			Index:    in.Index,
			Address:  in.IP,
			Ports:    []diegoPort{},
			State:    string(in.State),
			Crashes:  in.Crashes,
			Since:    in.Since.UnixNano(),
			Tag:      modificationTag{in.ID, uint64(in.Crashes)},
		}
		for _, p := range in.Ports {
			actual.Ports = append(actual.Ports, diegoPort{p.Container, p.Container})
		}

		switch in.State {
		case app.Unclaimed:
			actual.PlacementError = in.Reason
		case app.Crashed, app.Completed:
			actual.State = string(app.Crashed)
			actual.CrashReason = in.Reason
		}
		all = append(all, actual)
	}

	return all
}

func (c *call) listDesired() (any, error) {
	lrps, err := c.wantedLRPs()
	all := []desiredLRP{}
	for _, l := range lrps {
		all = append(all, c.desiredLRP(l))
	}
	return all, err
}

func (c *call) showDesired() (any, error) {
	l, err := c.pathLRP()
	if err != nil {
		return nil, err
	}
	return c.desiredLRP(l), nil
}

func (c *call) createDesired() (any, error) {
	var in struct {
		diegoRecord
		Routes lrpRoutes
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	spec, unused, err := manifest.ParseLRP(c.body)
	if err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}

	for _, text := range unused {
		if !strings.HasPrefix(text, "annotation") && !strings.HasPrefix(text, "routes tcp-router") { // they are used here
			c.warn("%s", text)
		}
	}

	c.setRoutes(&spec.App, in.Routes)
	c.release()
	a, err := c.lattice.CreateApp(c.r.Context(), spec.App)
	if err != nil {
		return nil, err
	}

	in.Name = a.Name
	in.Since = a.CreatedAt
	return nil, c.addDiego(in.diegoRecord)
}

func (c *call) changeDesired() (any, error) {
	var in struct {
		Instances  *int
		Routes     *lrpRoutes
		Annotation *string
	}
	var raw struct{ Routes map[string]json.RawMessage }
	l, err := c.pathLRP()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	if err := c.decode(&raw); err != nil {
		return nil, err
	}
	if err := manifest.CheckHTTPRoutes(raw.Routes["cf-router"]); err != nil {
		return nil, err
	}

	a := l.status.App
	set(&a.Instances, in.Instances)
	set(&l.diego.Annotation, in.Annotation)
	if in.Routes != nil {
		c.setRoutes(&a, *in.Routes)
	}
	if err = l.diego.check(); err == nil {
		_, err = c.lattice.UpdateApp(c.r.Context(), a, app.RolloutOptions{}, false)
	}
	if err != nil || in.Annotation == nil {
		return nil, err
	}
	return nil, c.diego.put(a.Name, l.diego)
}

func (c *call) deleteDesired() (any, error) {
	l, err := c.pathLRP()
	if err != nil {
		return nil, err
	}
	if err := c.removeApp(l.cfApp); err != nil {
		return nil, err
	}
	return nil, c.diego.delete(l.App)
}

func (c *call) listActual() (any, error) {
	lrps, err := c.wantedLRPs()
	all := []actualLRP{}
	for _, l := range lrps {
		all = append(all, l.instances()...)
	}
	return all, err
}

func (c *call) pathActual() (lrp, int, error) {
	l, err := c.pathLRP()
	index, syntax := strconv.Atoi(c.r.PathValue("index"))
	if err == nil && (syntax != nil || index < 0 || index >= l.status.App.Instances) {
		err = notFound("Actual LRP")
	}
	return l, index, err
}

func (c *call) showActual() (any, error) {
	l, index, err := c.pathActual()
	if err != nil {
		return nil, err
	}
	return l.instances()[index], nil
}

func (c *call) killActual() (any, error) {
	l, index, err := c.pathActual()
	if err != nil {
		return nil, err
	}
	_, err = c.lattice.Restart(c.r.Context(), l.App, index)
	return nil, err
}

// An lrpEvent is a change of a desired or actual LRP.
type lrpEvent struct {
	name string
	data any // the LRP, by its key
}

// lrpEvents returns how LRPs of a kind, by any key, have changed.
func lrpEvents[T any](kind string, before, after map[string]T) []lrpEvent {
	var all []lrpEvent
	for _, key := range slices.Sorted(maps.Keys(after)) {
		if old, ok := before[key]; !ok {
			all = append(all, lrpEvent{kind + "_created", map[string]T{kind: after[key]}})
		} else if !reflect.DeepEqual(old, after[key]) {
			all = append(all, lrpEvent{kind + "_changed", map[string]T{kind + "_before": old, kind + "_after": after[key]}})
		}
	}

	for _, key := range slices.Sorted(maps.Keys(before)) {
		if _, ok := after[key]; !ok {
			all = append(all, lrpEvent{kind + "_removed", map[string]T{kind: before[key]}})
		}
	}
	return all
}

// streamLRPs sends server-sent events for the changes that follow the header of the answer.
func (c *call) streamLRPs() (any, error) {
	return stream{"text/event-stream; charset=utf-8", func(w io.Writer) error {
		conn := http.NewResponseController(c.w)
		id := 0
		var oldDesired map[string]desiredLRP
		var oldActual map[string]actualLRP

		return c.lattice.WatchApps(c.r.Context(), func(statuses []app.Status) error {
			desired := map[string]desiredLRP{}
			actual := map[string]actualLRP{}
			for _, l := range c.lrpsOf(statuses) {
				desired[l.guid] = c.desiredLRP(l)
				for i, in := range l.instances() {
					actual[l.guid+"/"+strconv.Itoa(i)] = in
				}
			}

			var events []lrpEvent
			if oldDesired != nil {
				events = append(lrpEvents("desired_lrp", oldDesired, desired), lrpEvents("actual_lrp", oldActual, actual)...)
			}
			oldDesired = desired
			oldActual = actual
			_ = conn.SetWriteDeadline(time.Now().Add(bodyTimeout)) // fails only if the client has gone
			defer conn.SetWriteDeadline(time.Time{})

			for _, e := range events {
				data, err := json.Marshal(e.data)
				if err != nil {
					return err
				}
				fmt.Fprintf(w, "id: %d\nevent: %s\ndata: %s\n\n", id, e.name, data) // Flush reports errors
				id++
			}
			return conn.Flush()
		})
	}}, nil
}
