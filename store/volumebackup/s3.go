package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"lattice/app"
)

// partSize is how much of an archive is in memory while it is uploaded, in bytes. S3 takes up to 10,000
// parts, so an archive can have 320 GB.
const partSize = 32 << 20

// A bucket is files in S3.
type bucket struct {
	client       *minio.Client
	name, prefix string // prefix is empty or ends with a slash
}

func openS3(cfg Config, location string) (files, error) {
	name, prefix, _ := strings.Cut(location, "/")
	endpoint, err := url.Parse(cfg.S3Endpoint)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "https" && endpoint.Scheme != "http" {
		return nil, app.Invalid("invalid S3 endpoint %.200q: use a URL such as https://s3.example.com", cfg.S3Endpoint)
	}
	login := credentials.NewChainCredentials([]credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{},
	})
	if cfg.S3Credentials != "" {
		login = credentials.NewFileAWSCredentials(cfg.S3Credentials, "")
	}
	client, err := minio.New(endpoint.Host, &minio.Options{Creds: login, Secure: endpoint.Scheme == "https"})
	if err != nil {
		return nil, app.Invalid("invalid S3 endpoint %s: %v", cfg.S3Endpoint, err)
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return bucket{client, name, prefix}, nil
}

func (b bucket) put(ctx context.Context, name string, r io.Reader) error {
	_, err := b.client.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
	if err = explainS3(err); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	o := minio.PutObjectOptions{PartSize: partSize, ContentType: "application/octet-stream"}
	_, err = b.client.PutObject(ctx, b.name, b.prefix+name, r, -1, o)
	return explainS3(err)
}

func (b bucket) open(ctx context.Context, name string) (io.ReadCloser, error) {
	f, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, explainS3(err)
	}
	if _, err := f.Stat(); err != nil { // only now is it requested
		f.Close()
		return nil, explainS3(err)
	}
	return f, nil
}

func (b bucket) remove(ctx context.Context, name string) error {
	return explainS3(b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
}

func (b bucket) list(ctx context.Context) (names []string, err error) {
	for o := range b.client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix}) {
		if o.Err != nil {
			return nil, explainS3(o.Err)
		}
		names = append(names, path.Base(o.Key))
	}
	return names, nil
}

// explainS3 converts S3 errors to the equivalent file errors, where there are any.
func explainS3(err error) error {
	var r minio.ErrorResponse
	switch {
	case !errors.As(err, &r):
		return err
	case r.StatusCode == http.StatusNotFound && r.Code != "NoSuchBucket":
		return errors.Join(fs.ErrNotExist, err)
	}
	return err
}
