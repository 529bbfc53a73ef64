//go:build !unix

package dev

import "syscall"

// ownProcessGroup is not supported on this system, so Ctrl-C stops the nodes together with the shop.
func ownProcessGroup() *syscall.SysProcAttr { return nil }
