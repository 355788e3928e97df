package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/sockets"
)

func checkForwarding(cfg HostConfig) app.Finding {
	on, err := readNumber("/proc/sys/net/ipv4/ip_forward")
	switch {
	case err != nil:
		return unknown("ip_forward", "can't be read: %v", err)
	case on == 1:
		return ok("ip_forward", "is on")
	case cfg.PID != 0:
		return broken("ip_forward", "run sysctl net.ipv4.ip_forward=1, and find out what turns it off",
			"is off while lattice is running: instances can't reach anything beyond this host")
	}
	return ok("ip_forward", "is off; a cell turns it on when it starts")
}

// checkPort checks that an address is free or that lattice itself listens on it.
func checkPort(l ListenAddr, pid int) app.Finding {
	check := "port " + l.Addr + "/" + l.Network
	err := tryListen(l)
	switch {
	case err == nil && pid != 0:
		return ok(check, "is free; the running lattice uses another address for %s, or none", l.Purpose)
	case err == nil:
		return ok(check, "is free for %s", l.Purpose)
	case errors.Is(err, syscall.EACCES):
		return unknown(check, "only root can check it")
	case !errors.Is(err, syscall.EADDRINUSE):
		return broken(check, "choose another address with its flag", "can't be used for %s: %v", l.Purpose, err)
	}

	holders := processesOn(l)
	switch {
	case len(holders) == 0:
		return unknown(check, "is needed for %s but in use by an unknown process", l.Purpose)
	case pid != 0 && holders[pid] != "":
		return ok(check, "lattice listens there for %s", l.Purpose)
	}

	for other, name := range holders {
		if l.IfTaken != "" {
			return warning(check, fmt.Sprintf("stop %s if that is not acceptable", name),
				"process %d (%s) is using it, so %s %s", other, name, l.Purpose, l.IfTaken)
		}
		return broken(check, fmt.Sprintf("stop %s, or choose another address with its flag", name),
			"process %d (%s) is using it; it is needed for %s", other, name, l.Purpose)
	}
	return ok(check, "is free for %s", l.Purpose)
}

func tryListen(l ListenAddr) error {
	if l.Network == "udp" {
		c, err := net.ListenPacket("udp", l.Addr)
		if err == nil {
			c.Close()
		}
		return err
	}

	ln, err := net.Listen("tcp", l.Addr)
	if err == nil {
		ln.Close()
	}
	return err
}

// processesOn returns the names of the processes that listen on the port, by PID.
func processesOn(l ListenAddr) map[int]string {
	_, text, err := net.SplitHostPort(l.Addr)
	if err != nil {
		return nil
	}

	number, err := strconv.Atoi(text)
	if err != nil {
		return nil
	}

	inodes := map[string]bool{}
	found := map[int]string{}
	waiting, _ := sockets.Waiting(sockets.Host, l.Network) // without them, the process is unknown
	for _, s := range waiting {
		if int(s.Address.Port()) == number {
			inodes[s.Inode] = true
		}
	}

	for _, program := range sockets.Programs(inodes, nil) {
		found[program.PID] = program.Name
	}
	return found
}

// checkDNS looks up the name of an app, as other programs on this host would.
func checkDNS(ctx context.Context, domain string) app.Finding {
	check := "names of " + domain
	if domain == "localhost" || strings.HasSuffix(domain, ".localhost") {
		return ok(check, "work only on this machine; curl and browsers resolve them without DNS")
	}

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	addrs, err := net.DefaultResolver.LookupHost(ctx, "lattice-doctor."+domain)
	if err == nil {
		return ok(check, "resolve to %s", strings.Join(addrs, ", "))
	}

	return warning(check, fmt.Sprintf("add a DNS record for *.%s with the router's address, or add names to /etc/hosts", domain),
		"don't resolve here, so apps can't be reached by name (%v)", err)
}
