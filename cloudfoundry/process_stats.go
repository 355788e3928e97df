package cloudfoundry

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
)

// instances returns an instance for each index. The order of preference is the wanted revision, then an instance that a
// rollout hasn't reached yet, then a placeholder that is down.
func instances(a cfApp) []app.Instance {
	all := make([]app.Instance, a.next().Instances)
	for i := range all {
		all[i] = app.Instance{Index: i, Since: a.UpdatedAt}
	}

	if a.state() == "STOPPED" {
		return all
	}

	found := current(*a.status)
	if r := a.status.App.Rollout; r != nil && r.Strategy != app.Recreate {
		found = slices.Concat(a.status.Instances, found)
	}

	for _, in := range found {
		if in.Index >= 0 && in.Index < len(all) && !in.Leaving() {
			all[in.Index] = in
		}
	}
	return all
}

func instanceState(in app.Instance) string {
	switch in.State {
	case app.Running:
		return "RUNNING"
	case app.Crashed:
		return "CRASHED"
	case app.Claimed:
		return "STARTING"
	}
	return "DOWN"
}

type instanceSummary struct {
	Index int    `json:"index"`
	State string `json:"state"`
	Since int    `json:"since"` // seconds in that state, at least 1
}

func instanceSummaries(p cfApp) []instanceSummary {
	all := []instanceSummary{}
	for _, in := range instances(p) {
		since := cmp.Or(in.Since, p.UpdatedAt)
		all = append(all, instanceSummary{in.Index, instanceState(in), max(1, int(time.Since(since).Seconds()))})
	}
	return all
}

// An instanceList has an element for each instance of a process.
type instanceList[T any] struct {
	Resources []T   `json:"resources"`
	Links     links `json:"links,omitempty"`
}

func (c *call) listInstances() (any, error) {
	_, p, err := c.pathProcess()
	return instanceList[instanceSummary]{instanceSummaries(p), c.selfLink()}, err
}

type instanceStats struct {
	Type     string  `json:"type"`
	Index    int     `json:"index"`
	State    string  `json:"state"`
	Routable bool    `json:"routable"`
	Uptime   int     `json:"uptime"` // seconds
	Details  *string `json:"details"`

	*containerStats // nil: it is down
}

type containerStats struct {
	GUID         string         `json:"instance_guid"`
	Host         string         `json:"host"`
	InternalIP   string         `json:"instance_internal_ip"`
	Ports        []instancePort `json:"instance_ports"`
	MemoryQuota  int64          `json:"mem_quota"`  // bytes
	DiskQuota    int64          `json:"disk_quota"` // bytes
	LogRateLimit int            `json:"log_rate_limit"`
	FilesQuota   int            `json:"fds_quota"`
	Segment      *string        `json:"isolation_segment"` // always null
	Usage        instanceUsage  `json:"usage"`
}

type instancePort struct {
	External    int  `json:"external"`
	Internal    int  `json:"internal"`
	ExternalTLS *int `json:"external_tls_proxy_port"` // always null
	InternalTLS *int `json:"internal_tls_proxy_port"` // always null
}

type instanceUsage struct {
	Time           timestamp `json:"time"`
	CPU            float64   `json:"cpu"` // cores
	CPUEntitlement float64   `json:"cpu_entitlement"`
	Memory         int64     `json:"mem"`  // bytes
	Disk           int64     `json:"disk"` // bytes
	LogRate        int       `json:"log_rate"`
}

func (c *call) showStats() (any, error) {
	_, p, err := c.pathProcess()
	if err != nil {
		return nil, err
	}

	meter, err := c.measureLogs(p.status)
	if err != nil {
		return nil, err
	}

	now := time.Now()
	all := []instanceStats{}
	for _, in := range instances(p) {
		s := instanceStats{Type: p.processType(), Index: in.Index, State: instanceState(in), Details: nullable(in.Reason)}
		if in.Asleep() { // it stays RUNNING, which cf waits for
			s.Details = new(in.SleepText(now))
		}

		if s.State != "DOWN" {
			s.Routable = in.Routable(app.TCP)
			s.Uptime = int(now.Sub(in.Since).Seconds())
			s.containerStats = statsOf(in, now)
			s.LogRateLimit = fromLogRateLimit(p.status.App.LogRateLimit)
			s.Usage.LogRate = meter.rate(in)
		} else if in.Cause == app.CauseRoom { // the words that scripts look for
			s.Details = new("insufficient resources: " + in.Reason)
		}
		all = append(all, s)
	}

	return instanceList[instanceStats]{Resources: all}, nil
}

func statsOf(in app.Instance, now time.Time) *containerStats {
	ports := []instancePort{}
	for _, p := range in.Ports {
		ports = append(ports, instancePort{External: cmp.Or(p.Host, p.Container), Internal: p.Container})
	}

	return &containerStats{
		GUID:        in.GUID,
		Host:        cmp.Or(in.IP, in.Host),
		InternalIP:  in.IP,
		Ports:       ports,
		MemoryQuota: int64(in.MemoryMB) << 20,
		DiskQuota:   int64(in.DiskMB) << 20,
		FilesQuota:  app.DefaultOpenFiles,
		Usage: instanceUsage{
			Time:           timestamp(now),
			CPU:            in.CPUPercent / 100,
			CPUEntitlement: in.CPUPercent / 100,
			Memory:         in.MemoryBytes,
			Disk:           in.DiskBytes,
		},
	}
}
