package main

import (
	"cmp"
	"net/netip"

	"github.com/vishvananda/netlink"
)

const (
	ethernetMTU = 1500
	maxMTU      = 9000
	minMTU      = 576
	overhead4   = 60 // of WireGuard, with the outer header
	overhead6   = 80
)

// A peerPath is the route to a peer. The zero value means that there is none at the moment.
type peerPath struct {
	linkMTU int // of the interface that the route uses
	payload int // the largest packet that the tunnel can carry along the whole route, as far as the kernel knows
}

func pathTo(peer netip.Addr) (peerPath, error) {
	routes, err := netlink.RouteGet(peer.AsSlice())
	if err != nil || len(routes) == 0 {
		return peerPath{}, nil // the kernel reports a missing route as an error
	}

	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return peerPath{}, err
	}

	linkMTU := link.Attrs().MTU
	pathMTU := min(linkMTU, cmp.Or(routes[0].MTU, linkMTU))
	if peer.Is6() {
		return peerPath{linkMTU: linkMTU, payload: pathMTU - overhead6}, nil
	}
	return peerPath{linkMTU: linkMTU, payload: pathMTU - overhead4}, nil
}

// An mtuChoice is the tunnel's MTU. The zero value means that none has been chosen for the current peers.
type mtuChoice struct {
	tunnel int
	link   int // the smallest MTU of the links that it was chosen for, or 0 if no peer had a route
}

// chooseMTU returns the largest MTU that fits the paths to all peers. Without any route, it assumes Ethernet.
//
// The MTU only rises when a link changes. The kernel forgets the path MTUs that it has discovered, and TCP stalls at each rediscovery.
// A missing route says nothing about its link, and a container keeps the MTU that it started with.
func chooseMTU(previous mtuChoice, paths []peerPath) mtuChoice {
	next := mtuChoice{tunnel: maxMTU - overhead6, link: maxMTU}
	routes := 0
	for _, p := range paths {
		if p != (peerPath{}) {
			next.tunnel = min(next.tunnel, max(p.payload, minMTU))
			next.link = min(next.link, p.linkMTU)
			routes++
		}
	}

	if routes == 0 {
		return cmp.Or(previous, mtuChoice{tunnel: ethernetMTU - overhead6})
	}

	isFirstChoice := previous.link == 0
	linkHasChanged := routes == len(paths) && next.link != previous.link
	if isFirstChoice || linkHasChanged {
		return next
	}
	return mtuChoice{tunnel: min(previous.tunnel, next.tunnel), link: previous.link}
}
