package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/netd/control"
)

const (
	ttl                 = 5 // seconds; addresses of apps stay, but apps are also deleted
	udpSize             = 1232
	newContainerTimeout = 2 * time.Second // for lattice to name a container that has started
	receiveBuffer       = 2 << 20         // bytes; fits the largest burst that the firewall allows a project
	drainTimeout        = time.Second
)

// A nameServer answers containers' questions.
type nameServer struct {
	table     atomic.Pointer[table]
	forwarder forwarder
	inherited map[string]*os.File // sockets of the previous version, until the first use

	listen   netip.AddrPort
	udp      *net.UDPConn
	tcp      *net.TCPListener
	shutdown []*dns.Server
}

// A table is an immutable snapshot of the name server's data.
type table struct {
	config *control.Config
	names  names
	self   netip.Addr // of the name server
}

func (s *nameServer) apply(c *control.Config) error {
	if c.NoNames {
		s.close()
		return nil
	}

	listen := c.Listen
	if !listen.IsValid() {
		listen = netip.AddrPortFrom(control.NameServer, 53)
	}

	s.table.Store(&table{c, newNames(c), listen.Addr()})
	if listen == s.listen {
		return nil
	}

	s.close()
	if err := s.open(listen); err != nil {
		return fmt.Errorf("start the name server at %v: %w", listen, err)
	}

	s.listen = listen
	return nil
}

// open starts to serve. The address needn't exist yet: it comes with the first
// container.
func (s *nameServer) open(at netip.AddrPort) error {
	var err error
	if in := s.inherited; in["udp"] != nil && in["tcp"] != nil {
		s.inherited = nil
		pc, udpErr := net.FilePacketConn(in["udp"])
		ln, tcpErr := net.FileListener(in["tcp"])
		if err = errors.Join(udpErr, tcpErr); err == nil {
			s.udp = pc.(*net.UDPConn)
			s.tcp = ln.(*net.TCPListener)
		}
	} else {
		l := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
			e := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) })
			return errors.Join(e, err)
		}}

		var pc net.PacketConn
		if pc, err = l.ListenPacket(context.Background(), "udp4", at.String()); err != nil {
			return err
		}

		var ln net.Listener
		if ln, err = l.Listen(context.Background(), "tcp4", at.String()); err != nil {
			return errors.Join(err, pc.Close())
		}

		s.udp = pc.(*net.UDPConn)
		s.tcp = ln.(*net.TCPListener)
	}
	if err != nil {
		return err
	}

	// If this fails, a smaller buffer only loses more of a burst.
	_ = onDescriptor(s.udp, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) })
	s.shutdown = []*dns.Server{
		{PacketConn: quickConn{s.udp, s}, Handler: s, UDPSize: udpSize, ReadTimeout: time.Hour}, // it would wake up every 2 s
		{Listener: limitedListener{s.tcp, s}, Handler: s},
	}
	for _, srv := range s.shutdown {
		started := make(chan struct{})
		srv.NotifyStartedFunc = func() { close(started) }
		go srv.ActivateAndServe() // ends with drain
		<-started
	}
	return nil
}

// drain waits a moment for the answers to open questions. The sockets are
// closed, unless they were duplicated.
func (s *nameServer) drain() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	for _, srv := range s.shutdown {
		_ = srv.ShutdownContext(ctx) // what isn't answered by now is asked again
	}
}

func (s *nameServer) close() {
	s.drain()
	s.udp = nil
	s.tcp = nil
	s.shutdown = nil
	s.listen = netip.AddrPort{}
}

// A quickConn answers questions about names of the cluster while reading. Only other questions reach the server, which
// starts a goroutine for each: on a busy machine, waking another thread takes longer than the answer.
type quickConn struct {
	*net.UDPConn
	server *nameServer
}

// ReadFrom implements net.PacketConn.
func (c quickConn) ReadFrom(p []byte) (int, net.Addr, error) {
	for {
		n, from, err := c.ReadFromUDPAddrPort(p)
		if err != nil {
			return n, nil, err
		}
		reply := c.server.quickAnswer(from.Addr().Unmap(), p[:n])
		if reply == nil {
			return n, net.UDPAddrFromAddrPort(from), nil
		}
		_, _ = c.WriteToUDPAddrPort(reply, from) // the asker will ask again
	}
}

// quickAnswer returns the answer to a packet, or nil if there is none without
// waiting.
func (s *nameServer) quickAnswer(from netip.Addr, packet []byte) []byte {
	t := s.table.Load()
	q := new(dns.Msg)
	if t.isNew(from) || q.Unpack(packet) != nil || q.Response || q.Opcode != dns.OpcodeQuery || len(q.Question) != 1 {
		return nil
	}

	reply, ours := t.answer(from, q)
	if !ours || reply == nil || s.forwarder.searchNames(t, from, q, reply, ours) != nil {
		return nil
	}

	reply.Truncate(sizeLimit(q, false))
	packed, err := reply.Pack()
	if err != nil {
		return nil
	}
	return packed
}

// ServeDNS answers queries for names in the cluster, and forwards other queries.
func (s *nameServer) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	overTCP := w.RemoteAddr().Network() == "tcp"
	from := remoteAddr(w.RemoteAddr())
	t := s.tableFor(from)
	reply, ours := t.answer(from, q)
	if !ours {
		reply = s.forwarder.forward(t, from, q)
	}
	if reply == nil {
		return
	}
	if names := s.forwarder.searchNames(t, from, q, reply, ours); names != nil {
		reply = cmp.Or(s.forwarder.search(t, from, q, names), reply)
	}
	reply.Truncate(sizeLimit(q, overTCP))
	_ = w.WriteMsg(reply) // the asker will ask again
}

// tableFor returns the current table. If the asker is a container that has only just started, tableFor waits a moment
// for a table with that container.
func (s *nameServer) tableFor(from netip.Addr) *table {
	t := s.table.Load()
	for began := time.Now(); t.isNew(from) && time.Since(began) < newContainerTimeout; t = s.table.Load() {
		time.Sleep(newContainerTimeout / 100)
	}
	return t
}

// isNew reports whether from is an address of a container that lattice has not
// named yet, or of one whose start the routes are about to catch up with.
func (t *table) isNew(from netip.Addr) bool {
	_, known := t.config.Containers[from]
	if since, ok := t.config.Unlisted[from]; ok && time.Since(since).Abs() < newContainerTimeout {
		return true
	}
	return !known && from != t.self && t.config.Subnet.Contains(from)
}

// sizeLimit returns how many bytes the answer to q may have.
func sizeLimit(q *dns.Msg, overTCP bool) int {
	if overTCP {
		return dns.MaxMsgSize
	}
	if opt := q.IsEdns0(); opt != nil {
		return min(max(int(opt.UDPSize()), dns.MinMsgSize), udpSize)
	}
	return dns.MinMsgSize
}

func remoteAddr(a net.Addr) netip.Addr {
	var ap netip.AddrPort
	switch a := a.(type) {
	case *net.UDPAddr:
		ap = a.AddrPort()
	case *net.TCPAddr:
		ap = a.AddrPort()
	}
	return ap.Addr().Unmap()
}

// answer answers a question about a name of the cluster, and questions that nobody may forward. ours is false for all
// others, and reply is nil if the asker isn't a container of this cell.
func (t *table) answer(from netip.Addr, q *dns.Msg) (reply *dns.Msg, ours bool) {
	_, known := t.config.Containers[from]
	who := t.names.containerAsker(t.config, from)
	if !known && !t.config.Subnet.Contains(from) {
		if from != t.self && !from.IsLoopback() {
			return nil, true
		}
		who = asker{project: app.DefaultProject, host: true}
	}

	question := q.Question[0]
	name := strings.ToLower(strings.TrimSuffix(question.Name, "."))
	found, exists := t.names.lookup(who, name)
	pointer := t.names.reverse(who, reversed(name))
	exists = exists || pointer != ""
	if !exists && t.isRouted(who, name, question.Qtype) {
		found = []netip.Addr{t.config.Router}
		exists = true
	}
	if !exists && !who.host && (name == "localhost" || strings.HasSuffix(name, ".localhost")) {
		found, exists = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}, true // the container itself
	}

	// The host's own questions could come from a resolver that we would ask.
	if !exists && !who.host && !t.isPrivate(name) && !t.names.has(name) {
		return nil, false
	}

	reply = new(dns.Msg).SetReply(q)
	reply.Authoritative = true
	reply.RecursionAvailable = true
	if q.IsEdns0() != nil {
		reply.SetEdns0(udpSize, false)
	}

	if !exists {
		reply.Rcode = dns.RcodeNameError
		if who.host && !t.isPrivate(name) {
			reply.Rcode = dns.RcodeRefused
		}
		return reply, true
	}

	if question.Qtype == dns.TypeA || question.Qtype == dns.TypeANY {
		t.names.order(found, who)
		for _, a := range found {
			reply.Answer = append(reply.Answer, &dns.A{
				Hdr: dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: ttl},
				A:   a.AsSlice(),
			})
		}
	}

	if pointer != "" && question.Qtype == dns.TypePTR {
		header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypePTR, Class: dns.ClassINET, Ttl: ttl}
		reply.Answer = append(reply.Answer, &dns.PTR{Hdr: header, Ptr: pointer})
	}
	return reply, true
}

// isRouted reports whether a name resolves to the router. What else is known of
// such names, such as mail servers, is resolved as on the host.
func (t *table) isRouted(who asker, name string, kind uint16) bool {
	switch kind {
	case dns.TypeA, dns.TypeAAAA, dns.TypeHTTPS, dns.TypeSVCB, dns.TypeANY:
	default:
		return false
	}

	if !t.config.Router.IsValid() {
		return false
	}

	has := func(host string) bool {
		_, forAll := slices.BinarySearch(t.config.Hosts, host)
		_, own := slices.BinarySearch(t.config.ProjectHosts[who.project], host)
		return forAll || own
	}
	if has(name) {
		return true
	}

	for {
		_, parent, ok := strings.Cut(name, ".")
		if !ok {
			return false
		}
		if has("*."+parent) || slices.Contains(t.config.Domains, parent) {
			return true
		}
		name = parent
	}
}

// isPrivate reports whether nobody outside the cluster knows the name: one
// without a dot, of our own domain, or of an address in the cluster's network.
func (t *table) isPrivate(name string) bool {
	if !strings.Contains(name, ".") {
		return name != ""
	}
	if a := reversed(name); a.IsValid() {
		return t.config.Range.Contains(a) || a == t.self
	}
	return strings.HasSuffix(name, "."+internalDomain)
}
