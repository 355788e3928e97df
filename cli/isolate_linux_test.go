package cli

import "lattice/test/clustertest"

func init() { isolateNetwork = clustertest.IsolateNetwork }
