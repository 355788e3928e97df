package api

import "lattice/app"

// Info is general information about the brain.
type Info struct {
	Version   string `json:"version"`
	Domain    string `json:"domain"`              // apps are reachable at NAME.Domain
	RouterURL string `json:"router_url"`          // http://DOMAIN[:PORT]
	HTTPSURL  string `json:"https_url,omitempty"` // https://DOMAIN[:PORT]; empty: no HTTPS
	AppsCA    string `json:"apps_ca,omitempty"`   // CA certificate (PEM) for HTTPS to hosts under Domain
	Cluster   string `json:"cluster"`             // ID of the store
	SSH       *SSH   `json:"ssh,omitempty"`

	APIURL          string   `json:"api_url,omitempty"`          // https://IP:PORT, at which other machines reach the API
	AppsURL         string   `json:"apps_url,omitempty"`         // HTTPSURL if the default hosts of apps have a certificate, else RouterURL
	DashboardURL    string   `json:"dashboard_url,omitempty"`    // has a certificate from ACME or a file; empty: there is none
	RouterAddresses []string `json:"router_addresses,omitempty"` // the IP addresses that the host names of apps should resolve to

	// IsLocalOnly means that other machines can reach neither the API nor the apps. The setting `bind` changes that.
	IsLocalOnly bool `json:"local_only,omitempty"`

	// Protocol is the protocol number of the brain's version.
	Protocol app.PeerProtocol `json:"protocol,omitempty"`

	// ReservedPorts lists the ports that TCP and UDP routes can't have, with the purpose of each.
	ReservedPorts map[int]string `json:"reserved_ports,omitempty"`

	// RouterPorts are the HTTP router's ports. Several apps can have TCP routes on these ports.
	RouterPorts []int `json:"router_ports,omitempty"`

	// BackupsOn is the name of the brain whose own disk holds the backups of volumes, or empty if backups are stored
	// elsewhere.
	BackupsOn string `json:"backups_on,omitempty"`
}

// SSH describes the SSH port, if enabled.
type SSH struct {
	Port        int    `json:"port"`
	HostKey     string `json:"host_key"`    // as in a known_hosts file, without the host
	Fingerprint string `json:"fingerprint"` // of the host key: SHA256:…
}

// Settings are options of the whole cluster, by the names of their flags: bind, domain, dashboard-host, api-allow, proxies, acme-url,
// acme-email, acme-ca, acme-dns, acme-dns-credentials and acme-dns-resolver. In a change, an empty value restores the default.
type Settings map[string]string
