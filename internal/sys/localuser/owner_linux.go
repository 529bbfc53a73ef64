package localuser

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// socketID, diagRequest and diagReply are inet_diag_sockid, inet_diag_req_v2 and inet_diag_msg of sock_diag(7).
type socketID struct {
	SourcePort, DestinationPort [2]byte
	Source, Destination         [16]byte
	Interface                   uint32
	Cookie                      [2]uint32
}

type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [2]byte
	States           uint32
	ID               socketID
}

type diagReply struct {
	Header     unix.NlMsghdr
	_          [4]byte
	ID         socketID
	_          [3]uint32
	UID, Inode uint32
}

// owner returns the user who has created the socket at the remote end of a connection within this network namespace.
func owner(local, remote string) (int, error) {
	source, sourceErr := netip.ParseAddrPort(remote)
	destination, destinationErr := netip.ParseAddrPort(local)
	if err := errors.Join(sourceErr, destinationErr); err != nil {
		return 0, err
	}

	const all = ^uint32(0)
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: all}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if source.Addr().Is4() {
		request.Family = unix.AF_INET
	}

	request.ID.Cookie = [2]uint32{all, all}
	binary.BigEndian.PutUint16(request.ID.SourcePort[:], source.Port())
	binary.BigEndian.PutUint16(request.ID.DestinationPort[:], destination.Port())
	copy(request.ID.Source[:], source.Addr().AsSlice())
	copy(request.ID.Destination[:], destination.Addr().AsSlice())

	reply, err := askKernel(request)
	if errors.Is(err, unix.ENOENT) {
		return 0, errClosed
	}
	if err != nil {
		return 0, fmt.Errorf("ask the kernel (sock_diag): %w", err)
	}

	// A socket that its program has closed has no inode, and may appear as root's. If the socket is gone, the kernel answers with a
	// listener on the same port, which has no destination.
	if reply.Inode == 0 || reply.ID.DestinationPort != request.ID.DestinationPort {
		return 0, errClosed
	}
	return int(reply.UID), nil
}

// askKernel looks up one socket. It does not wait, because the kernel has queued its reply when the request has been sent.
func askKernel(request diagRequest) (reply diagReply, err error) {
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return reply, err
	}

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return reply, err
	}
	defer func() { _ = unix.Close(fd) }()

	if err := unix.Sendto(fd, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return reply, err
	}
	answer := make([]byte, 512)
	n, _, err := unix.Recvfrom(fd, answer, unix.MSG_DONTWAIT)
	if err != nil {
		return reply, err
	}

	// An error quotes the request, so it is long enough to be decoded, too.
	if _, err := binary.Decode(answer[:n], binary.NativeEndian, &reply); err != nil {
		return reply, err
	}
	if reply.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return reply, unix.Errno(-int32(binary.NativeEndian.Uint32(answer[unix.SizeofNlMsghdr:])))
	}
	return reply, nil
}
