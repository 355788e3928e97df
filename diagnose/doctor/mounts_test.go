package doctor_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestMountsThatPreventAFailover(t *testing.T) {
	for _, failover := range []bool{false, true} {
		for _, shared := range []bool{false, true} {
			in := protectedCluster()
			in.VolumeSettings.AutoFailover = &failover
			in.Apps[1].App.Spec = app.Spec{Compose: true, Volumes: []app.Volume{{Source: "/srv/web", Path: "/web"}}}
			in.Apps[1].HostPaths = []app.HostPath{{Path: "/srv/web", Cell: "a", Shared: shared}}

			if advised := strings.Contains(fmt.Sprint(doctor.Cluster(in)), "--directories volume"); advised != (failover && !shared) {
				t.Errorf("failover=%t, shared=%t: got advised=%t", failover, shared, advised)
			}
		}
	}
}
