package testcluster

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// Terminate ends a broker process as an orchestrator does: by SIGTERM, and by SIGKILL after the grace
// period. It returns the exit status, or an error if the process had ended before or had to be killed.
// Different brokers may be terminated concurrently.
func (b *Broker) Terminate(grace time.Duration) (status int, err error) {
	v := b.system.(*varve)
	if err := v.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return 0, errors.Join(err, b.TryKill())
	}
	select {
	case <-v.ended:
		b.up = false
		return v.cmd.ProcessState.ExitCode(), nil
	case <-time.After(grace):
		return 0, errors.Join(fmt.Errorf("still running %v after SIGTERM", grace), b.TryKill())
	}
}
