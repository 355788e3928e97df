package app

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Limits for log drains.
const (
	MaxLogDrains        = 100 // in a project: each has a connection and reads all lines
	MaxLogDrainHeaders  = 20
	maxLogDrainKeyBytes = 64 << 10 // CA and ClientCert
)

// A LogDrain forwards log lines to a receiver outside of the cluster.
type LogDrain struct {
	Name string `json:"name"` // unique: NAME or NAME.PROJECT

	// Apps lists the unique names of the apps and tasks whose lines are forwarded. All must be in the drain's project;
	// an empty list means the whole project.
	Apps        []string `json:"apps,omitempty"`
	AllProjects bool     `json:"all_projects,omitempty"` // all apps and tasks of the cluster; Apps is empty

	// ApplySet names the set of apps whose `ltc apply` created the drain. A later apply removes the drain if the files
	// no longer have it. The name is empty for a drain that was added by hand.
	ApplySet string `json:"set,omitempty"`

	// Restricted is set by the brain unless an admin has set the receiver: the drain then follows the project's rules
	// for outgoing connections.
	Restricted bool `json:"restricted,omitempty"`

	Owner Owner `json:"owner,omitzero"` // set by the brain; the drain is removed when this user loses the necessary rights

	LogReceiver
}

// A LogReceiver is where a LogDrain sends lines.
type LogReceiver struct {
	// URL is syslog://HOST[:514], syslog-tls://HOST[:6514], syslog-udp://HOST[:514], or an http or https address.
	URL     string            `json:"url" secret:"url"`
	Format  LogFormat         `json:"format,omitempty"`                 // inferred from the URL if empty
	Headers map[string]string `json:"headers,omitempty" secret:"value"` // of HTTP requests
	// CA holds the PEM certificates used to verify the receiver. The default is the system's CAs.
	CA         string `json:"ca,omitempty"`
	ClientCert string `json:"client_cert,omitempty" secret:"value"` // certificate and key in PEM that the receiver asks for
	Insecure   bool   `json:"insecure,omitempty"`                   // don't verify the receiver's certificate
}

// A LogFormat is how a LogReceiver wants to get lines.
type LogFormat string

// Formats of log lines.
const (
	LogSyslog        LogFormat = "syslog"         // RFC 5424, over TCP with octet counting
	LogSyslogNewline LogFormat = "syslog-newline" // like LogSyslog, but over TCP each message ends with a newline
	LogJSON          LogFormat = "json"           // a LogLine as JSON on each line
	LogOTLP          LogFormat = "otlp"           // OpenTelemetry, protobuf over HTTP
	LogLoki          LogFormat = "loki"           // Loki's push API
)

// A LogDrainStatus is a log drain with delivery statistics. Secrets are hidden.
type LogDrainStatus struct {
	LogDrain
	Sent      uint64    `json:"sent"`                // lines that the receiver took
	Dropped   uint64    `json:"dropped"`             // lines that the receiver will never get
	DroppedAt time.Time `json:"dropped_at,omitzero"` // when lines were last dropped
	Reason    string    `json:"reason,omitempty"`    // why lines were dropped the last time
	Problem   string    `json:"problem,omitempty"`   // why lines are being held up; empty if delivery works
	WaitsFrom time.Time `json:"waits_from,omitzero"` // time of the oldest line that has to wait
}

// A StoredLogDrain is a log drain in the store.
type StoredLogDrain struct {
	LogDrain         // with secrets hidden
	Encrypted []byte `json:"sealed"` // the LogReceiver as JSON
}

// WithDefaults returns d with the apps sorted and the default format inferred from the URL.
func (d LogDrain) WithDefaults() LogDrain {
	d.Apps = slices.Clone(d.Apps)
	slices.Sort(d.Apps)
	d.Apps = slices.Compact(d.Apps)

	if u, err := url.Parse(d.URL); err == nil && d.Format == "" {
		switch path := strings.TrimSuffix(u.Path, "/"); {
		case strings.HasPrefix(u.Scheme, "syslog"):
			d.Format = LogSyslog
		case strings.HasSuffix(path, "/loki/api/v1/push"):
			d.Format = LogLoki
		case strings.HasSuffix(path, "/v1/logs"):
			d.Format = LogOTLP
		default:
			d.Format = LogJSON
		}
	}

	return d
}

// Forwards reports whether d forwards the lines of an app or task.
func (d LogDrain) Forwards(name string) bool {
	if name == DebugLogApp {
		return false
	}
	project := ProjectOf(d.Name)
	return d.AllProjects || (project == ProjectOf(name) && (len(d.Apps) == 0 || slices.Contains(d.Apps, name)))
}

// Equal reports whether d and o do the same with the same receiver.
func (d LogDrain) Equal(o LogDrain) bool {
	return d.Name == o.Name && slices.Equal(d.Apps, o.Apps) && d.AllProjects == o.AllProjects && d.ApplySet == o.ApplySet &&
		d.URL == o.URL && d.Format == o.Format && maps.Equal(d.Headers, o.Headers) &&
		d.CA == o.CA && d.ClientCert == o.ClientCert && d.Insecure == o.Insecure
}

// Validate returns an ErrInvalid, free of secrets, if d can't be used. Call WithDefaults first.
func (d LogDrain) Validate() error {
	var p problems
	name, project := SplitName(d.Name)
	if !isDNSLabel(name) || !isDNSLabel(project) || JoinName(name, project) != d.Name {
		p.add("invalid name %s of a log drain: use a-z, 0-9 and hyphens, and .PROJECT for a project other than %s", quote(d.Name), DefaultProject)
	}
	if d.AllProjects && len(d.Apps) > 0 {
		p.add("log drain %s can't be both for all projects and for some apps", quote(d.Name))
	}

	for _, of := range d.Apps {
		if ProjectOf(of) != project {
			p.add("%s isn't in the project %s of the log drain: add another one in its project", quote(of), project)
		}
	}

	d.LogReceiver.validate(&p)
	return p.err()
}

func (r LogReceiver) validate(p *problems) {
	u, err := url.Parse(r.URL)
	if err != nil || len(r.URL) > MaxURLBytes || u.Hostname() == "" || u.Fragment != "" {
		p.add("invalid URL of a log drain: use syslog://HOST, syslog-tls://HOST, syslog-udp://HOST or https://HOST/PATH")
		return
	}

	formats := []LogFormat{LogJSON, LogOTLP, LogLoki}
	switch u.Scheme {
	case "https", "http":
	case "syslog", "syslog-tls", "syslog-udp":
		formats = []LogFormat{LogSyslog, LogSyslogNewline}
		if strings.Trim(u.Path, "/")+u.RawQuery != "" || u.User != nil {
			p.add("the URL of a syslog drain must be only %s://HOST:PORT", u.Scheme)
		}
		if len(r.Headers) > 0 {
			p.add("headers are only for drains with https://")
		}
	default:
		p.add("unknown scheme %s of the log drain: use syslog, syslog-tls, syslog-udp or https", quote(u.Scheme))
		return
	}

	if !slices.Contains(formats, r.Format) {
		p.add("%s:// can't be used with the format %s: use %s", u.Scheme, quote(string(r.Format)), joinFormats(formats))
	}
	if u.Scheme != "https" && u.Scheme != "syslog-tls" && (r.CA != "" || r.ClientCert != "" || r.Insecure) {
		p.add("%s:// has no certificates: use syslog-tls:// or https://", u.Scheme)
	}
	if len(r.CA) > maxLogDrainKeyBytes || len(r.ClientCert) > maxLogDrainKeyBytes {
		p.add("the certificates of the log drain have more than %d KiB", maxLogDrainKeyBytes>>10)
	}
	if len(r.Headers) > MaxLogDrainHeaders {
		p.add("too many headers: %d (maximum %d)", len(r.Headers), MaxLogDrainHeaders)
	}

	for name, value := range r.Headers {
		if name == "" || strings.ContainsFunc(name, func(c rune) bool { return (!isAlnum(byte(c|0x20)) && c != '-' && c != '_') || c > '~' }) {
			p.add("invalid header name %s: use letters, digits and hyphens", quote(name))
		} else if len(value) > MaxURLBytes || strings.ContainsFunc(value, isControl) {
			p.add("header %s: the value is longer than %d bytes or contains control characters", name, MaxURLBytes)
		}
	}
}

func joinFormats(all []LogFormat) string {
	names := make([]string, len(all))
	for i, f := range all {
		names[i] = string(f)
	}
	return strings.Join(names, ", ")
}

// SyslogAddress returns how a receiver with a syslog URL is reached: the network, tcp or udp, and
// HOST:PORT.
func (r LogReceiver) SyslogAddress() (network, address string, encrypted bool) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return "", "", false // it isn't valid
	}

	network, port := "tcp", "514"
	switch u.Scheme {
	case "syslog-udp":
		network = "udp"
	case "syslog-tls":
		encrypted = true
		port = "6514"
	}
	return network, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)), encrypted
}
