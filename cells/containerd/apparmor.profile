# AppArmor profiles for containers. They back up the user namespace, the read-only mounts and the seccomp
# filter, and have no includes, so that they compile on every distribution.
#
# Signals need no limit: a container only sees its own processes. On Ubuntu, the kernel may add
# //&unconfined to the label of a process that enters a profile from within a user namespace.

profile lattice-default flags=(attach_disconnected,mediate_deleted) {
  capability,
  file,
  network,
  signal,
  ptrace (readby,tracedby),
  ptrace (read,trace) peer=lattice-default,
  ptrace (read,trace) peer="lattice-default//&unconfined",

  deny mount,
  deny /proc/{kcore,kmsg,sysrq-trigger} rwlk,
  deny /proc/{acpi,asound,bus,driver,fs,irq,scsi,sys}/** wlk,
  deny /sys/** wl,
  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** r,
}

# For builds of Dockerfiles, which run containers of their own, and for apps with the capability SYS_ADMIN.
profile lattice-nesting flags=(attach_disconnected,mediate_deleted) {
  capability,
  file,
  network,
  signal,
  ptrace (readby,tracedby),
  ptrace (read,trace) peer=lattice-nesting,
  ptrace (read,trace) peer="lattice-nesting//&unconfined",

  mount,
  umount,
  pivot_root,
  deny /proc/{kcore,kmsg,sysrq-trigger} rwlk,
  deny /proc/{acpi,asound,bus,driver,fs,irq,scsi}/** wlk,
  deny /proc/sys/{abi,debug,dev,fs,kernel,vm}/** wlk,
  deny /sys/{block,bus,class,dev,devices,firmware,kernel,module,power}/** wl,
  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** r,
}
