// Package logship stores the logs of a cell's instances on disk and ships them
// to the brain. The disk space is limited; lines stay there until the brain has
// them.
//
// Each log has its own directory, named by its GUID:
//
//	LOGROOT/GUID/meta                       owner and size limit of the log
//	LOGROOT/GUID/00000000000000000001.log   segment whose first line has Seq 1
//	LOGROOT/GUID/00000000000000052013.log   next segment; the oldest are dropped first
//
// Lines are encoded with logcodec.Append, also in meta. In segments, the
// fields that are in meta are empty. A single process appends to a log with a
// Writer, which drops the oldest segment when the log is full. Nothing is
// synced: lines survive a crash of the process, but not of the machine, which
// also ends the containers. An incomplete last line is cut off when the log is
// opened again; a Reader ignores it until its newline is there.
//
// A Shipper delivers all logs under LOGROOT. It stores no positions: it asks
// the brain which lines it has, and continues from there. Of those, it leaves
// only the newest on disk.
//
// Start reading at Writer for the cell's side of a log, and at Shipper for the
// delivery.
package logship
