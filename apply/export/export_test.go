package export

import (
	"archive/tar"
	"fmt"
	"testing"
)

func TestFilesOfAContainerGetNoRightsOnTheMachine(t *testing.T) {
	for want, h := range map[string]tar.Header{
		"1000:100 755": {Typeflag: tar.TypeReg, Mode: 0o6755},
		"999:100 700":  {Typeflag: tar.TypeReg, Mode: 0o4700, Uid: 999},
		"999:999 2700": {Typeflag: tar.TypeDir, Mode: 0o2700, Uid: 999, Gid: 999},
	} {
		adjust(&h, owner{1000, 100})
		if got := fmt.Sprintf("%d:%d %o", h.Uid, h.Gid, h.Mode); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
