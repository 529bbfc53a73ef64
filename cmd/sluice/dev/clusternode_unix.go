//go:build unix

package dev

import "syscall"

// ownProcessGroup keeps the terminal's Ctrl-C from a node, which still has to write the shop's last events.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
