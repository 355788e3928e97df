// Package logship stores the logs of a cell's instances on disk and ships them to the brain. The disk space is limited;
// lines stay on disk until delivered.
//
// Each log has a directory named after the log's GUID:
//
//	LOGROOT/GUID/meta                       owner and size limit of the log
//	LOGROOT/GUID/00000000000000000001.log   segment whose first line has Seq 1
//	LOGROOT/GUID/00000000000000052013.log   next segment; the oldest are dropped first
//
// Lines are encoded with logcodec.Append, also in meta. In segments, the fields that are in meta are empty. A single
// process appends to a log with a Writer, which drops the oldest segment when the log is full. Nothing is synced: lines
// survive a crash of the process, but not of the machine, which also ends the containers. An incomplete last line is
// cut off when the log is opened again; a Reader ignores such a line until the newline arrives.
//
// A Shipper delivers all logs under LOGROOT. The Shipper stores no positions, but asks the brain for the last line
// received and continues from there. Of the delivered lines, only the newest stay on disk. On the brain's own machine,
// a Deferral puts the delivery off while nobody reads.
//
// Start reading at Writer for the cell's side of a log, and at Shipper for the delivery.
package logship
