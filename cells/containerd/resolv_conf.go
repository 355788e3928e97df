package containerd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"lattice/cells"
	"lattice/internal/backoff"
	"lattice/internal/safefs"
)

const (
	resolversInterval = 3 * time.Second // between two looks at the host's resolv.conf
	maxResolvConf     = 64 << 10        // bytes

	// resolversFile is in the directory of each container whose resolv.conf is a copy of the host's. The container can't see it.
	resolversFile = "resolvers.json"
)

// hostResolvers is the host's resolv.conf.
type hostResolvers struct {
	whole    string // for containers in the host's network
	portable string // for containers in another network
}

func readHostResolvers() (h hostResolvers, err error) {
	text, err := readHostFile("/etc/resolv.conf")
	if err != nil {
		return h, fmt.Errorf("read the host's resolv.conf: %w", err)
	}
	h.whole = strings.TrimSuffix(string(text), "\n") + "\n" // a line may follow
	h.portable, err = hostResolvConf()
	return h, err
}

// A resolversCopy describes a container's copy of the host's resolv.conf.
type resolversCopy struct {
	HostNetwork bool   `json:"host_network"`
	Search      string `json:"search"`  // the lines with the container's own search domains and options, or ""
	Written     string `json:"written"` // the content that we last wrote to the file
}

func (c resolversCopy) text(h hostResolvers) string {
	if c.HostNetwork {
		return h.whole + c.Search
	}
	return h.portable + c.Search
}

func (c resolversCopy) save(dir *safefs.Dir) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if err := dir.RemoveAll(resolversFile); err != nil {
		return err
	}
	return dir.WriteFile(resolversFile, bytes.NewReader(text))
}

// resolvConf returns the resolv.conf of a new container. If that is a copy of the host's, it records so in dir.
func resolvConf(dir *safefs.Dir, s cells.Spec) (string, error) {
	search := ""
	if len(s.DNSSearch) > 0 {
		search = "search " + strings.Join(s.DNSSearch, " ") + "\n" // the last such line counts
	}
	if len(s.DNSOptions) > 0 {
		search += "options " + strings.Join(s.DNSOptions, " ") + "\n" // later options win
	}

	switch {
	case s.Nameserver.IsValid() && !s.Attachment.HostNetwork: // our name server forwards to s.DNS, or to the host's servers
		return "nameserver " + s.Nameserver.String() + "\noptions ndots:0\n" + search, nil
	case len(s.DNS) > 0:
		return "nameserver " + strings.Join(s.DNS, "\nnameserver ") + "\n" + search, nil
	}

	host, err := readHostResolvers()
	if err != nil {
		return "", err
	}

	c := resolversCopy{HostNetwork: s.Attachment.HostNetwork, Search: search}
	c.Written = c.text(host)
	return c.Written, c.save(dir)
}

// FollowResolvers updates the containers' copies of the host's resolv.conf when the original changes, until ctx is
// done. Only containers that don't use the cell's name server have a copy.
func (r *Runtime) FollowResolvers(ctx context.Context) error {
	var last hostResolvers
	for more := true; more; more = backoff.Tick(ctx, resolversInterval) {
		host, err := readHostResolvers()
		if err != nil || host == last { // new containers fail with the error
			continue
		}
		last = host
		err = safefs.In(filepath.Join(r.cfg.Root, "containers"), func(containers *safefs.Dir) error { return updateResolvers(containers, host) })
		if err != nil && !isMissing(err) {
			r.cfg.Log.Warn("can't give containers the host's new resolvers: restart those in the host's network", "err", err)
		}
	}

	return nil
}

// updateResolvers updates the copies in the directories of all containers.
func updateResolvers(containers *safefs.Dir, host hostResolvers) error {
	all, err := containers.ReadDir(0)
	for _, entry := range all {
		dir, failed := containers.OpenDir(entry.Name())
		if failed == nil {
			failed = errors.Join(updateResolversCopy(dir, host), dir.Close())
		}
		if !isMissing(failed) { // else it has no copy, or is being created or removed
			err = errors.Join(err, failed)
		}
	}
	return err
}

// updateResolversCopy updates a container's copy, unless the container has changed it.
func updateResolversCopy(dir *safefs.Dir, host hostResolvers) error {
	var c resolversCopy
	text, err := dir.ReadFile(resolversFile, 2*maxResolvConf)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &c); err != nil {
		return err
	}

	text, err = dir.ReadStart("resolv.conf", maxResolvConf)
	if err != nil || string(text) != c.Written || c.text(host) == c.Written {
		return err
	}

	c.Written = c.text(host)
	if err := dir.Overwrite("resolv.conf", []byte(c.Written)); err != nil { // a new file wouldn't be the mounted one
		return err
	}
	return c.save(dir)
}
