package containerd

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
	"lattice/test/needs"
)

// Another container replaces a directory of the volume by a link at the worst moment.
func TestChangeOwnersStaysInTheVolume(t *testing.T) {
	needs.Root(t)
	volume, host := t.TempDir(), t.TempDir()
	marker := filepath.Join(host, "marker")
	sub := filepath.Join(volume, "sub")
	if err := errors.Join(os.WriteFile(marker, nil, 0o600), os.Mkdir(sub, 0o700), os.WriteFile(sub+"/marker", nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	err := safefs.In(volume, func(dir *safefs.Dir) error {
		return changeOwners(t.Context(), dir, 0, func(uint32) int {
			if os.Rename(sub, volume+"/moved") == nil {
				_ = os.Symlink(host, sub)
			}
			return 1234
		})
	})

	info, statErr := os.Stat(marker)
	if err != nil || statErr != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Errorf("the host's file is %+v: %v, %v", info.Sys(), err, statErr)
	}
}

func TestAccountsFileThatIsADevice(t *testing.T) {
	needs.Root(t)
	err := safefs.In(t.TempDir(), func(image *safefs.Dir) error {
		if err := image.Mknod("passwd", unix.S_IFCHR|0o644, unix.Mkdev(0, 999)); err != nil { // has no driver, so opening it fails
			return err
		}
		_, err := readInRoot(image, "/passwd")
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestSparseConfigFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.WriteFile(dir+"/content", nil, 0o600), os.Truncate(dir+"/content", 1<<30)); err != nil {
		t.Fatal(err)
	}

	for _, format := range []string{"gnu", "posix"} {
		archive, err := exec.Command("tar", "--sparse", "--format", format, "-C", dir, "-c", "content").Output()
		if err != nil {
			t.Fatal(err)
		}
		if h, err := tar.NewReader(bytes.NewReader(archive)).Next(); err != nil || h.Size != 1<<30 {
			t.Fatalf("%s: the archive has %+v, %v", format, h, err)
		}
		if checkExpansion(io.NewSectionReader(bytes.NewReader(archive), 0, int64(len(archive)))) == nil {
			t.Errorf("%s: no error", format)
		}
	}
}
