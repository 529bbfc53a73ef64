//go:build !linux && !darwin

package sendbuf

func setLimit(uintptr) {}
