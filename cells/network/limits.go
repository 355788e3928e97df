//go:build linux

package network

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"

	"lattice/app"

	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The number of packets that a project may send to a cell's name server. More would crowd out the questions of other
// projects.
const (
	questionsPerSecond = 25_000
	questionsBurst     = 1000
)

// tooManyQuestions matches packets beyond the rate of the project in their mark.
func tooManyQuestions() []expr.Any {
	limit := &expr.Limit{Type: expr.LimitTypePkts, Over: true, Rate: questionsPerSecond, Unit: expr.LimitTimeSecond, Burst: questionsBurst}
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: reg1},
		&expr.Dynset{
			SrcRegKey: reg1,
			SetName:   questionsSet,
			SetID:     setID(questionsSet),
			Operation: unix.NFT_DYNSET_OP_UPDATE,
			Exprs:     []expr.Any{limit},
		},
	}
}

// LimitConnections keeps a single project from filling the host's connection tracking table, after which nobody could
// connect to or from the machine. While a project's containers have opened as many connections as a quarter of
// net.netfilter.nf_conntrack_max, new connections are refused. LimitConnections returns the projects that have reached
// that limit since the last call, and the limit. Call the method every second; it only reads two numbers while the
// table has fewer entries than the limit.
//
// The kernel could count by itself, with "ct count", but goes through a list of all counted connections for each new
// connection.
func (n *Network) LimitConnections() (reached []string, limit int, err error) {
	size, err := n.conntrack.value("max")
	if err != nil {
		return nil, 0, err
	}
	reached, err = n.limitConnections(size / 4)
	return reached, size / 4, err
}

func (n *Network) limitConnections(limit int) (reached []string, err error) {
	count, err := n.conntrack.value("count")
	if err != nil {
		return nil, err
	}

	c := connectionCounter{limit: limit, projects: map[string]string{}, open: map[string]int{}, closed: map[string]int{}}
	if limit > 0 && count >= limit { // a table without a size has no limit
		for _, l := range n.activeAttachments() {
			c.projects[string(l.IP.AsSlice())] = app.ProjectOf(l.App)
		}
		_, err := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, c)
		// An incomplete count is good enough until the next count.
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return nil, fmt.Errorf("count the connections of containers: %w", err)
		}
	}

	n.setupMu.Lock()
	defer n.setupMu.Unlock()

	n.mu.Lock()
	before, full := n.full, map[string]bool{}
	for project, open := range c.open {
		if open >= limit {
			full[project] = true
			if !before[project] {
				reached = append(reached, project)
			}
		}
	}
	n.full = full
	n.mu.Unlock()
	if maps.Equal(before, full) {
		return nil, nil
	}
	return reached, n.refillTable()
}

// conntrackSysctls reads the numbers net.netfilter.nf_conntrack_*. Their files stay open, because they're read every second, and
// opening them costs much more than that. The zero value is ready, and safe for concurrent use.
type conntrackSysctls struct {
	mu    sync.Mutex
	files map[string]*os.File
}

func (s *conntrackSysctls) value(name string) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.files[name] == nil {
		f, err := os.Open("/proc/sys/net/netfilter/nf_conntrack_" + name)
		if err != nil {
			return 0, fmt.Errorf("read the size of the connection tracking table: %w", err)
		}
		if s.files == nil {
			s.files = map[string]*os.File{}
		}
		s.files[name] = f
	}

	var text [32]byte
	n, err := s.files[name].ReadAt(text[:], 0)
	if err != nil && err != io.EOF {
		s.files[name].Close() // the kernel's module may have been loaded again
		delete(s.files, name)
		return 0, fmt.Errorf("read the size of the connection tracking table: %w", err)
	}
	return strconv.Atoi(strings.TrimSpace(string(text[:n])))
}

func (s *conntrackSysctls) close() {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, f := range s.files {
		f.Close()
	}
	s.files = nil
}

// A connectionCounter counts the conntrack entries of each project, and matches the surplus entries: open connections
// well beyond the limit, opened between two counts, and closed connections, which nobody misses.
type connectionCounter struct {
	limit        int
	projects     map[string]string // by address of the container, a string of four bytes
	open, closed map[string]int    // by project
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (c connectionCounter) MatchConntrackFlow(f *netlink.ConntrackFlow) bool {
	project, ok := c.projects[ipString(f.Forward.SrcIP)]
	if !ok {
		return false
	}
	if tcp, ok := f.ProtoInfo.(*netlink.ProtoInfoTCP); ok && (tcp.State == nl.TCP_CONNTRACK_TIME_WAIT || tcp.State == nl.TCP_CONNTRACK_CLOSE) {
		c.closed[project]++
		return c.closed[project] > c.limit/2
	}

	c.open[project]++
	return c.open[project] > c.limit+c.limit/4
}
