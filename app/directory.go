package app

import (
	"path"
	"slices"
	"strings"
)

// A Grant lets a project's apps mount a file or directory of a Compose project on a particular cell, without
// --allow-path. The cell issues the grant to a local user who can write there, and checks the grant at every container
// start.
type Grant struct {
	Dir  string `json:"project_directory"` // the directory that is or contains Volume.Source, with links resolved
	UID  uint32 `json:"uid"`               // the user of the host that the container's root acts as
	GID  uint32 `json:"gid"`               // the group of the host that the container's root acts as
	File bool   `json:"file,omitempty"`    // Volume.Source is a regular file

	// Proof is the cell's signature of the other fields, the project, Volume.Source and Volume.ReadOnly. The proof is
	// not a secret, being useful only to users who may enter the project's services.
	Proof string `json:"proof"`
}

// A GrantRequest asks the cell on the same machine for a Grant. Each request is sent as JSON to HostResources.Socket,
// and answered with a GrantResponse.
type GrantRequest struct {
	Project  string `json:"project"`
	Dir      string `json:"dir"`    // as in Grant
	Inode    uint64 `json:"inode"`  // of Dir; the caller may have other mounts than the cell
	Source   string `json:"source"` // a path with links resolved, which need not exist
	ReadOnly bool   `json:"read_only,omitempty"`
}

// A GrantResponse has either a Grant or a Refusal.
type GrantResponse struct {
	Grant   Grant  `json:"grant,omitzero"`
	Refusal string `json:"refusal,omitempty"` // why the grant was refused, as a clause
}

// IsGranted reports whether v is a file or directory of a Compose project on a cell's machine.
func (v Volume) IsGranted() bool { return v.Grant != Grant{} }

// HasGrants reports whether the containers mount something of a Compose project's directory.
func (s *Spec) HasGrants() bool { return slices.ContainsFunc(s.Volumes, Volume.IsGranted) }

// CheckEntry is Mounts.CheckEntry for an editor of p, as far as that can be told from the app alone.
func (p Project) CheckEntry(a App) error {
	return Mounts{Project: p}.CheckEntry(ProjectPrincipal(p.Name), &a)
}

// IsWithin reports whether a clean, absolute path is dir or is inside dir.
func IsWithin(name, dir string) bool {
	return name == dir || dir == "/" || strings.HasPrefix(name, dir+"/")
}

// proofBytes is the maximum length of Grant.Proof.
const proofBytes = 128

func (p *problems) grantAndSubpath(v Volume) {
	g := v.Grant
	if v.IsGranted() && (!v.IsHostPath() || !path.IsAbs(g.Dir) || !IsWithin(v.Source, g.Dir) || g.Proof == "" || len(g.Proof) > proofBytes) {
		p.add("volume %s has an invalid grant: run 'ltc compose up' on the machine that has it", quote(v.Source))
	}

	switch sub := v.Subpath; {
	case sub == "":
	case v.IsHostPath():
		p.add("volume %s is a path of the cell: append the subpath to it", quote(v.Source))
	case path.Clean("/"+sub) != "/"+sub || len(sub) > MaxPathBytes || strings.ContainsFunc(sub, isControl):
		p.add("invalid subpath %s of volume %s: use a relative path such as logs/web, without . and .. in it", quote(sub), quote(v.Source))
	}
}
