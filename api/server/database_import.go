package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/operations"
)

var errDumpCutOff = errors.New("the connection was lost before all of the dump had arrived")

func (s *server) importDatabase(c *gin.Context, _ api.None) (w work[api.DatabaseImportResult], err error) {
	name := c.Param("name")
	r := api.DatabaseImport{Database: c.Query("database"), Undo: boolQuery(c, "undo"), Inexact: boolQuery(c, "inexact")}
	if r.Index, err = indexQuery(c); err != nil {
		return w, err
	}
	if _, err := s.cfg.Apps.Status(name); err != nil {
		return w, err
	}

	dump := newDuplexBody(c)
	connected := c.Request.Context()
	w.Spec = operations.Spec{Kind: app.OperationImport, Projects: []string{app.ProjectOf(name)}, Subject: "database " + name}
	w.ClaimsLate = true
	w.cleanUp = dump.close
	w.run = func(ctx context.Context, _ func(api.DatabaseImportResult)) (api.DatabaseImportResult, error) {
		kept, err := s.cfg.Databases.Import(ctx, name, r, readerFunc(func(p []byte) (int, error) {
			n, err := dump.Read(p)
			if err != nil && err != io.EOF && connected.Err() != nil {
				operations.FromContext(ctx).Interrupt(errDumpCutOff)
			}
			return n, err
		}))
		return api.DatabaseImportResult{Kept: kept}, err
	}
	return w, nil
}

// A duplexBody is the archiveOf a request whose response has already begun. Another goroutine than the handler's can read it.
type duplexBody struct {
	conn     *http.ResponseController
	isClosed atomic.Bool

	reading sync.Mutex // held during a read
	archive io.Reader
}

func newDuplexBody(c *gin.Context) *duplexBody {
	b := &duplexBody{conn: http.NewResponseController(c.Writer), archive: archiveOf(c)}
	_ = b.conn.EnableFullDuplex()   // only HTTP/1 needs it
	c.Header("Connection", "close") // a part of the body may stay unread
	return b
}

func (b *duplexBody) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()

	if b.isClosed.Load() {
		return 0, io.ErrClosedPipe
	}
	return b.archive.Read(p)
}

// close ends a read that is under way, and refuses further ones. The handler must call it before it returns.
func (b *duplexBody) close() {
	b.isClosed.Store(true)
	for !b.reading.TryLock() {
		_ = b.conn.SetReadDeadline(time.Now()) // again and again, because each read sets its own deadline
		time.Sleep(10 * time.Millisecond)
	}
	b.reading.Unlock()
}
