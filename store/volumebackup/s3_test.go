package volumebackup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/s3test"
	"lattice/test/tier"
)

// newS3 starts an S3 server with the bucket lab.
func newS3(t *testing.T, l *line) Config {
	endpoint := "http://" + l.to(t, s3test.Start(t))
	return Config{Location: "s3://lab/a/b", S3Endpoint: endpoint, S3Credentials: writeS3Credentials(t, s3test.Secret)}
}

func writeS3Credentials(t *testing.T, secret string) string {
	text := fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n", s3test.User, secret)
	return writeFile(t, filepath.Join(t.TempDir(), "s3"), text)
}

func TestUploadsToALockedBucket(t *testing.T) {
	tier.Integration(t)
	endpoint := "http://" + s3test.StartLocked(t)
	f := open(t, Config{Location: "s3://lab", S3Endpoint: endpoint, S3Credentials: writeS3Credentials(t, s3test.Secret)}).files()
	data := random(smallPartSize + 1000)

	for _, c := range []struct{ length, size int }{{1, 1}, {len(data), len(data)}, {1000, -1}} {
		must(0, f.put(t.Context(), "file", bytes.NewReader(data[:c.length]), int64(c.size)))(t)
		if got, err := read(t, f, "file", 0, 0); err != nil || !bytes.Equal(got, data[:c.length]) {
			t.Errorf("%+v: got %d other bytes, %v", c, len(got), err)
		}
	}

	size := int64(len(data))
	for name, bad := range map[string]io.Reader{
		"cut between parts": bytes.NewReader(data[:smallPartSize]),
		"cut in a part":     bytes.NewReader(data[:size-1]),
		"damaged":           &summedReader{r: bytes.NewReader(data), sum: sha256.New(), want: "another", left: size},
	} {
		err := f.put(t.Context(), "bad", bad, size)
		if _, missing := f.size(t.Context(), "bad"); err == nil || !errors.Is(missing, fs.ErrNotExist) {
			t.Errorf("a file that is %s: got %v, and then %v", name, err, missing)
		}
	}
}

// A backup over a slow line is complete, and one that stalls fails, isn't listed, and doesn't harm the next one.
func TestBackupsInARealS3Server(t *testing.T) {
	tier.Long(t, "data")
	if s3test.MinIO == "" {
		t.Skip("there is no MinIO: 'make test-long' installs it if you have micromamba")
	}

	t.Parallel()
	var l line
	cfg := newS3(t, &l)
	ctx := t.Context()
	content := random(2 << 20)
	wrong := cfg
	wrong.S3Credentials = writeS3Credentials(t, "an0ther-s3cr3t")
	if _, err := open(t, wrong).List(ctx); err == nil || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("with another key: got %v", err)
	}

	s := open(t, cfg)
	must(0, s.SetPassphrase(ctx, passphrase))(t)
	backUp := func(second int64) {
		a := must(s.Append(ctx, "shop", 1, true))(t)
		defer a.Close()
		must(0, upload(a, newBackup(second), content))(t)
		must(a.Commit([]app.VolumeBackup{newBackup(second)}))(t)
	}

	l.delay.Store(int64(10 * time.Millisecond)) // 1.6 MB/s
	backUp(1)
	l.delay.Store(0)

	impatient := open(t, cfg)
	impatient.records = s.records
	a := must(impatient.Append(ctx, "shop", 1, true))(t)
	impatient.at.Load().files = watched{impatient.at.Load().files.(watched).files, time.Second}
	l.left.Store(1 << 20)
	if err := upload(a, newBackup(2), random(4<<20)); !errors.Is(err, errStalled) {
		t.Errorf("when the server stalls: got %v", err)
	}
	l.left.Store(1 << 60)
	a.Close()

	content = append(content, "more"...)
	backUp(3)
	if all := must(s.List(ctx))(t); len(all) != 2 {
		t.Errorf("got the backups %+v", all)
	}
	must(0, s.Check(ctx, "shop"))(t)
	alone := exec.CommandContext(ctx, "restic", "--no-cache", "-r", "s3:"+cfg.S3Endpoint+"/lab/a/b/projects/shop", "dump", "latest", "stdin")
	alone.Env = append(os.Environ(), "RESTIC_PASSWORD="+passphrase, "AWS_ACCESS_KEY_ID="+s3test.User, "AWS_SECRET_ACCESS_KEY="+s3test.Secret)
	if got := must(alone.Output())(t); !bytes.Equal(got, content) {
		t.Errorf("restic alone gets %d other bytes", len(got))
	}
}
