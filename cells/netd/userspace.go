package main

import (
	"errors"
	"fmt"
	"os"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"
)

// startUserspace starts wireguard-go on a new TUN device, or on the device of the
// previous version. It is configured like the kernel's WireGuard, by wgctrl,
// through a socket that wg(8) knows as well.
func (t *tunnel) startUserspace(name string) error {
	var dev tun.Device
	var err error
	if in := t.inherited; in != nil {
		t.inherited = nil
		dev, err = tun.CreateTUNFromFile(in, device.DefaultMTU)
	} else {
		dev, err = tun.CreateTUN(name, device.DefaultMTU)
	}
	if err != nil {
		return fmt.Errorf("the kernel has no WireGuard, and there is no TUN device: %w", err)
	}

	socket, err := ipc.UAPIOpen(name)
	if err != nil {
		return errors.Join(err, dev.Close())
	}
	defer socket.Close()

	ln, err := ipc.UAPIListen(name, socket)
	if err != nil {
		return errors.Join(err, dev.Close())
	}

	log := &device.Logger{Verbosef: device.DiscardLogf, Errorf: device.DiscardLogf}
	wg := device.NewDevice(dev, conn.NewDefaultBind(), log)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go wg.IpcHandle(c)
		}
	}()

	t.tun = dev.File()
	t.stop = func() {
		ln.Close()
		wg.Close()
		_ = os.Remove("/run/wireguard") // the socket's directory, unless others use it
	}
	return nil
}
