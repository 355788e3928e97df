package disktest

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Kill makes the ext4 that is mounted at dir return errors until it's mounted again. What wasn't synced is lost. Kill refuses
// a directory that isn't a mount point, which would be on the machine's own disk.
func Kill(dir string) error {
	var own, parent unix.Stat_t
	if err := errors.Join(unix.Stat(dir, &own), unix.Stat(dir+"/..", &parent)); err != nil {
		return err
	}
	if own.Dev == parent.Dev {
		return fmt.Errorf("%s isn't a mount point", dir)
	}

	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush), f.Close())
}
