package containerd

// StopSpareShim lets tests tell the spare shim from one that was left behind.
func (r *Runtime) StopSpareShim() {
	if r.shims != nil {
		r.shims.stopSpare()
	}
}
