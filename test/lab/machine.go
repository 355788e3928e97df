package lab

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A script of Machine.Shell is ended after ShellTimeout, and then has the exit code ExitTimeout.
const (
	ShellTimeout = 2 * time.Minute
	ExitTimeout  = 124
)

// A Machine is a Host that runs Lattice and also has separate processes and mounts. Each machine has a separate disk at
// $LAB/srv, where $LAB is the lab's directory. A machine's processes end with this program, however that ends. Methods
// that start or stop something must not be called concurrently with other methods of the same machine.
type Machine struct {
	*Host
	Args string // lattice's arguments, in shell syntax

	power  io.Closer // closing it ends process 1, and so all others; nil: the machine is off
	boot   *exec.Cmd // the parent of process 1
	init   int       // the ID that process 1 has outside
	daemon *exec.Cmd // the parent of lattice; nil: lattice doesn't run
}

// AddMachine adds and boots a machine. binary is an absolute path, and the same for all machines of the lab.
func (l *Lab) AddMachine(name, binary, args string) (*Machine, error) {
	if err := Run("sh", "-ec", `cd "$0"; mkdir -p bin srv; ln -sf "$1" bin/ltc; ln -sf "$1" bin/lattice`, l.Dir, binary); err != nil {
		return nil, err
	}
	host, err := l.Add(name, "")
	if err != nil {
		return nil, err
	}

	m := &Machine{Host: host, Args: args}
	if l.DataDisks {
		if err := Run("mkfs.ext4", "-q", "-m0", m.dataImage(), "8G"); err != nil {
			return nil, err
		}
	}

	l.Defer(m.Remove)
	return m, m.PowerOn()
}

// Disk returns the directory that the machine has at $LAB/srv.
func (m *Machine) Disk() string { return m.Data + "-disk" }

// Log returns the path of Lattice's log.
func (m *Machine) Log() string { return m.Data + ".log" }

// Shell returns a command that runs a script in a directory of the machine. The script has ltc on the PATH, and Git
// uses the SSH key $LAB/key.
func (m *Machine) Shell(dir, script string) *exec.Cmd {
	return m.enter(dir, "timeout", "--kill-after=10", fmt.Sprint(ShellTimeout.Seconds()), "sh", "-ec", script)
}

// enter returns a command whose child runs on the machine.
func (m *Machine) enter(dir string, args ...string) *exec.Cmd {
	cmd := m.Command("nsenter", append([]string{"--target", strconv.Itoa(m.init), "--mount", "--pid", "env", "-C", dir}, args...)...)
	cmd.Env = append(cmd.Env, "LAB="+m.lab.Dir, "PATH="+m.lab.Dir+"/bin:"+os.Getenv("PATH"), "GIT_CONFIG_GLOBAL="+os.DevNull,
		"GIT_SSH_COMMAND=ssh -q -F none -i $LAB/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null")
	return cmd
}

// bootScript is process 1 of a machine. The script first drops the inherited copies of other tests' mounts, which would
// keep their disks busy.
const bootScript = `
cut -d' ' -f2 /proc/mounts | grep -E "^(/run/(netns|lattice)|(/tmp|$(dirname "$0"))/(lattice|Test))" |
	sort -r | xargs -r umount -lc || true
mkdir -p -m 777 "$1"
mount --bind "$1" "$0/srv"
[ ! -e "$LATTICE_DATA_DIR.ext4" ] || mount -o loop,noinit_itable "$LATTICE_DATA_DIR.ext4" "$LATTICE_DATA_DIR"
mount -t tmpfs -o mode=755 run /run
mount --make-rshared /
echo booted
cat
exit`

// PowerOn boots the machine and starts Lattice.
func (m *Machine) PowerOn() error {
	if m.lab.DataDisks {
		if err := m.awaitDataDisk(); err != nil {
			return err
		}
	}

	m.boot = m.Command("unshare", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-ec", bootScript, m.lab.Dir, m.Disk())
	var stderr strings.Builder
	m.boot.Stderr = &stderr
	power, errIn := m.boot.StdinPipe()
	console, errOut := m.boot.StdoutPipe()
	if err := errors.Join(errIn, errOut, m.boot.Start()); err != nil {
		return err
	}
	if !bufio.NewScanner(console).Scan() {
		return fmt.Errorf("boot %s: %v: %s", m.Name, m.boot.Wait(), &stderr)
	}

	m.power = power
	m.init = childOf(m.boot)
	return errors.Join(m.SetCable(true), m.RunLattice())
}

// childOf returns the ID of the only child of a command's process, or 0.
func childOf(cmd *exec.Cmd) int {
	out, _ := exec.Command("pgrep", "--parent", strconv.Itoa(cmd.Process.Pid)).Output()
	pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
	return pid
}

// RunLattice starts Lattice, and waits until it is ready.
func (m *Machine) RunLattice() error {
	earlier, _ := os.ReadFile(m.Log())
	daemon := m.enter("/", "sh", "-c", "exec lattice "+m.Args+` >>"$0" 2>&1`, m.Log())
	if err := daemon.Start(); err != nil {
		return err
	}
	m.daemon = daemon

	for deadline := time.Now().Add(ShellTimeout); ; time.Sleep(50 * time.Millisecond) {
		log, _ := os.ReadFile(m.Log())
		printed := string(log[len(earlier):])
		if strings.Contains(printed, "is ready") {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("lattice doesn't start on %s:\n%s", m.Name, printed)
		}
	}
}

// KillLattice sends SIGKILL to Lattice. Containers keep running.
func (m *Machine) KillLattice() {
	if m.daemon == nil {
		return
	}
	if pid := childOf(m.daemon); pid != 0 {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended by itself
	}
	_ = m.daemon.Wait() // it was killed
	m.daemon = nil
}

// PowerOff removes the machine's processes, mounts and network settings. Writes that weren't synced survive.
func (m *Machine) PowerOff() error {
	unplugged := m.SetCable(false)
	m.KillLattice()
	frozen := m.freezers()
	m.power.Close()
	m.power = nil
	for _, state := range frozen {
		_ = os.WriteFile(state, []byte("THAWED"), 0) // the container may be gone
	}

	return errors.Join(unplugged, m.boot.Wait(), m.Run("sh", "-ec", `nft flush ruleset
		for link in $(ip -brief link | sed 's/[@ ].*//' | grep -vx -e lo -e eth0); do ip link del $link || true; done`))
}

// freezers returns the files that thaw the machine's containers under cgroup v1, where a frozen process can't be killed.
func (m *Machine) freezers() (files []string) {
	groups, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*/cgroup", m.init))
	for _, file := range groups {
		text, _ := os.ReadFile(file)
		if _, rest, found := strings.Cut(string(text), ":freezer:"); found {
			group, _, _ := strings.Cut(rest, "\n")
			files = append(files, filepath.Join("/sys/fs/cgroup/freezer", group, "freezer.state"))
		}
	}
	return files
}

// Remove deletes Lattice's containers and data, and switches the machine off. Closing the lab does that, too.
func (m *Machine) Remove() error {
	if m.power == nil {
		return m.Run(m.lab.Dir+"/bin/lattice", "down", "--delete-data")
	}

	m.KillLattice()
	_, err := Output(m.Shell("/", "lattice down --delete-data"))
	return errors.Join(err, m.PowerOff())
}
