package volumebackup

import (
	"io"
	"strings"
	"testing"

	"lattice/internal/table"
	"lattice/test/s3test"
	"lattice/test/tier"
)

func TestAnAccessKeyIsStoredWithItsLocation(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	ctx := t.Context()
	records := &table.Memory{}
	key := S3Key{ID: s3test.User, Secret: s3test.Secret}
	bucket := Config{Location: "s3://lab/a", S3Endpoint: "http://" + s3test.Start(t)}
	withKey := bucket
	withKey.S3Key = key
	keyAfterRestart := func(cfg Config) S3Key { return must(Open(cfg, records))(t).cfg.S3Key }

	s := must(Open(newDirectory(t, nil), records))(t)
	must(0, s.Relocate(ctx, moveTo(withKey)))(t)
	putFile(t, must(Open(bucket, records))(t), dataFiles, "written with the stored key")

	for name, cfg := range map[string]Config{
		"another server": {Location: bucket.Location, S3Endpoint: "https://s3.example.com"},
		"another bucket": {Location: "s3://other/a", S3Endpoint: bucket.S3Endpoint},
		"a file":         {Location: bucket.Location, S3Endpoint: bucket.S3Endpoint, S3Credentials: "/etc/lattice/s3"},
	} {
		if keyAfterRestart(cfg) != (S3Key{}) {
			t.Errorf("the key is used with %s", name)
		}
	}

	if s3test.MinIO != "" { // the fake takes any key
		wrong := bucket
		wrong.S3Key = S3Key{ID: key.ID, Secret: "sesame"}
		if err := s.Relocate(ctx, moveTo(wrong)); err == nil || strings.Contains(err.Error(), "sesame") {
			t.Errorf("a wrong key got %v, want an error without it", err)
		}
	}

	failing := moveTo(newDirectory(t, nil))
	failing.NoCopy = true
	failing.Save = func() error { return io.ErrShortWrite }
	if err := s.Relocate(ctx, failing); err == nil || keyAfterRestart(bucket) != key {
		t.Errorf("after a move that got %v, the key must still be there", err)
	}

	leaving := moveTo(newDirectory(t, nil))
	leaving.NoCopy = true
	must(0, s.Relocate(ctx, leaving))(t)
	if keyAfterRestart(bucket) != (S3Key{}) {
		t.Error("the key of the former location is still stored")
	}
}
