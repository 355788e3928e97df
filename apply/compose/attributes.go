package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/tree"
)

// The lists below classify every attribute of the Compose Specification as converted, harmless to ignore, handled
// differently, or refused. A test compares the lists with the specification's schema. Attributes of services and jobs begin
// with a dot. An attribute that isn't converted also stands for all nested attributes.

// converted are the attributes that the converter or the loader reads.
const converted = `
	name version include include.[].path include.[].env_file include.[].project_directory volumes volumes.* volumes.*.name
	volumes.*.external volumes.*.external.name volumes.*.driver volumes.*.driver_opts volumes.*.driver_opts.*
	networks networks.* networks.*.name networks.*.external networks.*.external.name
	secrets secrets.* secrets.*.name secrets.*.file secrets.*.environment secrets.*.external secrets.*.external.name
	configs configs.* configs.*.name configs.*.file configs.*.environment configs.*.content configs.*.external configs.*.external.name
	jobs jobs.* jobs.*.triggers jobs.*.triggers.manual jobs.*.triggers.schedule jobs.*.triggers.schedule.[].cron
	jobs.*.triggers.schedule.[].timezone jobs.*.triggers.schedule.[].concurrency jobs.*.triggers.schedule.[].missed_fires
	services services.*
	.image .platform .build .build.context .build.dockerfile .build.dockerfile_inline .build.args .build.args.* .build.target
	.build.no_cache .build.secrets .build.secrets.[].source .build.secrets.[].target
	.build.additional_contexts .build.additional_contexts.* .build.labels .build.labels.* .build.tags .build.pull .pull_policy
	.command .entrypoint .environment .environment.* .env_file .env_file.[].path .env_file.[].required .env_file.[].format .extends
	.extends.file .extends.service
	.ports .ports.[].target .ports.[].published .ports.[].protocol .ports.[].host_ip .expose
	.volumes .volumes.[].type .volumes.[].source .volumes.[].target .volumes.[].read_only .volumes.[].bind .volumes.[].volume .volumes_from
	.volumes.[].volume.subpath .volumes.[].volume.nocopy .volumes.[].tmpfs .volumes.[].tmpfs.size .volumes.[].tmpfs.mode .tmpfs .storage_opt
	.secrets .secrets.[].source .secrets.[].target .secrets.[].uid .secrets.[].gid .secrets.[].mode
	.configs .configs.[].source .configs.[].target .configs.[].uid .configs.[].gid .configs.[].mode
	.healthcheck .healthcheck.test .healthcheck.interval .healthcheck.timeout .healthcheck.retries .healthcheck.start_period
	.healthcheck.start_interval .healthcheck.disable
	.pre_start .pre_start.[].image .pre_start.[].command .pre_start.[].user .pre_start.[].privileged .pre_start.[].working_dir
	.pre_start.[].environment .pre_start.[].environment.* .pre_start.[].per_replica
	.develop .develop.watch .develop.watch.[].path .develop.watch.[].action .develop.watch.[].target .develop.watch.[].initial_sync
	.develop.watch.[].include .develop.watch.[].ignore .develop.watch.[].exec .develop.watch.[].exec.command
	.develop.watch.[].exec.user .develop.watch.[].exec.working_dir .develop.watch.[].exec.environment .develop.watch.[].exec.environment.*
	.post_start .post_start.[].command .post_start.[].user .post_start.[].privileged .post_start.[].working_dir
	.post_start.[].environment .post_start.[].environment.*
	.pre_stop .pre_stop.[].command .pre_stop.[].user .pre_stop.[].privileged .pre_stop.[].working_dir
	.pre_stop.[].environment .pre_stop.[].environment.*
	.devices .devices.[].source .devices.[].target .devices.[].permissions
	.gpus .gpus.[].driver .gpus.[].count .gpus.[].device_ids .gpus.[].capabilities .runtime
	.deploy .deploy.mode .deploy.replicas .scale .deploy.resources .deploy.resources.limits .deploy.resources.limits.cpus
	.deploy.resources.limits.memory .deploy.resources.limits.pids
	.deploy.resources.reservations .deploy.resources.reservations.devices .deploy.resources.reservations.devices.[].driver
	.deploy.resources.reservations.devices.[].count
	.deploy.resources.reservations.devices.[].device_ids .deploy.resources.reservations.devices.[].capabilities
	.restart .deploy.restart_policy .deploy.restart_policy.condition .deploy.restart_policy.max_attempts
	.depends_on .depends_on.* .depends_on.*.condition .depends_on.*.required .depends_on.*.restart .profiles .attach
	.container_name .hostname .domainname .links .external_links
	.network_mode .networks .networks.* .networks.*.aliases .networks.*.ipv4_address
	.mem_limit .cpus .cpu_shares .cpu_period .cpu_quota .pids_limit .shm_size .ulimits .ulimits.* .ulimits.*.soft .ulimits.*.hard
	.working_dir .user .group_add .privileged .cap_add .cap_drop .read_only .sysctls .sysctls.* .init .stdin_open .tty .stop_signal
	.stop_grace_period
	.security_opt .build.network .volumes.[].bind.recursive networks.*.internal
	.extra_hosts .extra_hosts.* .dns .dns_search .dns_opt .cpuset .oom_score_adj
	.provider .provider.type .provider.options .provider.options.*
	.logging .logging.driver .logging.options .logging.options.*`

// harmless are attributes that can be ignored without changing a service's behavior, because they only apply to Swarm
// or Windows, only affect speed, or only matter with several networks.
const harmless = `
	.deploy.endpoint_mode .deploy.placement .deploy.update_config .deploy.rollback_config .deploy.restart_policy.delay
	.deploy.restart_policy.window
	.deploy.resources.reservations.cpus .deploy.resources.reservations.generic_resources networks.*.attachable .ports.[].mode
	.ports.[].name .ports.[].app_protocol
	.isolation .credential_spec .cpu_count .cpu_percent .build.isolation
	.build.cache_from .build.cache_to .build.no_cache_filter .build.provenance .build.sbom
	.volumes.[].consistency .volumes.[].bind.selinux .volumes.[].bind.create_host_path
	networks.*.enable_ipv4 .networks.*.priority .networks.*.gw_priority
	models`

// A difference describes how apps deviate from an attribute. A difference must not give anybody more access: see
// access.go.
type difference struct {
	attributes string
	same       string // non-empty values that make no difference; includes false unless true is listed
	why        string
}

var differences = []difference{
	{".labels .label_file .annotations .deploy.labels networks.*.labels " +
		"volumes.*.labels secrets.*.labels configs.*.labels .volumes.[].volume.labels", "",
		"there is no Docker in which programs such as Traefik could find them; each app has its own route"},
	{".build.platforms", "", "the image is built for the platforms of the cells that may run it"},
	{".build.secrets.[].uid .build.secrets.[].gid .build.secrets.[].mode",
		"", "write uid, gid and mode into the RUN --mount of the Dockerfile"},
	{".build.extra_hosts .build.shm_size .build.ulimits", "default", "build steps have the network and the limits of the build"},
	{".pull_refresh_after", "", "write the time into pull_policy, as in every_12h"},
	{".develop.watch.[].exec.privileged", "false", "the command has the capabilities of its service"},
	{".ipc", "private shareable", "each instance has its own shared memory; shm_size sets its size"},
	{".pid", "", "it only sees its own processes"},
	{".uts", "", "it has its own host name"},
	{".cgroup .cgroup_parent", "private", "the cell chooses the cgroup: mem_limit and cpus limit the service"},
	{".userns_mode", "private", "it runs in a user namespace, unless it is privileged"},
	{".blkio_config", "", "access to disks isn't limited"},
	{".cpu_rt_period .cpu_rt_runtime", "", "there is no real-time scheduling"},
	{".mem_reservation .deploy.resources.reservations.memory", "", "no memory is kept free for it: cells are chosen by mem_limit"},
	{".memswap_limit .mem_swappiness", "", "a service with a memory limit uses no swap"},
	{".oom_kill_disable", "", "if memory runs out, it's treated like the others"},
	{".device_cgroup_rules", "", "it can only use what is in devices"},
	{".gpus.[].options .deploy.resources.reservations.devices.[].options", "", "devices have no options"},
	{".volumes.[].bind.propagation", "private rprivate", "what is mounted in the directory later appears after a restart"},
	{".mac_address .networks.*.mac_address .networks.*.link_local_ips .networks.*.interface_name",
		"eth0", "it gets one network interface, eth0, with other addresses"},
	{".networks.*.ipv6_address networks.*.enable_ipv6", "", "services have IPv4 addresses"},
	{".networks.*.driver_opts networks.*.driver_opts .networks.*.use_service_name_alias", "true", "the private network has no such options"},
	{"networks.*.driver", "bridge overlay default", "services get no addresses in your own network: it reaches their published ports"},
	{"networks.*.ipam", "default map[driver:default]",
		"services get addresses in 10.0.0.0/8: change settings that name the range, such as trusted proxies"},
}

// refusals are unsupported attributes that would change a service's behavior, each with an alternative.
var refusals = []struct{ attributes, advice string }{
	{".use_api_socket", "there is no Docker here: 'ltc token add NAME' creates a token for the API of Lattice"},
	{".models", "run the model as a service"},
	{".volumes.[].image", "make it a separate volume"},
	{".build.ssh", "builds can't use your local SSH keys: first clone what the build needs into its context"},
	{".build.privileged .build.entitlements", "build steps get no privileges on a cell"},
	{"secrets.*.driver secrets.*.driver_opts secrets.*.template_driver configs.*.template_driver",
		"only Swarm has it: use file or environment"},
}

// supported returns the paths of all attributes that the converter handles.
func supported() []tree.Path {
	var paths []tree.Path
	for a := range strings.FieldsSeq(converted) {
		paths = append(paths, pattern(a))
		if strings.HasPrefix(a, ".") {
			paths = append(paths, tree.Path("jobs.*"+a))
		}
	}
	return paths
}

// pattern returns the path of an attribute in the lists.
func pattern(attribute string) tree.Path {
	if strings.HasPrefix(attribute, ".") {
		attribute = "services.*" + attribute
	}
	return tree.Path(attribute)
}

// contains reports whether any of the attributes is path or a parent of path.
func contains(attributes string, path tree.Path) bool {
	parts := path.Parts()
	for a := range strings.FieldsSeq(attributes) {
		p := pattern(a)
		if n := len(p.Parts()); n <= len(parts) && tree.NewPath(parts[:n]...).Matches(p) {
			return true
		}
	}
	return false
}

// judge classifies an attribute that isn't converted. note describes any difference that matters, and refusal gives an
// alternative if the service can't do without the attribute.
func judge(f loader.UnsupportedAttribute) (note, refusal string) {
	f.Path = asService(f.Path)
	if contains(harmless, f.Path) {
		return "", ""
	}

	value := fmt.Sprint(f.Value)
	switch {
	case f.Path.Matches("services.*.umask"):
		return judgeUmask(value)
	case contains(".pre_start", f.Path):
		return "", "a hook only has image, command, user, working_dir and environment: set the rest for its service"
	case f.Path.Matches("services.*.storage_opt.size"): // the specification names no options
		return "", ""
	case f.Path.Matches("services.*.storage_opt.*"):
		return "", "the only storage option is size"
	case f.Path.Matches("services.*.pid") && strings.Contains(value, ":"):
		return "", "services don't see the processes of others: run both programs in one container"
	}

	for _, d := range differences {
		if contains(d.attributes, f.Path) {
			same := append(strings.Fields(d.same), "", "<nil>", "map[]", "[]")
			if f.Value == 0 || slices.Contains(same, value) || (value == "false" && !slices.Contains(same, "true")) {
				return "", ""
			}
			return d.why, ""
		}
	}

	for _, r := range refusals {
		if contains(r.attributes, f.Path) {
			return "", r.advice
		}
	}
	return "", unknownAttribute
}

// asService returns the path that an attribute of a job would have in a service. Other paths are unchanged.
func asService(path tree.Path) tree.Path {
	if rest, isOfJob := strings.CutPrefix(string(path), "jobs."); isOfJob {
		return tree.Path("services." + rest)
	}
	return path
}

// unknownAttribute is the advice for attributes that are in no list.
const unknownAttribute = "not supported"

// serviceOf returns the service that contains the attribute, or "".
func serviceOf(f loader.UnsupportedAttribute) string {
	if parts := asService(f.Path).Parts(); len(parts) > 1 && parts[0] == "services" {
		return strings.ReplaceAll(parts[1], "👻", ".") // the loader's placeholder for a dot in a name
	}
	return ""
}

// nameOf returns the attribute's name, relative to the enclosing service, if any.
func nameOf(f loader.UnsupportedAttribute) string {
	parts := f.Path.Parts()
	if serviceOf(f) != "" {
		parts = parts[2:]
	}
	parts = slices.DeleteFunc(parts, func(p string) bool { return p == tree.PathMatchList })
	return strings.ReplaceAll(strings.Join(parts, "."), "👻", ".")
}
