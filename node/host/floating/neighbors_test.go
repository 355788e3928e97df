package floating

import (
	"bytes"
	"net"
	"net/netip"
	"testing"
)

func FuzzOwner(f *testing.F) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	v4 := netip.MustParseAddr("192.0.2.1")
	v6 := netip.MustParseAddr("2001:db8::1")
	for _, tt := range []struct {
		packet []byte
		ip     netip.Addr
		want   net.HardwareAddr
	}{
		{arp(arpReply, mac, v4, v4), v4, mac},
		{arp(arpRequest, mac, netip.IPv4Unspecified(), v4), v4, nil}, // another router's probe
		{arp(arpRequest, mac, v4.Next(), v4), v4, nil},               // a client's question
		{ndp(neighborAdvertisement, 0, v6, targetMACOption, mac), v6, mac},
		{ndp(neighborAdvertisement, 0, v6.Next(), targetMACOption, mac), v6, nil},
		{ndp(neighborSolicitation, 0, v6, sourceMACOption, mac), v6, nil},
	} {
		if got := owner(tt.packet, tt.ip); !bytes.Equal(got, tt.want) {
			f.Errorf("owner of %s in %x: got %v, want %v", tt.ip, tt.packet, got, tt.want)
		}
		f.Add(tt.packet)
	}

	f.Fuzz(func(t *testing.T, packet []byte) {
		for _, ip := range []netip.Addr{v4, v6} {
			if got := owner(packet, ip); got != nil && (len(got) != macSize || !bytes.Contains(packet, ip.AsSlice())) {
				t.Errorf("%x gives %v for %s", packet, got, ip)
			}
		}
	})
}
