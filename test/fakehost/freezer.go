package fakehost

import (
	"context"
	"os"
)

// Pause freezes a container. It is no error if the container is frozen already.
func (h *Host) Pause(ctx context.Context, guid string) error {
	if err := h.begin(ctx, Pause); err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	c, err := h.running(guid)
	if err != nil {
		return err
	}
	if c.thawed == nil {
		c.thawed = make(chan struct{})
		c.observe(Pause, "")
	}
	return nil
}

// Resume thaws a container. It is no error if the container isn't frozen.
func (h *Host) Resume(ctx context.Context, guid string) error {
	if err := h.begin(ctx, Resume); err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	c, err := h.running(guid)
	if err != nil {
		return err
	}
	c.thaw()
	return nil
}

// thaw lets the container run, and delivers the signals that have waited. The caller holds Host.mu.
func (c *container) thaw() {
	c.hasWaker = false
	if c.thawed == nil {
		return
	}
	close(c.thawed)
	c.thawed = nil
	c.swapped = false
	c.observe(Resume, "")

	for _, signal := range c.pending {
		c.deliver(signal)
	}
	c.pending = nil
}

// SetAlarm lets a packet thaw the container once its tap is closed.
func (h *Host) SetAlarm(guid string, _ *os.File) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	c, err := h.running(guid)
	if err != nil {
		return err
	}
	c.hasWaker = true
	return nil
}

// ClearAlarm undoes SetAlarm.
func (h *Host) ClearAlarm(guid string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if c, err := h.running(guid); err == nil {
		c.hasWaker = false
	}
}

// IsFrozen reports whether a container exists and is frozen.
func (h *Host) IsFrozen(guid string) bool {
	c := h.find(guid)
	return c != nil && c.main.Frozen()
}

// Reclaim moves a frozen container to swap, of which the host has plenty.
func (h *Host) Reclaim(ctx context.Context, guid string) (swapped bool, err error) {
	if err := h.begin(ctx, Reclaim); err != nil {
		return false, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	c, err := h.running(guid)
	if err != nil {
		return false, err
	}
	c.swapped = c.thawed != nil
	return true, nil
}
