package agent

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/app/vcap"
	"lattice/cells"
)

// defaultPath is the PATH if neither the image nor the user sets one. Docker
// uses the same.
const defaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// dockerShmMB is the size of /dev/shm in a Compose service that doesn't set it.
const dockerShmMB = 64

// appPorts returns the container ports of an instance, the primary port first.
func appPorts(a app.App, img cells.Image) []int {
	switch {
	case len(a.Ports) > 0:
		return a.Ports
	case len(img.Ports) > 0:
		return img.Ports
	}
	return []int{app.DefaultPort}
}

// replacesProcess reports whether the arguments of a are a command of their own. The entrypoint of an image from buildpacks would add them
// to its web process, so that the worker or the job of a Compose file became a web server. Options are still meant for that process, and an
// image that the file doesn't build works as in Docker.
func replacesProcess(a app.App, img cells.Image) bool {
	isFromFile := a.Compose && (a.Origin.Image != "" || a.ProcessOf != "")
	hasProgram := len(a.Command) == 0 && len(a.Args) > 0 && !strings.HasPrefix(a.Args[0], "-")
	startsProcess := len(img.Entrypoint) == 1 && strings.HasPrefix(img.Entrypoint[0], "/cnb/process/")
	return isFromFile && hasProgram && startsProcess
}

// commandLine returns the command and arguments of an instance.
func commandLine(a app.App, img cells.Image) ([]string, error) {
	if replacesProcess(a, img) {
		return cells.Launched(a.Args), nil
	}

	all := slices.Concat(a.Command, a.Args)
	if len(a.Command) == 0 {
		rest := img.Cmd
		if len(a.Args) > 0 {
			rest = a.Args
		}
		all = slices.Concat(img.Entrypoint, rest)
	}
	if len(all) > 0 {
		return all, nil
	}
	return nil, fmt.Errorf("%w: the image has no default command: specify one after '--'", cells.ErrCommand)
}

// runtimeInfo holds the facts about an instance that go into the environment.
type runtimeInfo struct {
	guid, host, domain string
	index              int
	attachment         cells.Attachment
	mounts             []cells.Mount
	secrets            []cells.SecretFile
	services           string // VCAP_SERVICES
	files              []cells.File
	hostMounts         []cells.HostMount
	nameserver         netip.Addr // defaults to the host's name servers
	private            bool       // other apps reach the instance at the attachment's address
	task               bool
}

// buildSpec returns the container spec of an instance. It has no side effects.
func buildSpec(a app.App, img cells.Image, p runtimeInfo) (cells.Spec, error) {
	command, err := commandLine(a, img)
	if err != nil {
		return cells.Spec{}, err
	}

	env, err := environment(a, img, p)
	if err != nil {
		return cells.Spec{}, err
	}

	if env, err = vcap.Expand(env, p.services); err != nil {
		return cells.Spec{}, err
	}
	if command, err = vcap.Expand(command, p.services); err != nil {
		return cells.Spec{}, err
	}
	runsAsApp := p.task && a.ProcessOf != ""
	if runsAsApp && len(a.Command) > 0 && cells.NeedsLauncher(env) {
		command = cells.Launched(command)
	}

	options := containerOptions(a, img)
	return cells.Spec{
		GUID:             p.guid,
		App:              a.Name,
		Index:            p.index,
		Image:            img.Name,
		Args:             command,
		Env:              env,
		Dir:              cmp.Or(a.Dir, img.Dir, "/"),
		User:             cmp.Or(a.User, img.User),
		MemoryMB:         a.MemoryMB,
		CPUWeight:        a.CPUWeight,
		MaxPIDs:          cmp.Or(options.PIDsLimit, app.MaxPIDs),
		Volumes:          withoutMounts(img.Volumes, a, p.files),
		Mounts:           p.mounts,
		HostMounts:       p.hostMounts,
		Secrets:          p.secrets,
		Files:            p.files,
		Privileged:       a.Privileged,
		Attachment:       p.attachment,
		Nameserver:       p.nameserver,
		ContainerOptions: options,
		Attachable:       a.Compose,
		Attached:         a.Compose && a.Origin.Attached,
	}, nil
}

func containerOptions(a app.App, img cells.Image) app.ContainerOptions {
	o := a.ContainerOptions
	o.StopSignal = cmp.Or(o.StopSignal, img.StopSignal, "SIGTERM")
	if a.Compose { // Docker's defaults, except that it has no limit for processes at all
		o.Init = cmp.Or(o.Init, new(false))
		o.ShmMB = cmp.Or(o.ShmMB, dockerShmMB)
		o.PIDsLimit = cmp.Or(o.PIDsLimit, app.MaxPIDsLimit)
	}

	o.ExtraHosts = maps.Clone(o.ExtraHosts)
	for name, ips := range o.ExtraHosts {
		o.ExtraHosts[name] = strings.ReplaceAll(ips, app.HostGateway, cells.HostAddress.String())
	}
	return o
}

// composeHostname returns the host name of a Compose container whose file sets none.
func composeHostname(a app.App, in app.Instance) string {
	if host, err := os.Hostname(); a.HostNetwork && err == nil {
		return host
	}
	return in.ShortContainerID()
}

// withoutMounts returns the paths that are not the target of a mount, file or tmpfs.
func withoutMounts(paths []string, a app.App, files []cells.File) []string {
	used := map[string]bool{}
	for _, v := range a.Volumes {
		used[v.Path] = true
	}

	for _, f := range files {
		used[f.Path] = true
	}
	for _, t := range a.Tmpfs {
		at, _, _ := strings.Cut(t, ":")
		used[at] = true
	}
	return slices.DeleteFunc(slices.Clone(paths), func(p string) bool { return used[path.Clean("/"+p)] })
}

// environment merges the variables of the image, defaults of the platform, the user's variables, and the platform's
// fixed variables; later values win. The platform's names match Cloud Foundry's. Variables are ordered by their first
// occurrence.
func environment(a app.App, img cells.Image, p runtimeInfo) ([]string, error) {
	img.Env = slices.DeleteFunc(slices.Clone(img.Env), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(a.RemoveEnv, name)
	})
	if a.Compose {
		return serviceEnvironment(a, img, p), nil
	}

	about, err := vcapApplication(a, p)
	if err != nil {
		return nil, err
	}

	index := strconv.Itoa(p.index)
	offered := []string{"PROCESS_GUID=" + a.Name, "VCAP_APPLICATION=" + about, "VCAP_SERVICES={}"}
	fromCF, unit := a.Env["VCAP_APPLICATION"] != "", "M" // Cloud Foundry's API sets it
	if fromCF {
		unit = "m"
	}
	if a.MemoryMB > 0 {
		offered = append(offered, "MEMORY_LIMIT="+strconv.Itoa(a.MemoryMB)+unit)
	}

	offered = append(offered, vcap.URLVariables(p.services)...)
	defaults := []string{defaultPath}
	if database := vcap.DatabaseURL(p.services); database != "" && fromCF {
		offered = append(offered, "DATABASE_URL="+database)
	} else if database != "" { // an app whose image names a database keeps using that database
		defaults = append(defaults, "DATABASE_URL="+database)
	}

	var users []string
	for _, k := range slices.Sorted(maps.Keys(a.Env)) {
		if k != "VCAP_APPLICATION" {
			users = append(users, k+"="+a.Env[k])
		}
	}

	host := p.host
	ports := slices.Clone(p.attachment.Ports)
	if p.private {
		host = p.attachment.IP.String()
		for i := range ports {
			ports[i].Host = ports[i].Container
		}
	}

	insisted := []string{
		"INSTANCE_GUID=" + p.guid, "CF_INSTANCE_GUID=" + p.guid, "CF_INSTANCE_IP=" + host, "CF_INSTANCE_INTERNAL_IP=" + p.attachment.IP.String(),
		"CF_INSTANCE_PORT=", "CF_INSTANCE_ADDR=", "CF_INSTANCE_PORTS=[]",
	}
	if !fromCF || !p.task { // there, profile scripts use it to do something in the first instance only
		insisted = append(insisted, "INSTANCE_INDEX="+index, "CF_INSTANCE_INDEX="+index)
	}
	if len(a.Services) > 0 {
		insisted = append(insisted, "VCAP_SERVICES="+p.services)
	}

	if len(ports) > 0 { // tasks may have none
		primary := ports[0]
		pairs, err := portsJSON(ports)
		if err != nil {
			return nil, err
		}
		port := strconv.Itoa(primary.Container)
		offered = append(offered, "PORT="+port, "VCAP_APP_PORT="+port, "VCAP_APP_HOST=0.0.0.0")
		insisted = append(insisted, "CF_INSTANCE_PORT="+strconv.Itoa(primary.Host),
			fmt.Sprintf("CF_INSTANCE_ADDR=%s:%d", host, primary.Host), "CF_INSTANCE_PORTS="+pairs)
	}

	return mergeEnv(defaults, img.Env, offered, users, insisted), nil
}

// serviceEnvironment is environment for a Compose service, which only gets the variables of the image and the Compose
// file.
func serviceEnvironment(a app.App, img cells.Image, p runtimeInfo) []string {
	var own []string
	for _, k := range slices.Sorted(maps.Keys(a.Env)) {
		own = append(own, k+"="+a.Env[k])
	}
	if len(a.Services) > 0 { // a user has bound them
		own = append(own, "VCAP_SERVICES="+p.services)
	}
	return mergeEnv([]string{defaultPath}, img.Env, vcap.URLVariables(p.services), own)
}

// mergeEnv joins lists of NAME=value. The last value of each name wins.
func mergeEnv(lists ...[]string) []string {
	var out []string
	at := map[string]int{}
	for _, list := range lists {
		for _, kv := range list {
			name, _, _ := strings.Cut(kv, "=")
			if i, ok := at[name]; ok {
				out[i] = kv
				continue
			}
			at[name] = len(out)
			out = append(out, kv)
		}
	}

	return out
}

func portsJSON(pairs []app.PortMapping) (string, error) {
	type pair struct {
		External int `json:"external"`
		Internal int `json:"internal"`
	}
	var ps []pair
	for _, p := range pairs {
		ps = append(ps, pair{p.Host, p.Container})
	}

	b, err := json.Marshal(ps)
	return string(b), err
}

// vcapApplication returns VCAP_APPLICATION, the JSON that describes the app in
// Cloud Foundry's format. If the app sets the variable to an object, its fields are added.
func vcapApplication(a app.App, p runtimeInfo) (string, error) {
	uris := []string{}
	for _, r := range a.Routes {
		host := r.Host
		if !strings.Contains(host, ".") {
			host += "." + p.domain
		}
		uris = append(uris, host+r.Path)
	}

	if len(a.Routes) == 0 && !a.NoRoutes {
		uris = append(uris, a.DefaultHost(0)+"."+p.domain)
	}
	name, project := app.SplitName(a.Name)
	version := strconv.FormatUint(a.Revision, 10)
	about := map[string]any{
		"application_id": a.Name, "application_name": name, "name": name, "space_name": project,
		"application_uris": uris, "uris": uris,
		"application_version": version, "version": version,
		"limits":      map[string]int{"mem": a.MemoryMB, "disk": a.DiskMB, "fds": app.DefaultOpenFiles},
		"instance_id": p.guid, "instance_index": p.index,
		"host": "0.0.0.0",
	}

	if len(p.attachment.Ports) > 0 {
		about["port"] = p.attachment.Ports[0].Container
	}
	if own, ok := a.Env["VCAP_APPLICATION"]; ok && json.Unmarshal([]byte(own), &about) != nil {
		return own, nil
	}

	b, err := json.Marshal(about)
	return string(b), err
}
