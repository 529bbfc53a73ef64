package proc

import "syscall"

// ChildAttributes returns the attributes of a process that a test starts. Linux kills it even if the test ends without its cleanups.
func ChildAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
