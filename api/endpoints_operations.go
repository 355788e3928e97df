package api

import (
	"slices"

	"lattice/app"
)

// OperationHeader is in the response of a request that runs an operation, and has the operation's ID. An upload, whose response only
// comes at its end, has it in the request.
const OperationHeader = "Lattice-Operation"

// DetachHeader, with the value true, says that a client knows OutputLine. A brain of version 0.4.0 also needs it to go on with an
// operation whose client has left.
const DetachHeader = "Lattice-Detach"

// An OutputLine is a line of an operation's output. It can come before any other value in the stream of a request that runs one.
type OutputLine struct {
	Line string `json:"output_line"` // a warning begins with "warning: "
}

// The endpoints for operations.
var (
	ListOperations = declare[None, []app.Operation]("cluster.listOperations", "GET /operations", Operation{
		Role:  Viewers,
		Scope: ByFilter,
		Summary: "List the operations, such as deploys, backups and restores. A request that starts one responds with its ID in the header " +
			"`Lattice-Operation`. The operation goes on without its connection. If the request has the header `Lattice-Detach: true`, " +
			"its stream can have additional lines with the single field `output_line`.",
		Returns: "The open operations and the last ones that have ended, newest first, without their output.",
	}).filtered(func(who app.Principal, all []app.Operation) []app.Operation {
		return slices.DeleteFunc(slices.Clone(all), func(o app.Operation) bool { return !o.IsVisibleTo(who) })
	})
	GetOperation = declare[None, app.Operation]("cluster.getOperation", "GET /operations/:id", Operation{
		Role:    Viewers,
		Scope:   ByOperation,
		Summary: "Get an operation",
		Returns: "The operation.",
		Params:  []Param{watchParam},
	})
	CancelOperation = declare[None, None]("cluster.cancelOperation", "POST /operations/:id/cancel", Operation{
		Role:    Editors,
		Scope:   ByOperation,
		Summary: "Cancel an operation",
		Returns: "The operation stops, and undoes what it can. The error is `conflict` if it has ended.",
	})
)
