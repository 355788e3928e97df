package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// labelDevices has the names of the devices that a container uses, separated by spaces.
const labelDevices = "lattice/devices"

// Devices returns the names of the host's devices from the Container Device Interface (CDI) files that drivers install,
// and any problems with these files.
func Devices() (names []string, problems []string) {
	files, err := readDeviceFiles()
	if err != nil {
		return nil, []string{err.Error()}
	}
	for file, errs := range files.GetErrors() {
		problems = append(problems, fmt.Sprintf("devices in %s can't be used: %v", file, errors.Join(errs...)))
	}
	slices.Sort(problems)
	return files.ListDevices(), problems
}

func readDeviceFiles() (*cdi.Cache, error) { return cdi.NewCache(cdi.WithAutoRefresh(false)) }

// chooseDevices replaces a number of GPUs by the names of the GPUs that the fewest containers use, and parses the other
// devices.
func (r *Runtime) chooseDevices(ctx context.Context, texts []string) ([]app.Device, error) {
	var all []app.Device
	for _, text := range texts {
		d, err := app.ParseDevice(text)
		if err != nil {
			return nil, err
		}
		if d.GPUs == 0 {
			all = append(all, d)
			continue
		}

		names, _ := Devices()
		gpus := app.HostResources{Devices: names}.GPUs()
		if len(gpus) < max(1, d.GPUs) {
			return nil, fmt.Errorf("the cell has %d GPUs, and the app needs %s", len(gpus), strings.TrimPrefix(text, "gpu="))
		}

		if d.GPUs != app.AllGPUs {
			users, err := r.deviceUsers(ctx)
			if err != nil {
				return nil, err
			}
			slices.SortStableFunc(gpus, func(a, b string) int { return cmp.Compare(users[a], users[b]) })
			gpus = gpus[:d.GPUs]
		}

		for _, name := range gpus {
			all = append(all, app.Device{Name: name})
		}
	}

	return all, nil
}

// deviceUsers returns how many containers use each device.
func (r *Runtime) deviceUsers(ctx context.Context) (map[string]int, error) {
	found, err := r.client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the containers with devices: %w", err)
	}

	users := map[string]int{}
	for _, c := range found {
		for name := range strings.FieldsSeq(c.Labels[labelDevices]) {
			users[name]++
		}
	}
	return users, nil
}

// addDevices adds devices to the container, and returns the names of the named devices.
func (r *Runtime) addDevices(ctx context.Context, spec *specs.Spec, s cells.Spec, base uint32) (names []string, err error) {
	if len(s.Devices) == 0 {
		return nil, nil
	}

	chosen, err := r.chooseDevices(ctx, s.Devices)
	if err != nil {
		return nil, err
	}

	for _, d := range chosen {
		if d.Name != "" && !slices.Contains(names, d.Name) { // the hooks of a device must run only once
			names = append(names, d.Name)
		}
		if d.Path != "" {
			if err := addDevicePath(spec, d); err != nil {
				return nil, err
			}
		}
	}

	if len(names) > 0 {
		files, err := readDeviceFiles()
		if err != nil {
			return nil, fmt.Errorf("add the devices %s: %w", strings.Join(names, ", "), err)
		}
		if _, err := files.InjectDevices(spec, names...); err != nil {
			return nil, fmt.Errorf("add the devices %s: %w", strings.Join(names, ", "), err)
		}
	}

	if s.Privileged {
		return names, nil
	}

	withoutNeedlessIDMaps(spec)
	return names, r.mountDevices(spec, s.GUID, base)
}

// addDevicePath adds a device, or all devices in a directory.
func addDevicePath(spec *specs.Spec, d app.Device) error {
	before := len(spec.Linux.Devices)
	err := eachHostFile(d.Path, func(rel string, info fs.FileInfo) {
		st := info.Sys().(*syscall.Stat_t)
		kind := map[uint32]string{unix.S_IFCHR: "c", unix.S_IFBLK: "b"}[st.Mode&unix.S_IFMT]
		if kind == "" { // such as the links in /dev/dri/by-path
			return
		}

		major := int64(unix.Major(st.Rdev))
		minor := int64(unix.Minor(st.Rdev))
		mode := fs.FileMode(st.Mode & 0o777)
		spec.Linux.Devices = append(spec.Linux.Devices, specs.LinuxDevice{
			Path:     filepath.Join(d.Target, rel),
			Type:     kind,
			Major:    major,
			Minor:    minor,
			FileMode: &mode,
			UID:      &spec.Process.User.UID,
			GID:      &spec.Process.User.GID,
		})
		spec.Linux.Resources.Devices = append(spec.Linux.Resources.Devices, specs.LinuxDeviceCgroup{
			Allow:  true,
			Type:   kind,
			Major:  &major,
			Minor:  &minor,
			Access: d.Access,
		})
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("device %s doesn't exist on this cell: plug it in, or load its driver", d.Path)
	case err == nil && len(spec.Linux.Devices) == before:
		return fmt.Errorf("%s is not a device, and contains no devices: mount it as a volume", d.Path)
	}
	return err
}

// eachHostFile calls visit for a file in /dev, or for all files in a directory there. On the way, only links owned by
// root are followed, as in /dev/serial/by-id: apps can make others in /dev/shm.
func eachHostFile(path string, visit func(rel string, info fs.FileInfo)) error {
	handle, err := safefs.Follow(path, func(link string, info fs.FileInfo) error {
		if info.Sys().(*syscall.Stat_t).Uid != 0 {
			return fmt.Errorf("%s is a symbolic link that doesn't belong to root: name the device itself", link)
		}
		return nil
	})
	if err != nil {
		return err
	}
	defer handle.Close()

	info, err := handle.Stat()
	if err != nil {
		return err
	}
	if !info.IsDir() {
		visit(".", info)
		return nil
	}

	dir, err := safefs.OpenHandle(handle)
	if err != nil {
		return err
	}
	defer dir.Close()

	return dir.WalkSorted(func(e safefs.Entry) error {
		visit(e.Path, e)
		return nil
	})
}

// mountDevices replaces the devices of the spec by mounts of device nodes that belong to users of
// the container. With a user namespace, runc would mount the host's nodes by their path, whatever
// their numbers, and their owners would be unknown in the container.
func (r *Runtime) mountDevices(spec *specs.Spec, guid string, base uint32) error {
	dir, err := safefs.Make(filepath.Join(r.containerDir(guid), "devices"), 0o711)
	if err != nil {
		return fmt.Errorf("create device nodes: %w", err)
	}
	defer dir.Close()

	for i, d := range spec.Linux.Devices {
		kind := map[string]uint32{"b": unix.S_IFBLK, "c": unix.S_IFCHR, "u": unix.S_IFCHR, "p": unix.S_IFIFO}[d.Type]
		mode := fs.FileMode(0o660)
		if d.FileMode != nil {
			mode = d.FileMode.Perm()
		}

		var uid, gid int
		if d.UID != nil {
			uid = int(*d.UID)
		}
		if d.GID != nil {
			gid = int(*d.GID)
		}

		node := fmt.Sprint(i)
		err := dir.Mknod(node, kind, unix.Mkdev(uint32(d.Major), uint32(d.Minor)))
		if err != nil {
			return fmt.Errorf("create the device node %s: %w", d.Path, err)
		}
		if err := dir.Lchown(node, hostID(base, uid), hostID(base, gid)); err != nil {
			return fmt.Errorf("set the owner of the device node %s: %w", d.Path, err)
		}
		if err := dir.Chmod(node, mode); err != nil {
			return fmt.Errorf("set the mode of the device node %s: %w", d.Path, err)
		}

		spec.Mounts = append(spec.Mounts, specs.Mount{
			Destination: d.Path,
			Type:        "bind",
			Source:      dir.Path(node),
			Options:     []string{"bind", "nosuid", "noexec"},
		})
	}

	spec.Linux.Devices = nil
	return nil
}

// withoutNeedlessIDMaps removes the ID mappings that the Container Device Interface adds to mounts: not all file
// systems support ID mappings, and everybody may read a driver's libraries.
func withoutNeedlessIDMaps(spec *specs.Spec) {
	for i, m := range spec.Mounts {
		if st, err := os.Stat(m.Source); len(m.UIDMappings) == 0 && err == nil && st.Mode().Perm()&0o004 != 0 {
			spec.Mounts[i].Options = slices.DeleteFunc(slices.Clone(m.Options), func(o string) bool { return o == "idmap" || o == "ridmap" })
		}
	}
}
