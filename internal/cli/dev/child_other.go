//go:build !linux

package dev

import "syscall"

// childAttributes keep a terminal's Ctrl-C from the brokers of a development cluster: the parent
// stops them, before Postgres.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
