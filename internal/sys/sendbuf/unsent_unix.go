//go:build linux || darwin

package sendbuf

import "golang.org/x/sys/unix"

func setLimit(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxBytes)
}
