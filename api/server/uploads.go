package server

import (
	"cmp"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Uploads deploys directories that users send.
type Uploads interface {
	// Upload begins a deploy of a tar stream, and returns when the deploy has read the stream or has ended. The error is
	// ErrForbidden if the user can't deploy there.
	Upload(ctx context.Context, user string, r api.DeployUpload, files io.Reader) (app.Release, error)
}

func (s *server) uploadDeploy(c *gin.Context) (app.Release, error) {
	r := api.DeployUpload{Name: c.Query("name"), Compose: boolQuery(c, "compose"), Reset: boolQuery(c, "reset")}
	if c.Query("rehearse") != "" {
		r.Rehearse = new(boolQuery(c, "rehearse"))
	}

	commitTime, err := strconv.ParseInt(cmp.Or(c.Query("commit_time"), "0"), 10, 64)
	if err != nil {
		return app.Release{}, app.Invalid("invalid query parameter commit_time: give the seconds since 1970")
	}
	r.Checkout = app.Checkout{
		Commit:     c.Query("commit"),
		Subject:    c.Query("subject"),
		Modified:   boolQuery(c, "modified"),
		CommitTime: commitTime,
		Origin:     c.Query("origin"),
		Path:       c.Query("path"),
	}
	if err := r.Checkout.Validate(); err != nil {
		return app.Release{}, err
	}

	for _, word := range c.QueryArray("select") {
		if !r.Select.Parse(word) {
			return app.Release{}, app.Invalid("invalid query parameter select: use path=DIR, file=FILE, profile=NAME or target=STAGE")
		}
	}

	r.IgnoredEnv = c.QueryArray("ignored_env")
	r.LeaveData = c.QueryArray("leave_data")
	r.Branch = c.Query("branch")
	r.NoFiles = boolQuery(c, "no_files")
	r.Images = map[string]string{}
	for _, pair := range c.QueryArray("image") {
		name, image, _ := strings.Cut(pair, "=")
		r.Images[name] = image
	}

	body := archiveOf(c)
	return s.cfg.Uploads.Upload(c.Request.Context(), callerOf(c).Name, r, body)
}

func (s *server) importVolume(c *gin.Context) (app.VolumeProgress, error) {
	name := c.Param("name")
	if own := c.Query("volume"); own != "" {
		name += "/" + own
	}
	key, err := app.ParseVolumeKey(name)
	if err != nil {
		return app.VolumeProgress{}, err
	}

	r := api.VolumeImport{Volume: key, Cell: c.Query("cell"), Replace: boolQuery(c, "replace")}
	id := c.GetHeader(api.OperationHeader)
	if _, isUsed := s.cfg.Operations.Get(id); isUsed || (id != "" && !app.IsOperationID(id)) {
		return app.VolumeProgress{}, app.Invalid("%.40q can't be the ID of the operation: choose 12 random hexadecimal digits", id)
	}

	body := archiveOf(c)
	return inTurn(c, &s.limits.imports, func(context.Context) (result app.VolumeProgress, err error) {
		ctx, stop := s.operationContext(c) // while the archive is arriving, a lost connection still fails the read
		defer stop()

		spec := onVolumeKeys(app.OperationImport, key)
		spec.ID = id
		spec.ClaimsNothing = !r.Replace
		spec.ClaimsLate = true
		op, err := s.beginOperation(ctx, c, spec)
		if err != nil {
			return result, err
		}

		err = op.Run(func(ctx context.Context) (err error) {
			result, err = s.cfg.Backups.Import(ctx, r, body)
			return err
		})
		return result, err
	})
}

// uploadStallTimeout is how long a sender may pause.
const uploadStallTimeout = 2 * time.Minute

// archiveOf returns the decompressed body of a request. Nothing is received until it is read. It only ends with io.EOF if its checksum
// is right, and fails once the caller has lost access.
func archiveOf(c *gin.Context) io.Reader {
	ctl := http.NewResponseController(c.Writer)
	body := readerFunc(func(p []byte) (int, error) {
		if err := context.Cause(callerContext(c)); err != nil {
			return 0, err
		}
		_ = ctl.SetReadDeadline(time.Now().Add(uploadStallTimeout)) // only a call from this process has no deadlines
		defer ctl.SetReadDeadline(time.Time{})
		return c.Request.Body.Read(p)
	})

	var z *gzip.Reader
	return readerFunc(func(p []byte) (n int, err error) {
		if z == nil {
			if z, err = gzip.NewReader(body); err != nil {
				return 0, app.Invalid("the upload isn't a gzipped tar archive: %v", err)
			}
		}
		return z.Read(p)
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
