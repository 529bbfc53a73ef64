//go:build !linux

package proc

import "syscall"

// ChildAttributes returns the attributes of a process that a test starts. On this system, only the test's cleanup ends the process.
func ChildAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
