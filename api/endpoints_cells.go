package api

import (
	"net/http"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/app/wire"
)

// The endpoints for cells and brains.
var (
	ListCells = declare[None, []CellStatus]("cells.listCells", "GET /cells", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Deploys: true,
		Params:  []Param{watchParam},
		Summary: "List cells",
		Returns: "The cells, sorted by ID.",
	})
	DrainCell = declare[DrainRequest, None]("cells.drainCell", "PUT /cells/:id/drain", Operation{
		Role:    AdminsOrOwnCell,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Summary: "Move all instances off a cell",
		Returns: "The drain has started.",
	})
	UndrainCell = declare[None, None]("cells.undrainCell", "DELETE /cells/:id/drain", Operation{
		Role:    AdminsOrOwnCell,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Summary: "Let a drained cell run instances again",
		Returns: "The drain has ended.",
	})
	RevokeCell = declare[None, CellRevocation]("cells.revokeCell", "POST /cells/:id/revoke", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Audit:   OwnEvent,
		Summary: "Remove a cell from the cluster",
		Returns: "What was revoked.",
	})
	GetRebalance = declare[None, app.RebalanceStatus]("cells.getRebalance", "GET /rebalance", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "Get the moves that would balance the cells",
		Returns: "What rebalancing would move, or still has to move.",
	}).filtered(visibleMoves)
	StartRebalance = declare[RebalanceRequest, app.RebalanceStatus]("cells.startRebalance", "POST /rebalance", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Start rebalancing",
		Returns: "The moves, which continue after the response.",
	})
	StopRebalance = declare[None, None]("cells.stopRebalance", "DELETE /rebalance", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Stop rebalancing",
		Returns: "The remaining moves were canceled.",
	})
	ListStrays = declare[None, []app.Instance]("cells.listStrays", "GET /strays", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List strays. A stray is a running container whose app the brain doesn't know.",
		Returns: "The strays, sorted by cell.",
	}).filtered(byName(func(v app.Instance) string { return v.App }))
	AdoptStrays = declare[StraysRequest, []app.Instance]("cells.adoptStrays", "POST /strays/adopt", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Adopt strays",
		Returns: "The instances that are now managed.",
	})
	DiscardStrays = declare[StraysRequest, []app.Instance]("cells.discardStrays", "POST /strays/discard", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Stop strays",
		Returns: "The instances that will stop.",
	})
	ListBrains = declare[None, []app.Brain]("cells.listBrains", "GET /brains", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "List the brains",
		Returns: "The brains, sorted by name.",
	})
	JoinBrain = declare[BrainJoinRequest, BrainJoinResponse]("cells.joinBrain", "POST /brains", Operation{
		Role:    JoinTokens,
		Scope:   WholeCluster,
		Summary: "Join the cluster as a brain, with a join token for a brain",
		Returns: "The brain's credentials.",
	})
	RemoveBrain = declare[None, None]("cells.removeBrain", "DELETE /brains/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Remove a brain",
		Returns: "The removal has begun. It is done when the brain isn't listed.",
	})
	ListJoinTokens = declare[None, []JoinTokenStatus]("cells.listJoinTokens", "GET /tokens", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "List join tokens",
		Returns: "The join tokens, oldest first.",
	})
	CreateJoinToken = declare[JoinTokenRequest, NewJoinToken]("cells.createJoinToken", "POST /tokens", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Status:  http.StatusCreated,
		Summary: "Create a join token",
		Returns: "The new token.",
	})
	DownloadForJoin = declare[None, None]("cells.downloadForJoin", "GET /join/binary/:arch", Operation{
		Role:     JoinTokens,
		Scope:    WholeCluster,
		Produces: Binary,
		Summary:  "Download Lattice for a machine that is about to join",
		Returns:  "The binary for Linux.",
		Params:   []Param{param[string](InResponse, "ETag", "The file's SHA-256 in hex, in quotes.")},
	})
	RevokeJoinToken = declare[None, None]("cells.revokeJoinToken", "DELETE /tokens/:id", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Revoke a join token",
		Returns: "The token was revoked. Cells that have joined stay.",
	})
	RotateGossipKey = declare[None, GossipKeyRotation]("cells.rotateGossipKey", "POST /gossip/rotate", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Replace the gossip key. The response arrives when all reachable cells use the new key.",
		Returns: "Which cells have the new key.",
	})
)

// The endpoints that cells use.
var (
	JoinCell = declare[JoinRequest, JoinResponse]("cell-protocol.joinCell", "POST /join", Operation{
		Role:    JoinTokens,
		Scope:   WholeCluster,
		Summary: "Join the cluster",
		Returns: "The cell's credentials.",
	})
	RenewCertificate = declare[CertificateRenewal, CertificateRenewal](
		"cell-protocol.renewCertificate", "POST /cells/:id/certificate", Operation{
			Role:    OwnCell,
			Scope:   WholeCluster,
			Summary: "Renew a cell's certificate",
			Returns: "The new certificate.",
		})
	RenewExpiredCertificate = declare[LateRenewal, CertificateRenewal](
		"cell-protocol.renewExpiredCertificate", "POST /cells/:id/late-renewal", Operation{
			Role:    Anyone,
			Scope:   WholeCluster,
			Audit:   OwnEvent,
			Summary: "Renew a cell's expired certificate, with a signature by its key",
			Returns: "The new certificate.",
		})
	WatchMembership = declare[None, Membership]("cell-protocol.watchMembership", "GET /cells/:id/membership", Operation{
		Role:     OwnCell,
		Scope:    WholeCluster,
		Produces: JSONLines,
		Summary:  "Watch gossip keys and members",
		Returns:  "A stream with the membership, at once and after every change.",
	})
	ConfirmKeyring = declare[KeyringConfirmation, None]("cell-protocol.confirmKeyring", "POST /cells/:id/ring", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Audit:   Unaudited,
		Summary: "Confirm a gossip keyring",
		Returns: "The brain has recorded it.",
	})
	WatchDesiredState = declare[None, wire.CellDesiredState]("cell-protocol.watchDesiredState", "GET /cells/:id/work", Operation{
		Role:     OwnCell,
		Scope:    WholeCluster,
		Produces: JSONLines,
		Summary:  "Watch a cell's desired state",
		Returns:  "A stream with the whole desired state, at once and after every change.",
	})
	SendReport = declare[wire.CellReport, None]("cell-protocol.sendReport", "POST /cells/:id/report", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Audit:   Unaudited,
		Summary: "Report a cell's instances",
		Returns: "The report was accepted.",
	})
	SendUsageReport = declare[wire.CellReport, None]("cell-protocol.sendUsageReport", "PATCH /cells/:id/report", Operation{
		Role:  OwnCell,
		Scope: WholeCluster,
		Audit: Unaudited,
		Summary: "Report only the usage of a cell's instances. The report has `usage` instead of `instances`. The error is `conflict` if the " +
			"brain needs a full report.",
		Returns: "The report was accepted.",
	})
	WatchRoutes = declare[None, wire.RouteUpdate]("cell-protocol.watchRoutes", "GET /cells/:id/routing", Operation{
		Role:     OwnCell,
		Scope:    WholeCluster,
		Produces: JSONLines,
		Summary:  "Watch the route table",
		Returns:  "A stream with the whole table and then its changes. None are skipped.",
	})
	SendRouterReport = declare[wire.RouterReport, None]("cell-protocol.sendRouterReport", "POST /cells/:id/router", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Audit:   Unaudited,
		Summary: "Report the state of a cell's router",
		Returns: "The report was accepted.",
	})
	ShareACME = declare[wire.ACMERequest, wire.ACMEResponse]("cell-protocol.shareACME", "POST /cells/:id/acme", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Audit:   Unaudited,
		Summary: "Read, write or lock the ACME certificates that routers share",
		Returns: "The result of the operation.",
	})
	IssueAppsCertificate = declare[CertificateRenewal, CertificateRenewal](
		"cell-protocol.issueAppsCertificate", "POST /cells/:id/apps-certificate", Operation{
			Role:    OwnCell,
			Scope:   WholeCluster,
			Audit:   Unaudited,
			Summary: "Get a certificate for the host names of apps",
			Returns: "The new certificate.",
		})
	GetSecretContent = declare[None, SecretContent]("cell-protocol.getSecretContent", "GET /cells/:id/secrets/:secret", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Summary: "Get a secret that an instance on the cell uses",
		Returns: "The secret's content.",
		Params:  []Param{param[string](InQuery, "version", "The version of the secret that the instance uses.")},
	})
	WatchPendingSessions = declare[None, []sessions.Pending]("cell-protocol.watchPendingSessions", "GET /cells/:id/sessions", Operation{
		Role:     OwnCell,
		Scope:    WholeCluster,
		Produces: JSONLines,
		Summary:  "Watch the sessions that wait for a cell",
		Returns:  "A stream with all waiting sessions, at once and after every change.",
	})
	ConnectSession = declare[None, None]("cell-protocol.connectSession", "GET /cells/:id/sessions/:session", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Status:  http.StatusSwitchingProtocols,
		Summary: "Connect the cell's end of a session",
		Returns: "A WebSocket with the frames of a session. See Sessions in the introduction.",
	})
	SendLogs = declare[None, None]("cell-protocol.sendLogs", "POST /cells/:id/logs", Operation{
		Role:     OwnCell,
		Scope:    WholeCluster,
		Audit:    Unaudited,
		Consumes: "text/plain",
		Summary: "Send log lines. Each line has nine tab-separated fields: app, index, GUID, sequence number, time in Unix nanoseconds, " +
			"stream, source, `+` if it is partial, and text.",
		Returns: "The lines were stored.",
	})
	GetLogCursors = declare[[]string, map[string]uint64]("cell-protocol.getLogCursors", "POST /cells/:id/log-cursors", Operation{
		Role:    OwnCell,
		Scope:   WholeCluster,
		Audit:   Unaudited,
		Summary: "Ask which log lines the brain has. The body lists the GUIDs of containers.",
		Returns: "The last sequence number for each GUID that the brain knows.",
	})
)
