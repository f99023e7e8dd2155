//go:build !linux

package testcluster

// ownsConnection cannot tell here whose a connection is.
func ownsConnection([]int, int, int) bool { return false }
