package volumebackup

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"lattice/app"
	"lattice/test/porttest"
)

const s3User, s3Secret = "lattice", "s3cr3t-s3cr3t"

// minioProgram is the path of MinIO's server, which 'make test-s3' sets. Debian has no S3 server, so without it there's a fake.
var minioProgram = os.Getenv("LATTICE_TEST_MINIO")

// newS3 starts an S3 server with the bucket lab.
func newS3(t *testing.T, l *line) Config {
	start := startMinIO
	if minioProgram == "" {
		start = startFakeS3
	}
	return Config{Location: "s3://lab/a/b", S3Endpoint: "http://" + l.to(t, start(t)), S3Credentials: writeS3Credentials(t, s3Secret)}
}

func writeS3Credentials(t *testing.T, secret string) string {
	text := fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n", s3User, secret)
	return writeFile(t, filepath.Join(t.TempDir(), "s3"), text)
}

func startFakeS3(t *testing.T) (address string) {
	disk := s3mem.New()
	must(0, disk.CreateBucket("lab"))(t)
	srv := httptest.NewServer(gofakes3.New(disk).Server())
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

func startMinIO(t *testing.T) (address string) {
	address = fmt.Sprint("127.0.0.1:", porttest.Reserve(t))
	server := exec.CommandContext(t.Context(), minioProgram, "server", "--quiet", "--address", address, t.TempDir())
	server.Env = []string{
		"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + s3User, "MINIO_ROOT_PASSWORD=" + s3Secret,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on", // the last one saves memory
	}
	server.Stdout = t.Output()
	server.Stderr = t.Output()
	must(0, server.Start())(t)
	t.Cleanup(func() { _ = server.Wait() }) // it has been killed

	client := must(minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(s3User, s3Secret, ""), MaxRetries: 1}))(t)
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		err := client.MakeBucket(t.Context(), "lab", minio.MakeBucketOptions{})
		if err == nil || minio.ToErrorResponse(err).StatusCode == http.StatusConflict { // an earlier attempt has made it
			return address
		}
		if time.Now().After(deadline) {
			t.Fatalf("MinIO doesn't start: %v", err)
		}
	}
}

// A backup over a slow line is complete, and one that stalls fails, isn't listed, and doesn't harm the next one.
func TestBackupsInARealS3Server(t *testing.T) {
	if minioProgram == "" {
		t.Skip("run it with make test-s3")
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
	impatient.files = watched{impatient.files.(watched).files, time.Second}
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
	alone.Env = append(os.Environ(), "RESTIC_PASSWORD="+passphrase, "AWS_ACCESS_KEY_ID="+s3User, "AWS_SECRET_ACCESS_KEY="+s3Secret)
	if got := must(alone.Output())(t); !bytes.Equal(got, content) {
		t.Errorf("restic alone gets %d other bytes", len(got))
	}
}
