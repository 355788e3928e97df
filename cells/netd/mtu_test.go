package main

import "testing"

func TestChooseMTU(t *testing.T) {
	var (
		down       = peerPath{}
		ethernet   = peerPath{linkMTU: 1500, payload: 1440}
		discovered = peerPath{linkMTU: 1500, payload: 1340}
		narrow     = peerPath{linkMTU: 1400, payload: 1340}
		jumbo      = peerPath{linkMTU: 9000, payload: 8940}
	)

	type step struct {
		paths []peerPath
		want  int
	}
	see := func(want int, paths ...peerPath) step { return step{paths, want} }

	for name, steps := range map[string][]step{
		"the narrowest path counts":       {see(1340, jumbo, narrow, ethernet)},
		"there is an upper bound":         {see(8920, jumbo)},
		"there is a lower bound":          {see(576, peerPath{linkMTU: 600, payload: 540})},
		"a link changes":                  {see(1440, ethernet), see(1340, narrow), see(8920, jumbo)},
		"the kernel forgets a path MTU":   {see(1440, ethernet), see(1340, discovered), see(1340, ethernet)},
		"the only link is down":           {see(1440, ethernet), see(1440, down), see(1440, ethernet)},
		"the narrower link is down":       {see(1440, jumbo, ethernet), see(1440, jumbo, down), see(1440, jumbo, ethernet)},
		"a path MTU outlasts an outage":   {see(1340, discovered), see(1340, down), see(1340, ethernet)},
		"a path narrows during an outage": {see(1440, ethernet, down), see(1340, discovered, down)},
		"the link is down at first":       {see(1420, down), see(1440, ethernet)},
		"no peer has an address":          {see(1420), see(8920, jumbo)},
	} {
		var mtu mtuChoice
		for i, s := range steps {
			mtu = chooseMTU(mtu, s.paths)
			if mtu.tunnel != s.want {
				t.Errorf("%s, step %d: the MTU is %d, want %d", name, i+1, mtu.tunnel, s.want)
			}
		}
	}
}
