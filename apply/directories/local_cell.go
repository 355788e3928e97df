package directories

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// A localCell is a cell of the cluster on this machine, with a connection to its socket.
type localCell struct {
	app.Cell
	conn   net.Conn
	admin  bool // the user is an admin of the cluster
	isOnly bool // the cluster has no other cell
}

const (
	firstReportTimeout = 3 * time.Second // of a cell that has just started, or whose brain has
	grantTimeout       = 30 * time.Second
)

// HasLocalCell reports whether the services have directories, and a cell of the cluster runs on the machine that has them.
func (l Layout) HasLocalCell() bool { return l.local.cell != "" }

// findLocalCell returns nil if no cell runs on this machine. The caller must close its connection.
func findLocalCell(ctx context.Context, e *apply.Env) (*localCell, error) {
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		cells, err := e.Brain.Cells(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the cells: %w", err)
		}

		for _, c := range cells {
			if !strings.HasPrefix(c.HostResources.Socket, "@lattice-grants-") { // a cell must not make us talk to other programs
				continue
			}

			conn, err := net.DialTimeout("unix", c.HostResources.Socket, time.Second)
			if err != nil {
				continue
			}

			user, err := e.Brain.Session(ctx)
			if err != nil {
				conn.Close()
				return nil, fmt.Errorf("ask for your role: %w", err)
			}
			return &localCell{Cell: c.Cell, conn: conn, admin: user.Role == "admin", isOnly: len(cells) == 1}, nil
		}

		silent := func(c api.CellStatus) bool { return c.State == app.CellAlive && c.HostStatus == nil }
		if !slices.ContainsFunc(cells, silent) || time.Since(start) > firstReportTimeout {
			return nil, nil
		}
	}
}

// grant returns the volume that mounts a bind, with Path unset, or the reason for a refusal.
func (c *localCell) grant(reader *safefs.Reader, project string, b manifest.Bind) (v app.Volume, refusal string, err error) {
	r := app.GrantRequest{Project: project, Dir: localpath.WithoutLinks(b.Dir), ReadOnly: b.ReadOnly}
	if r.Source, err = reader.Resolve(b.Source); err != nil {
		return v, "", apply.Fail(apply.BadInput, err)
	}
	// The cell only knows the home directories in /etc/passwd.
	if home, err := os.UserHomeDir(); err == nil && localpath.IsBelow(localpath.WithoutLinks(home), r.Source) {
		return v, r.Source + " is or contains your home directory", nil
	}
	if r.Inode, err = inodeOf(r.Dir); err != nil {
		return v, "", apply.Fail(apply.BadFile, err)
	}

	response, err := c.ask(r)
	if err != nil {
		return v, "", fmt.Errorf("ask cell %s for %s: %w", c.ID, b.Name(), err)
	}
	return app.Volume{Source: r.Source, ReadOnly: b.ReadOnly, Grant: response.Grant}, response.Refusal, nil
}

// ask sends a request to the cell, and returns its response.
func (c *localCell) ask(r app.GrantRequest) (response app.GrantResponse, err error) {
	if err := c.conn.SetDeadline(time.Now().Add(grantTimeout)); err != nil {
		return response, err
	}
	if err := json.NewEncoder(c.conn).Encode(r); err != nil {
		return response, err
	}
	err = json.NewDecoder(c.conn).Decode(&response)
	return response, err
}
