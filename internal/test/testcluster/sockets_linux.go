package testcluster

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ownsConnection reports whether one of the processes has the loopback connection from one port to
// another. It reads Linux's /proc.
func ownsConnection(pids []int, from, to int) bool {
	inode, err := connectionInode(from, to)
	if err != nil {
		return false // ended, or not ours to see
	}

	want := fmt.Sprintf("socket:[%d]", inode)
	for _, pid := range pids {
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // only a bad pattern fails
		for _, link := range links {
			if target, err := os.Readlink(link); err == nil && target == want {
				return true
			}
		}
	}
	return false
}

// socketID is inet_diag_sockid of sock_diag(7).
type socketID struct {
	SourcePort, DestinationPort [2]byte // big-endian
	Source, Destination         [16]byte
	Interface                   uint32
	Cookie                      uint64
}

// socketRequest is a netlink message with inet_diag_req_v2.
type socketRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [6]byte
	ID               socketID
}

// socketResponse is a netlink message with inet_diag_msg.
type socketResponse struct {
	Header unix.NlMsghdr
	_      [4]byte
	ID     socketID
	_      [16]byte
	Inode  uint32
}

// connectionInode asks the kernel for the socket at the connection's beginning. /proc/net/tcp has it too, but lists all
// sockets of the machine: beside several clusters that takes half a second, in which a Proxy passes nothing on.
func connectionInode(from, to int) (uint32, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	netlink := os.NewFile(uintptr(fd), "netlink")
	defer netlink.Close()

	err = binary.Write(netlink, binary.NativeEndian, requestForConnection(from, to))
	if err != nil {
		return 0, err
	}

	// One read takes the whole message. An error's message is of another type.
	message := make([]byte, os.Getpagesize())
	_, err = netlink.Read(message)
	if err != nil {
		return 0, err
	}
	var response socketResponse
	_, err = binary.Decode(message, binary.NativeEndian, &response)
	if err != nil {
		return 0, err
	}
	if response.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return 0, fmt.Errorf("no connection from port %d to %d", from, to)
	}
	return response.Inode, nil
}

func requestForConnection(from, to int) socketRequest {
	const anyCookie = ^uint64(0)
	loopback := [16]byte{127, 0, 0, 1}
	id := socketID{Source: loopback, Destination: loopback, Cookie: anyCookie}
	binary.BigEndian.PutUint16(id.SourcePort[:], uint16(from))
	binary.BigEndian.PutUint16(id.DestinationPort[:], uint16(to))

	header := unix.NlMsghdr{
		Len:   uint32(binary.Size(socketRequest{})),
		Type:  unix.SOCK_DIAG_BY_FAMILY,
		Flags: unix.NLM_F_REQUEST,
	}
	return socketRequest{Header: header, Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, ID: id}
}
