package dev

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"varve/internal/cli/output"
)

const (
	// devStopGrace is how long a broker may take to stop. It exceeds the default of varve.shutdown.timeout.ms.
	devStopGrace = time.Minute
	// slowStop is after how long the user is told that a broker has not stopped yet.
	slowStop = 5 * time.Second
	// hurryInterval is how often SIGINT is repeated: a broker counts it only after its stop has begun.
	hurryInterval = 100 * time.Millisecond
)

// stopCluster ends the first broker last. That one leads everything then, so that the next varve
// dev can go on with it alone. Closing hurry ends the brokers' wait for the bucket and Postgres.
func stopCluster(brokers []*child, hurry <-chan struct{}, log *slog.Logger) error {
	errs := make([]error, len(brokers))
	var stopping sync.WaitGroup
	for i := len(brokers) - 1; i >= 0; i-- {
		if i == 0 {
			stopping.Wait()
		}
		stopping.Go(func() { errs[i] = errors.Join(brokers[i].stop(hurry, log), brokers[i].checkNotRestarted()) })
	}
	stopping.Wait()
	return errors.Join(errs...)
}

// stop ends the broker if it still runs, by SIGKILL after devStopGrace. The error has its exit status.
func (b *child) stop(hurry <-chan struct{}, log *slog.Logger) error {
	if errors.Is(b.process.Signal(syscall.SIGTERM), os.ErrProcessDone) {
		return nil // await or watch has reported its end
	}

	slow, deadline := time.After(slowStop), time.After(devStopGrace)
	var interrupts <-chan time.Time
	for {
		select {
		case <-slow:
			log.Info("waiting for a broker to stop", "broker", b.id, "path", b.logFile(),
				"hint", "Ctrl-C ends its wait for the bucket and Postgres")
		case <-hurry:
			hurry, interrupts = nil, time.Tick(hurryInterval)
		case <-interrupts:
			_ = b.process.Signal(os.Interrupt) // it may have ended
		case <-deadline:
			_ = b.process.Kill()
			<-b.ended
			return fmt.Errorf("broker %d did not stop within %v and was killed", b.id, devStopGrace)
		case <-b.ended:
			// One that has only just started dies of the signal, and has no status.
			if exit := (*exec.ExitError)(nil); errors.As(b.err, &exit) && exit.Exited() {
				return &output.ExitError{Code: exit.ExitCode(),
					Err: fmt.Errorf("broker %d: %s", b.id, strings.TrimPrefix(b.lastWords(), "varve: "))}
			}
			return nil
		}
	}
}

// checkNotRestarted fails if somebody has started the broker again with its restartCommand.
func (b *child) checkNotRestarted() error {
	if c, err := net.DialTimeout("tcp", b.kafka, time.Second); err == nil {
		_ = c.Close()
		return fmt.Errorf("broker %d at %s was started elsewhere and still runs, now without Postgres: stop it there",
			b.id, b.kafka)
	}
	return nil
}
