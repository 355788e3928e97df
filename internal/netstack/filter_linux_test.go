package netstack

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// keeps runs the program of a for a packet. The virtual machine lacks the kernel's special offsets, so the packet is the
// interface's type, followed by the IP header.
func keeps(t *testing.T, a Admission, linkType uint16, from, to netip.Addr) bool {
	t.Helper()
	code := program(a)
	for i, instruction := range code {
		switch load := instruction.(type) {
		case bpf.LoadExtension:
			code[i] = bpf.LoadAbsolute{Size: 2}
		case bpf.LoadAbsolute:
			code[i] = bpf.LoadAbsolute{Off: load.Off - ipHeader + 2, Size: load.Size}
		}
	}
	vm, err := bpf.NewVM(code)
	if err != nil {
		t.Fatal(err)
	}

	header := append([]byte{0x45}, make([]byte, 11)...)
	if from.Is6() {
		header = append([]byte{0x60}, make([]byte, 7)...)
	}
	kept, err := vm.Run(slices.Concat([]byte{byte(linkType >> 8), byte(linkType)}, header, from.AsSlice(), to.AsSlice()))
	if err != nil {
		t.Fatal(err)
	}
	return kept > 0
}

func TestProgramAgreesWithTheAdmission(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))

	// The addresses differ in only a few bits, so that many of them match.
	address := func(size int) netip.Addr {
		b := make([]byte, size)
		b[0], b[1] = byte(random.IntN(2)), byte(random.IntN(2)<<6)
		b[size-1] = byte(random.IntN(2))
		ip, _ := netip.AddrFromSlice(b)
		return ip
	}
	size := func() int { return []int{4, 16}[random.IntN(2)] }

	outcomes := map[bool]int{}
	for range 3000 {
		var a Admission
		for range random.IntN(3) {
			ip := address(size())
			a.From = append(a.From, netip.PrefixFrom(ip, 1+random.IntN(ip.BitLen())))
			a.To = append(a.To, address(size()))
		}

		n := size()
		from, to := address(n), address(n)
		want := slices.Contains(a.To, to) || slices.ContainsFunc(a.From, func(p netip.Prefix) bool { return p.Contains(from) })
		if got := keeps(t, a, unix.ARPHRD_ETHER, from, to); got != want {
			t.Fatalf("%+v, from %s to %s: got %v, want %v", a, from, to, got, want)
		}
		if !keeps(t, a, unix.ARPHRD_LOOPBACK, from, to) {
			t.Fatalf("%+v drops a packet of this machine", a)
		}
		outcomes[want]++
	}

	if min(outcomes[true], outcomes[false]) < 100 {
		t.Errorf("the cases are one-sided: %v", outcomes)
	}
}

func TestFilterFollowsOnlyOpenSockets(t *testing.T) {
	n := Network{Filter: &Filter{}}
	for range 100 {
		ln, err := n.Listen("tcp", ":0")
		if err != nil {
			t.Fatal(err)
		}
		ln.Close()
	}
	conn, err := n.ListenPacket("udp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	for _, isOpen := range []bool{true, true, false} {
		if err := n.Filter.Change(func(a *Admission) { a.Everybody = isOpen }); err != nil {
			t.Errorf("open %v: %v", isOpen, err)
		}
	}
	if len(n.Filter.sockets) > 2 {
		t.Errorf("the filter remembers %d sockets, of which one is open", len(n.Filter.sockets))
	}
}
