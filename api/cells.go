package api

import (
	"lattice/app"
)

// CellStatus is a cell with instance counts.
type CellStatus struct {
	app.Cell
	Running int `json:"running"` // running instances
	Claimed int `json:"claimed"` // instances placed here but not running yet
}

// A DrainRequest moves all instances off a cell.
type DrainRequest struct {
	MaxInFlight int `json:"max_in_flight,omitempty"` // instances moved at the same time; 0: app.DefaultDrainInFlight
}

// RebalanceRequest is the body of POST /rebalance.
type RebalanceRequest struct {
	MaxInFlight int `json:"max_in_flight,omitempty"` // instances moved at the same time; 0: app.DefaultRebalanceInFlight
}

// A StraysRequest selects strays.
type StraysRequest struct {
	App string `json:"app"` // name of their app; empty: all strays
}

// A ForgetPathRequest releases the apps of a project from the cell that has their data in a host path.
type ForgetPathRequest struct {
	Path string `json:"path"` // clean and absolute; subdirectories and files are included
	Cell string `json:"cell"` // the cell that has the data
}
