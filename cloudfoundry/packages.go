package cloudfoundry

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"math"
	"mime/multipart"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
)

// packagesOf returns the packages of an app, newest first. An app made with ltc appears to have a package and a build
// for the image, as Cloud Foundry's clients expect.
func (c *call) packagesOf(a cfApp) []packageRecord {
	all := c.packages.where(func(p packageRecord) bool { return p.App == a.GUID })
	slices.SortFunc(all, func(x, y packageRecord) int { return y.CreatedAt.Compare(x.CreatedAt) })
	if len(all) == 0 && a.status != nil {
		all = append(all, packageRecord{
			GUID:      c.derive("package", a.GUID),
			App:       a.GUID,
			Type:      "docker",
			Image:     a.status.App.Image,
			State:     "READY",
			CreatedAt: a.CreatedAt,
		})
	}
	return all
}

type packageResource struct {
	common
	Type  string `json:"type"`
	State string `json:"state"`
	Data  any    `json:"data"` // bitsData or dockerData
}

type bitsData struct {
	Error    *string  `json:"error"`
	Checksum checksum `json:"checksum"`
}

type dockerData struct {
	Image    string  `json:"image"`
	Username *string `json:"username"`
	Password *string `json:"password"` // never the real password
}

type checksum struct {
	Type  string  `json:"type"`
	Value *string `json:"value"` // nil: nothing was uploaded yet
}

func (c *call) packageResource(p packageRecord) packageResource {
	r := packageResource{
		common: c.newCommon("packages", p.GUID, "", p.CreatedAt, time.Time{}, p.Metadata, paths{
			"app": "apps/" + p.App, "upload": "packages/" + p.GUID + "/upload", "download": "packages/" + p.GUID + "/download",
		}, relationships{"app": to(p.App)}),
		Type:  p.Type,
		State: p.State,
		Data:  bitsData{Checksum: checksum{"sha256", nullable(p.Checksum)}},
	}

	if p.Type == "docker" {
		data := dockerData{Image: p.Image, Username: nullable(p.Username)}
		if p.Username != "" {
			data.Password = new("***")
		}
		r.Data = data
	}
	return r
}

func (c *call) listPackages() (any, error) {
	apps, err := c.wantedApps()
	if err != nil {
		return nil, err
	}

	var all []packageResource
	for _, a := range apps {
		for _, p := range c.packagesOf(a) {
			if c.matches("states", p.State) && c.matches("types", p.Type) {
				all = append(all, c.packageResource(p))
			}
		}
	}
	return pageOf(c, all)
}

func (c *call) createPackage() (any, error) {
	var in struct {
		Type string `json:"type"`
		Data struct {
			Image    string `json:"image"`
			Username string `json:"username"`
			Password string `json:"password"`
		} `json:"data"`
		Metadata      metadata `json:"metadata"`
		Relationships struct {
			App ref `json:"app"`
		} `json:"relationships"`
	}

	if err := c.decode(&in); err != nil {
		return nil, err
	}

	a, err := c.app(in.Relationships.App.Data.GUID)
	if err != nil {
		return nil, err
	}

	switch {
	case c.query.Has("source_guid"):
		return c.copyPackage(c.query.Get("source_guid"), a)
	case in.Type == "docker" && in.Data.Image == "":
		return nil, unprocessable("Data Image required")
	case in.Type != "docker" && in.Type != "bits":
		return nil, unprocessable("Type must be one of 'bits, docker'")
	}

	if err := c.checkImage(in.Data.Image); err != nil {
		return nil, err
	}

	p := packageRecord{
		GUID:      app.NewGUID(),
		App:       a.GUID,
		Type:      in.Type,
		Image:     in.Data.Image,
		Username:  in.Data.Username,
		State:     "READY",
		CreatedAt: time.Now(),
		Metadata:  in.Metadata,
	}
	if p.Type == "bits" {
		p.State = "AWAITING_UPLOAD"
	}
	if p.Username != "" {
		p.Password = c.cfg.Key.Encrypt([]byte(in.Data.Password), p.Username)
	}
	if err := c.packages.put(p.GUID, p); err != nil {
		return nil, err
	}
	return c.packageResource(p), c.removeBuilds(a.GUID, keptBuilds)
}

func (c *call) pathPackage(guid string) (cfApp, packageRecord, error) {
	return findInApps(c, "Package", c.packagesOf, func(p packageRecord) bool { return p.GUID == guid })
}

func (c *call) showPackage() (any, error) {
	_, p, err := c.pathPackage(c.r.PathValue("package"))
	if err != nil {
		return nil, err
	}
	return c.packageResource(p), nil
}

func (c *call) changePackage() (any, error) {
	var in struct{ Metadata metadata }
	_, p, err := c.pathPackage(c.r.PathValue("package"))
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	p.Metadata = p.Metadata.merge(in.Metadata)
	return c.packageResource(p), c.packages.put(p.GUID, p)
}

func (c *call) deletePackage() (any, error) {
	_, p, err := c.pathPackage(c.r.PathValue("package"))
	if err != nil {
		return nil, err
	}
	return nil, c.removePackage(p.GUID)
}

func (s *Server) removePackage(guid string) error {
	if err := s.removeUpload(sourceFile(guid)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.cfg.Sources.DeleteSource(context.Background(), guid); err != nil {
		return err
	}
	return s.packages.delete(guid)
}

func (c *call) copyPackage(guid string, a cfApp) (any, error) {
	_, p, err := c.pathPackage(guid)
	if err != nil {
		return nil, err
	}

	p.GUID = app.NewGUID()
	p.App = a.GUID
	p.CreatedAt = time.Now()

	if p.Type == "bits" {
		if err := c.cfg.Sources.CopySource(c.r.Context(), guid, p.GUID); err != nil {
			return nil, sourceError(err)
		}
	}
	if err := c.packages.put(p.GUID, p); err != nil {
		return nil, err
	}
	return c.packageResource(p), c.removeBuilds(a.GUID, keptBuilds)
}

// sourceError explains why the file of a package is missing.
func sourceError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return unprocessable("The package has no files: they were never uploaded, or the brain was restored from a backup. Push the app again.")
	}
	return err
}

func (c *call) downloadPackage() (any, error) {
	_, p, err := c.pathPackage(c.r.PathValue("package"))
	if err != nil {
		return nil, err
	}

	f, err := c.cfg.Sources.OpenSource(c.r.Context(), p.GUID)
	if err != nil {
		return nil, sourceError(err)
	}

	return stream{"application/zip", func(w io.Writer) error {
		defer f.Close()
		_, err := io.Copy(w, f)
		return err
	}}, nil
}

// resourceMatches lists the files that a client needn't upload.
type resourceMatches struct {
	Resources []empty `json:"resources"`
}

// matchResources tells the client that it must send all files.
func (c *call) matchResources() (any, error) {
	_, err := io.Copy(io.Discard, io.LimitReader(c.r.Body, maxMatchBody))
	return resourceMatches{[]empty{}}, err
}

// uploadPackage stores the source of an app, so that it can be built again.
func (c *call) uploadPackage() (any, error) {
	a, p, err := c.pathPackage(c.r.PathValue("package"))
	switch {
	case err != nil:
		return nil, err
	case p.Type != "bits":
		return nil, unprocessable("Package type must be bits.")
	case p.State == "READY":
		return nil, unprocessable("Bits may be uploaded only once. Create a new package to upload different bits.")
	}

	uploader := c.caller().Owner()
	file := sourceFile(p.GUID)
	sum, err := c.receiveBits(file, a.project())
	if err != nil {
		return nil, err
	}

	if err = c.checkArchive(file); err == nil {
		err = c.saveSource(c.r.Context(), p.GUID)
	}
	if err != nil {
		return nil, errors.Join(err, c.removeUpload(file))
	}

	guid := p.GUID
	deleted := false
	p, err = c.packages.update(guid, func(p *packageRecord) error {
		if deleted = p.GUID == ""; deleted {
			return notFound("Package")
		}
		p.UploadedBy = uploader
		p.State = "READY"
		p.Checksum = sum
		return nil
	})
	if deleted {
		err = errors.Join(err, c.cfg.Sources.DeleteSource(context.Background(), guid))
	}
	return c.packageResource(p), err
}

// checkArchive returns an error unless an uploaded file can be opened as an archive.
func (c *call) checkArchive(file string) error {
	release, err := c.turns.Acquire(c.r.Context(), app.UserOf(c.who.Name))
	if err != nil {
		return err
	}
	defer release()

	f, err := c.openUpload(file)
	if err != nil {
		return err
	}

	source, err := readArchive(f)
	switch {
	case errors.Is(err, errTooManyFiles):
		return err
	case err != nil:
		return unprocessable("The bits are not a ZIP file: %v", err)
	}
	return source.Close()
}

// receiveBits writes the field "bits" of an upload to a file in Config.Dir, and returns its SHA-256.
func (c *call) receiveBits(file, project string) (string, error) {
	body := &io.LimitedReader{R: c.r.Body}
	c.r.Body = io.NopCloser(body)
	parts, err := c.r.MultipartReader()
	var part *multipart.Part

	for err == nil {
		body.N = maxPartHeader // package multipart would hold 10 MiB of it in memory
		part, err = parts.NextPart()
		body.N = math.MaxInt64
		if err != nil || part.FormName() == "bits" {
			break
		}
		_, err = io.Copy(io.Discard, part)
	}
	if err != nil {
		return "", unprocessable("Upload must include bits")
	}

	sum := sha256.New()
	bits := c.cfg.Disk.FairReader(c.r.Context(), part, c.cfg.Dir, c.packageBytes(project))
	var failed error
	err = atomicfile.Write(filepath.Join(c.cfg.Dir, file), 0o600, func(w io.Writer) error {
		_, failed = io.Copy(io.MultiWriter(w, sum), bits)
		return failed
	})
	if errors.Is(err, diskspace.ErrFull) {
		err = unprocessable("The brain can't store the files: %v. Delete apps that you no longer need, or ask an admin to free space.", failed)
	}
	if big, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = unprocessable(
			"The files have more than %d MiB: exclude some in .cfignore, or start the brain with a larger --max-build-source-mb.", big.Limit>>20)
	}
	return hex.EncodeToString(sum.Sum(nil)), err
}
