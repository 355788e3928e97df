package server

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
)

// snapshotTimeout is the maximum duration of a snapshot download. During a download, the store can't free the disk
// space of replaced data.
const snapshotTimeout = 5 * time.Minute

// Store is the store of the desired state.
type Store interface {
	// Snapshot writes a consistent copy of the store.
	Snapshot(w io.Writer) error
}

func (s *server) snapshot(c *gin.Context) {
	if err := http.NewResponseController(c.Writer).SetWriteDeadline(time.Now().Add(snapshotTimeout)); err != nil {
		s.respondError(c, fmt.Errorf("set write deadline: %w", err))
		return
	}

	c.Header("Content-Type", "application/octet-stream")
	switch err := s.cfg.Store.Snapshot(c.Writer); {
	case err == nil:
	case !c.Writer.Written():
		s.respondError(c, err)
	default:
		s.cfg.Log.Warn("sending snapshot failed", "err", err)
		panic(http.ErrAbortHandler) // the client must notice that the download is incomplete
	}
}
