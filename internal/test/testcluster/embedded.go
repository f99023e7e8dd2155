package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"varve/internal/base/jobs"
)

// A Launcher starts a broker in this process, with b.Jobs, and sets the addresses of b. The broker
// runs until ctx ends.
type Launcher func(ctx context.Context, b *Broker, configFile string, log io.Writer) (Running, error)

// Running is a broker in this process.
type Running interface {
	// Wait returns when the broker has stopped. Its error wraps ErrDiskNeeded in place of exit status 3.
	Wait() error
	// Hurry shortens the stop.
	Hurry()
}

// Launch runs the brokers in this process. Package inprocess supplies the Launcher.
func Launch(l Launcher) ClusterOption { return func(c *clusterConfig) { c.launch = l } }

var errNoProcess = errors.New("testcluster: signals need a broker that is a process")

// embedded runs a broker in this process.
type embedded struct {
	launch Launcher
	manual bool
	log    io.Writer // of LogTo
	broker Running
	cancel context.CancelFunc
	ended  chan error // delivers the broker's result, and is closed then
}

// prefixed puts a name before each write.
type prefixed struct {
	name string
	w    io.Writer
}

func (p prefixed) Write(line []byte) (int, error) {
	_, err := fmt.Fprintf(p.w, "%s %s", p.name, line)
	return len(line), err
}

func (e *embedded) pid() int { panic(errNoProcess) }

func (e *embedded) hurry() { e.broker.Hurry() }

func (e *embedded) start(b *Broker) error {
	log, err := os.OpenFile(b.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	var out io.Writer = log
	if e.log != nil {
		out = io.MultiWriter(log, prefixed{filepath.Base(b.Dir), e.log})
	}
	if e.manual {
		b.Jobs = &jobs.Manual{}
	}

	// Not the test's context: brokers stop after their clients.
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(patience, cancel).Stop()
	running, err := e.launch(ctx, b, configFile(b.Dir), out)
	if err != nil {
		cancel()
		return errors.Join(err, log.Close())
	}

	ended := make(chan error, 1)
	e.broker, e.cancel, e.ended = running, cancel, ended
	go func() {
		defer close(ended)
		err := running.Wait()
		if err != nil {
			fmt.Fprintln(log, "varve:", err)
		}
		ended <- errors.Join(err, log.Close())
	}()
	return nil
}

func (e *embedded) stop(b *Broker, kill bool) error {
	if kill {
		return errNoProcess
	}
	e.cancel()
	select {
	case err := <-e.ended:
		b.up = false // also after an error
		return err
	case <-time.After(patience):
		return fmt.Errorf("the broker did not stop within %v", patience)
	}
}
