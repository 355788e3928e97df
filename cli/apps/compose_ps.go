package apps

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/apply/inspect"
	"lattice/cli/cmdutil"
)

func (c *composeCmd) ps() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ps [SERVICE…]",
		Short: "List the containers",
		Long: "List the running containers of the project, in Docker Compose's format. Templates can also use {{.Cell}}, " +
			"the\ncontainer's machine, and {{.URL}}.",
		Example:     c.st.Program + " compose ps -a\n" + c.st.Program + " compose ps --format '{{.Name}} {{.Cell}}'",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	fl := cmd.Flags()
	all := fl.BoolP("all", "a", false, "also list stopped containers, and one-off containers from 'run'")
	filter := fl.String("filter", "", "only containers that meet a `CONDITION`: status=STATE")
	states := fl.StringArray("status", nil, "only containers in `STATE`: created, running, paused, restarting or exited; may be repeated")
	whole := fl.Bool("no-trunc", false, "don't shorten IDs and commands")
	orphans := fl.Bool("orphans", true, "also list services that aren't in the files")
	names := fl.Bool("services", false, "print only the names of their services")
	format := templateFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, only []string) error {
		if state, ok := strings.CutPrefix(*filter, "status="); ok {
			*states = append(*states, state)
		} else if *filter != "" {
			return cmdutil.UsageError(cmd, "--filter %s: write status=STATE", *filter)
		}

		p, e, err := c.open(cmd.Context(), only...)
		if err != nil {
			return err
		}

		apps, err := inspect.Services(cmd.Context(), e, p, nil, true)
		if err != nil {
			return err
		}

		urls := map[string]string{}
		for _, s := range apps {
			urls[s.App.Name] = cmp.Or(s.URLs...)
		}

		var rows []containerRow
		var ids, services []string
		for _, in := range inspect.Containers(apps) {
			service := in.Service.ServiceName() // which a container of 'run' has, too
			if (len(only) > 0 && !slices.Contains(only, service)) || (!*orphans && !p.Has(p.AppName(service))) {
				continue
			}
			if (len(*states) > 0 && !slices.Contains(*states, in.ContainerState())) ||
				(len(*states) == 0 && !*all && (!in.IsUp() || in.Service.Origin.OneOff)) {
				continue
			}

			rows = append(rows, newContainerRow(in, urls[in.App], *whole))
			ids = append(ids, in.ContainerID())
			if !slices.Contains(services, service) {
				services = append(services, service)
			}
		}

		switch {
		case c.st.Quiet:
			return c.printLines(ids, nil)
		case *names:
			return c.printLines(services, nil)
		}
		return writeRows(c.st, *format, "{{.Name}}\t{{.Image}}\t{{.Command}}\t{{.Service}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}", rows)
	}
	return cmd
}

// A containerRow is a line of 'compose ps'. All fields but Cell and URL are Docker's.
type containerRow struct {
	Cell, Command string
	CreatedAt     string
	ExitCode      int
	Health        string
	ID            string `header:"CONTAINER ID"`
	Image, Labels string
	LocalVolumes  string
	Mounts        string
	Name, Names   string
	Networks      string
	Ports         string
	Project       string
	Publishers    []publisher
	RunningFor    string `header:"CREATED"`
	Service, Size string
	State, Status string
	URL           string

	labels map[string]string
}

// Label returns the value of a label, for templates.
func (r containerRow) Label(name string) string { return r.labels[name] }

// A publisher is a port of a container in Docker's format.
type publisher struct {
	URL                       string // the address; empty if the port isn't published
	TargetPort, PublishedPort int
	Protocol                  string
}

func newContainerRow(in inspect.Container, url string, whole bool) containerRow {
	a := in.Service
	now := time.Now()
	created := cmp.Or(in.CreatedAt, in.Since)
	r := containerRow{
		Cell:       in.Cell,
		URL:        url,
		ID:         shortID(in.ContainerID(), whole),
		Name:       in.Name(),
		Names:      in.Name(),
		Image:      a.ComposeImage(),
		Project:    app.ProjectOf(a.Name),
		Service:    a.ServiceName(),
		State:      in.ContainerState(),
		Status:     in.StatusText(now),
		ExitCode:   in.ExitCode(),
		CreatedAt:  created.Local().Truncate(time.Second).String(),
		Size:       units.HumanSize(float64(in.DiskBytes)),
		RunningFor: units.HumanDuration(now.Sub(created)) + " ago",
		Publishers: []publisher{},
		labels:     containerLabels(in),
	}

	command := []rune(cmp.Or(in.Command, strings.Join(slices.Concat(a.Command, a.Args), " ")))
	if len(command) > 20 && !whole {
		command = append(command[:19], '…')
	}
	r.Command = strconv.Quote(string(command))
	if in.IsUp() {
		r.Health = string(in.Health)
		r.Publishers = publishers(a, in.Index)
		r.Ports = portsText(r.Publishers)
	}

	var labels, mounts []string
	for _, name := range slices.Sorted(maps.Keys(r.labels)) {
		labels = append(labels, name+"="+r.labels[name])
	}

	local := 0
	for _, v := range a.Volumes {
		mounts = append(mounts, cmp.Or(v.ComposeName, v.Source))
		if v.IsNamed() {
			local++
		}
	}

	r.Labels = strings.Join(labels, ",")
	r.Mounts = strings.Join(mounts, ",")
	r.LocalVolumes = strconv.Itoa(local)
	r.Networks = cmp.Or(strings.Join(a.Networks, ","), r.Project+"_default")
	return r
}

// shortID returns the first 12 digits of a container's ID, or the whole ID.
func shortID(id string, whole bool) string {
	if whole {
		return id
	}
	return id[:min(12, len(id))]
}

// containerLabels returns the service's labels, and those that Docker Compose would add.
func containerLabels(in inspect.Container) map[string]string {
	a := in.Service
	_, dir, _ := strings.Cut(a.AppliedFrom, ":")
	labels := map[string]string{
		"com.docker.compose.project": app.ProjectOf(a.Name), "com.docker.compose.service": a.ServiceName(),
		"com.docker.compose.container-number": strconv.Itoa(in.Index + 1), "com.docker.compose.oneoff": "False",
		"com.docker.compose.project.config_files": strings.Join(a.Origin.Files, ","), "com.docker.compose.project.working_dir": dir,
	}
	maps.Copy(labels, a.Origin.Labels)
	if a.Origin.OneOff {
		labels["com.docker.compose.oneoff"] = "True"
	}
	return labels
}

// publishers returns the published ports of an instance, and then the other TCP ports that its service declares.
func publishers(a *app.App, index int) []publisher {
	all := []publisher{}
	for _, p := range a.PublishedPorts(index) {
		address := cmp.Or(p.Address, netip.IPv4Unspecified())
		all = append(all, publisher{address.String(), p.Port, p.External, strings.ToLower(p.Protocol.String())})
	}

	for _, port := range a.Ports {
		if !slices.ContainsFunc(all, func(p publisher) bool { return p.TargetPort == port && p.Protocol == "tcp" }) {
			all = append(all, publisher{TargetPort: port, Protocol: "tcp"})
		}
	}
	return all
}

// portsText returns ports as in "0.0.0.0:8080->80/tcp, 9000-9002/udp", with consecutive ones joined.
func portsText(ports []publisher) string {
	var texts []string
	for len(ports) > 0 {
		first := ports[0]
		n := 1
		for n < len(ports) && ports[n] == (publisher{first.URL, first.TargetPort + n, min(first.PublishedPort, 1) * (first.PublishedPort + n),
			first.Protocol}) {
			n++
		}

		span := func(from int) string {
			if n == 1 {
				return strconv.Itoa(from)
			}
			return fmt.Sprintf("%d-%d", from, from+n-1)
		}

		text := span(first.TargetPort) + "/" + first.Protocol
		if host := first.URL; strings.Contains(host, ":") {
			text = fmt.Sprintf("[%s]:%s->%s", host, span(first.PublishedPort), text)
		} else if host != "" {
			text = fmt.Sprintf("%s:%s->%s", host, span(first.PublishedPort), text)
		}

		texts = append(texts, text)
		ports = ports[n:]
	}

	return strings.Join(texts, ", ")
}

func (c *composeCmd) ls() *cobra.Command {
	cmd := &cobra.Command{
		Use:         "ls",
		Short:       "List the Compose projects",
		Long:        "List the Compose projects that have running containers, with the files that they were deployed from.",
		Example:     c.st.Program + " compose ls -a",
		Args:        cmdutil.RangeArgs(0, 0, ""),
		Annotations: map[string]string{knowsDryRun: ""},
	}

	all := cmd.Flags().BoolP("all", "a", false, "also list stopped projects")
	filters := cmd.Flags().StringArray("filter", nil, "only projects that meet a `CONDITION`: name=REGEXP; may be repeated")
	format := cmd.Flags().String("format", "table", "`FORMAT`: table or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var patterns []string
		for _, filter := range *filters {
			pattern, ok := strings.CutPrefix(filter, "name=")
			patterns = append(patterns, "(?:"+pattern+")")
			if !ok {
				return cmdutil.UsageError(cmd, "--filter %s: write name=REGEXP", filter)
			}
		}

		wanted, err := regexp.Compile(strings.Join(patterns, "|"))
		if err != nil {
			return cmdutil.UsageError(cmd, "--filter: %w", err)
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		apps, err := b.Apps(cmd.Context())
		if err != nil {
			return fmt.Errorf("list the services: %w", err)
		}

		unwanted := func(p inspect.ProjectSummary) bool { return !wanted.MatchString(p.Name) }
		projects := slices.DeleteFunc(inspect.SummarizeProjects(apps, *all), unwanted)
		switch {
		case c.st.Quiet:
			return writeRows(c.st, "{{.Name}}", "", projects)
		case *format == "json":
			return json.NewEncoder(c.st.Out).Encode(projects)
		}
		return writeRows(c.st, *format, "{{.Name}}\t{{.Status}}\t{{.ConfigFiles}}", projects)
	}
	return cmd
}

// A volumeRow is a line of 'compose volumes'. All fields but Cell are Docker's.
type volumeRow struct {
	Availability, Cell, Driver, Group, Labels, Links string
	Mountpoint                                       string // relative to the cell's data directory
	Name                                             string `header:"VOLUME NAME"`
	Scope, Size, Status                              string
}

func (c *composeCmd) volumes() *cobra.Command {
	cmd := &cobra.Command{
		Use:         "volumes [SERVICE…]",
		Short:       "List the named volumes",
		Long:        "List the project's named volumes, or the ones that the given services mount, by the names that Docker would give them.",
		Example:     c.st.Program + " compose volumes\n" + c.st.Program + " compose volumes --format '{{.Name}} {{.Cell}} {{.Size}}'",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	format := templateFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, only []string) error {
		p, e, err := c.open(cmd.Context(), only...)
		if err != nil {
			return err
		}

		volumes, err := inspect.Volumes(cmd.Context(), e, p, only)
		if err != nil {
			return err
		}

		var rows []volumeRow
		for _, v := range volumes {
			rows = append(rows, volumeRow{
				Availability: "N/A",
				Cell:         v.Cell,
				Driver:       "local",
				Group:        "N/A",
				Links:        strconv.Itoa(len(v.Apps)),
				Mountpoint:   v.Dir,
				Labels:       "com.docker.compose.project=" + p.Name + ",com.docker.compose.volume=" + v.Name,
				Name:         v.ComposeName,
				Scope:        "local",
				Size:         units.HumanSize(float64(v.Bytes)),
				Status:       "N/A",
			})
		}

		if c.st.Quiet {
			*format = "{{.Name}}"
		}
		return writeRows(c.st, *format, "{{.Driver}}\t{{.Name}}", rows)
	}
	return cmd
}
