package await

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestPortSearch(t *testing.T) {
	web := PortSearch{IsWeb: true}
	for name, c := range map[string]struct {
		search    PortSearch
		listeners string
		closedFor time.Duration
		want      portFinding
	}{
		"the expected port":        {web, "0.0.0.0:8080 0.0.0.0:9090", 0, portFinding{isSettled: true}},
		"another port, briefly":    {web, "0.0.0.0:9090", time.Second, portFinding{}},
		"another port":             {web, "0.0.0.0:3000", otherPortAfter, portFinding{port: 3000}},
		"its Dockerfile's port":    {PortSearch{Exposed: []int{3000}}, "0.0.0.0:2000 0.0.0.0:3000", 0, portFinding{port: 3000}},
		"not yet its exposed port": {PortSearch{Exposed: []int{8080}}, "0.0.0.0:9090", time.Hour, portFinding{}},
		"only for localhost":       {PortSearch{}, "127.0.0.1:8080", time.Hour, portFinding{}},
		"a silent web process":     {web, "", time.Hour, portFinding{}},
		"silent, but exposed":      {PortSearch{Exposed: []int{3000}}, "", time.Hour, portFinding{}},
		"a slow start":             {PortSearch{}, "", otherPortAfter, portFinding{}},
		"a worker":                 {PortSearch{}, "", app.ListenTimeout, portFinding{isWorker: true}},
	} {
		in := app.Instance{State: app.Running, Ports: []app.PortMapping{{Container: 8080}}}
		for address := range strings.FieldsSeq(c.listeners) {
			in.Listeners = append(in.Listeners, app.Listener{Address: netip.MustParseAddrPort(address)})
		}
		in.ClosedPorts = app.FindClosedPorts([]int{8080}, in.Listeners)

		if got := c.search.judge(in, c.closedFor); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
