package app

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestPortRanges(t *testing.T) {
	for text, problem := range map[string]string{
		"7000-7010:8000-8010": "", "7000-7010:80,per-instance": "", "auto:80-90,per-instance": "", "80:80,passthrough": "",
		"7000-7010:80": "different sizes", "7000:80-90": "different sizes", "auto:80-90": "different sizes",
		"7010-7000:90-80": "invalid range", "65530-65540:80-90": "invalid range", "80-90:80-90,sni=a.lab": "a single port",
		"auto:80,passthrough": "has passthrough",
	} {
		r, err := ParsePortRoute(TCP, text)
		if err != nil || r.String() != text {
			t.Errorf("%s: got %v, %v", text, r, err)
		}
		err = App{Name: "web", Spec: Spec{Image: "x"}, Routing: Routing{PortRoutes: []PortRoute{r}}}.WithDefaults().Validate()
		if (err == nil) != (problem == "") || (err != nil && !strings.Contains(err.Error(), problem)) {
			t.Errorf("%s: got %v, want %q", text, err, problem)
		}
	}
}

func TestPublishedPorts(t *testing.T) {
	var a App
	a.PortRoutes = []PortRoute{{ExternalPort: 7000, LastExternalPort: 7001, Port: 90, LastPort: 91}, {Port: 80, PerInstance: true}}
	a.ChosenPorts = []PortRoute{
		{ExternalPort: 20000, Port: 80, PerInstance: true}, {ExternalPort: 20001, Port: 80, PerInstance: true, Index: 1},
	}

	got := ""
	for _, p := range a.PublishedPorts(1) {
		got += fmt.Sprintf("%d:%d ", p.External, p.Port)
	}

	if want := "20001:80 7000:90 7001:91 "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPassthroughNeedsItsOwnPermission(t *testing.T) {
	shared := App{Routing: Routing{PortRoutes: []PortRoute{{ExternalPort: 80}}}}
	whole := App{}
	whole.PortRoutes = []PortRoute{{ExternalPort: 80, Passthrough: true}}

	p := Project{Name: "shop", Allowed: []Permission{PermissionPorts}}
	if err := p.CheckPermissions(shared, whole); !errors.Is(err, ErrForbidden) {
		t.Errorf("got %v, want it forbidden", err)
	}
	if err := p.WithPermissions([]Permission{PermissionPassthrough}, nil).CheckPermissions(shared, whole); err != nil {
		t.Error(err)
	}
}

func TestClientAddressWarning(t *testing.T) {
	s := Status{Instances: []Instance{{Cell: "a"}}}
	s.App.RouterPorts = map[int]time.Time{80: {}}
	for _, c := range []struct {
		route   PortRoute
		routers []string
		ipv6    bool
		want    string
	}{
		{PortRoute{ExternalPort: 25}, []string{"a"}, false, ""},
		{PortRoute{ExternalPort: 80, Passthrough: true}, []string{"a"}, false, ""},
		{PortRoute{ExternalPort: 80}, []string{"a"}, false, "X-Forwarded-For"},
		{PortRoute{ExternalPort: 25}, []string{"a"}, true, "IPv6"},
		{PortRoute{ExternalPort: 25}, []string{""}, true, "connects to the brain's machine"},
		{PortRoute{ExternalPort: 25}, []string{"a", "b"}, false, "connects to cell b"},
	} {
		if got := s.ClientAddressWarning(c.route, c.routers, c.ipv6); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
