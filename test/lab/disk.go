package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"lattice/internal/diskspace/disktest"
)

// dataImage returns the file with the disk of the machine's data directory. It only exists with Lab.DataDisks.
func (m *Machine) dataImage() string { return m.Data + ".ext4" }

// DataDisk returns the path at which this process sees the data directory of a running machine.
func (m *Machine) DataDisk() string { return fmt.Sprintf("/proc/%d/root%s", m.init, m.Data) }

// KillDisk makes the disk of the data directory return errors until the next boot. It needs Lab.DataDisks.
func (m *Machine) KillDisk() error {
	if _, err := os.Stat(m.dataImage()); err != nil {
		return err
	}
	return disktest.Kill(m.DataDisk())
}

// awaitDataDisk waits until the kernel has let go of the file system from the last boot.
func (m *Machine) awaitDataDisk() error {
	for deadline := time.Now().Add(ShellTimeout); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if devices, err := exec.Command("losetup", "--associated", m.dataImage()).Output(); err != nil || len(devices) == 0 {
			return err
		}
	}
	return errors.New("the disk of " + m.Name + " is still in use")
}
