package testcluster

import "syscall"

// DieWithParent ends a process that a test starts when the test's process does, however it ends.
func DieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
