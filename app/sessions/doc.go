// Package sessions defines the protocol of sessions: framed connections to a cell that carry a command, a file copy, a
// forwarded port or the data of a volume.
//
// Start reading at Request and Conn. Package exec pairs the two ends, and api/wsconn carries the frames.
package sessions
