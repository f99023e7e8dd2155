package testcluster

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	statusDiskNeeded  = 3
	statusNotBackedUp = 4
	hurryInterval     = 100 * time.Millisecond
)

// ErrDiskNeeded stands for exit status 3 of a broker in this process. Tests use IsDiskNeeded.
var ErrDiskNeeded = errors.New("exit status 3")

// IsDiskNeeded reports whether an error of TryStop means exit status 3: partitions still need the broker's disk.
func IsDiskNeeded(err error) bool {
	var exit *exec.ExitError
	return errors.Is(err, ErrDiskNeeded) || errors.As(err, &exit) && exit.ExitCode() == statusDiskNeeded
}

// ErrNotBackedUp stands for exit status 4 of a broker in this process. Tests use IsNotBackedUp.
var ErrNotBackedUp = errors.New("exit status 4")

// IsNotBackedUp reports whether an error of TryStop means exit status 4: the last backup has failed.
func IsNotBackedUp(err error) bool {
	var exit *exec.ExitError
	return errors.Is(err, ErrNotBackedUp) || errors.As(err, &exit) && exit.ExitCode() == statusNotBackedUp
}

// StopInOutage is Stop for a broker that may be unable to hand its partitions over. It waits only a few seconds
// for the bucket, Postgres and other brokers, and may end with exit status 0, 3 or 4.
func (b *Broker) StopInOutage(t testing.TB) {
	t.Helper()
	b.end(t, b.TryStopInOutage)
}

// StopAllInOutage is StopInOutage for all running brokers at the same time.
func (c *Cluster) StopAllInOutage(t testing.TB) {
	t.Helper()
	c.stopAll(t, (*Broker).TryStopInOutage)
}

// TryStopInOutage is StopInOutage for a caller that is no test. The broker must not be paused.
func (b *Broker) TryStopInOutage() error {
	stopped := make(chan error, 1)
	go func() { stopped <- b.TryStop() }()
	for {
		select {
		case err := <-stopped:
			// A stop that hangs ends with status 3 too, at its timeout.
			if IsNotBackedUp(err) || IsDiskNeeded(err) && !strings.Contains(err.Error(), "varve.shutdown.timeout.ms") {
				return nil
			}
			return err
		case <-time.After(hurryInterval): // a SIGINT counts only after the stop has begun
			b.system.hurry()
		}
	}
}
