package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/test/lab"
)

const keepalivedAddress = "10.99.0.201"

// Equal machines, of which none takes the address back, as in Lattice. Advertisements are sent every second by default.
const keepalivedConfig = `vrrp_instance bench {
	state BACKUP
	nopreempt
	interface eth0
	virtual_router_id 51
	virtual_ipaddress {
		` + keepalivedAddress + `/24
	}
}
`

// startKeepalived starts three machines that share keepalivedAddress, and accept connections at port 80.
func startKeepalived(l *lab.Lab) ([]*lab.Host, error) {
	hosts, err := addThree(l, "vrrp")
	if err != nil {
		return nil, err
	}

	for _, h := range hosts {
		file := func(name string) string { return filepath.Join(h.Data, name) }
		if err := os.WriteFile(file("conf"), []byte(keepalivedConfig), 0o600); err != nil {
			return nil, err
		}

		_, err := h.Start("Entering BACKUP STATE", "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
			"--use-file", file("conf"), "--pid", file("pid"), "--vrrp_pid", file("vrrp.pid"))
		if err != nil {
			return nil, err
		}

		ln, err := h.Listen(":80")
		if err != nil {
			return nil, err
		}

		l.Defer(ln.Close)
		go func() { _ = http.Serve(ln, http.NotFoundHandler()) }() // ends with ln
	}

	return hosts, nil
}

// holderOf waits until the same host, and no other, has had an address for two seconds, and returns that host.
func holderOf(ctx context.Context, address string, hosts []*lab.Host) (holder *lab.Host, err error) {
	var since time.Time
	err = until(ctx, func(context.Context) error {
		holders := slices.DeleteFunc(slices.Clone(hosts), func(h *lab.Host) bool {
			out, _ := h.Output("ip", "-brief", "address") // no output means that the host holds no address
			return !strings.Contains(out, " "+address+"/")
		})
		switch {
		case len(holders) != 1:
			holder = nil
		case holders[0] != holder:
			holder = holders[0]
			since = time.Now()
		case time.Since(since) > 2*time.Second:
			return nil
		}
		return fmt.Errorf("%s has no steady holder: %d machines have it", address, len(holders))
	})
	return holder, err
}

// connect returns an attempt to connect to port 80 of an address.
func connect(address string) func(context.Context, int) error {
	return func(ctx context.Context, _ int) error {
		conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address+":80")
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// nomad is three servers.
type nomad struct{ hosts []*lab.Host }

func startNomad(l *lab.Lab, binary string) (*nomad, error) {
	hosts, err := addThree(l, "nomad")
	if err != nil {
		return nil, err
	}

	for _, h := range hosts {
		config := filepath.Join(h.Home, "nomad.hcl")
		if err := os.WriteFile(config, []byte("disable_update_check = true\n"), 0o600); err != nil {
			return nil, err
		}
		_, err := h.Start("Nomad agent started", binary, "agent", "-server", "-bootstrap-expect=3", "-config="+config,
			"-node="+h.Name, "-data-dir="+h.Data, "-bind="+h.Addr, "-retry-join="+hosts[0].Addr)
		if err != nil {
			return nil, err
		}
	}

	return &nomad{hosts}, nil
}

// settle waits until all servers are healthy voters, and returns the leader.
func (n *nomad) settle(ctx context.Context) (leader *lab.Host, err error) {
	err = until(ctx, func(ctx context.Context) error {
		body, err := request(ctx, http.MethodGet, "http://"+n.hosts[0].Addr+":4646/v1/operator/autopilot/health", "", "")
		var health struct {
			Servers []struct {
				Address                string
				Healthy, Voter, Leader bool
			}
		}

		if err := errors.Join(err, json.Unmarshal([]byte(body), &health)); err != nil {
			return err
		}

		voters := 0
		for _, s := range health.Servers {
			if s.Healthy && s.Voter {
				voters++
			}
			if i := slices.IndexFunc(n.hosts, func(h *lab.Host) bool { return strings.HasPrefix(s.Address, h.Addr+":") }); i >= 0 && s.Leader {
				leader = n.hosts[i]
			}
		}
		if voters < len(n.hosts) || leader == nil {
			return fmt.Errorf("only %d of Nomad's servers are healthy voters", voters)
		}
		return nil
	})
	return leader, err
}

// change returns an attempt to write a variable through one of the servers other than the leader.
func (n *nomad) change(leader *lab.Host) func(context.Context, int) error {
	others := without(n.hosts, leader)
	return func(ctx context.Context, i int) error {
		_, err := request(ctx, http.MethodPut, "http://"+others[i%2].Addr+":4646/v1/var/bench", "",
			fmt.Sprintf(`{"Items": {"at": "%d"}}`, time.Now().UnixNano()))
		return err
	}
}

// request returns the body of a response with status 200. An empty host is the URL's.
func request(ctx context.Context, method, url, host, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}

	req.Host, req.Close = host, true // a kept connection may be to a machine that was cut off
	resp, err := new(http.Transport).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %.200s", url, resp.Status, text)
	}
	return string(text), err
}
