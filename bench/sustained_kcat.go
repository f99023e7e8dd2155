package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// kcat's consumer prints markBytes for each record. Its output is buffered, since a write for each record would
	// slow it down, so the count lacks up to unreportedRecords.
	markBytes         = 16
	unreportedRecords = 4096 / markBytes
)

// kcatClients are the realClients of librdkafka. The consumer stays, and each turn has a new producer.
type kcatClients struct {
	addr, topic string
	lines       []byte
	consumer    *exec.Cmd
	printed     atomic.Int64  // bytes, by the consumer
	ended       chan struct{} // closed when the consumer has
}

func startKcat(addr, topic string) (realClients, error) {
	c := &kcatClients{addr: addr, topic: topic, lines: jsonLines(), ended: make(chan struct{})}
	c.consumer = exec.Command("kcat", "-b", addr, "-G", topic, "-q", "-X", "auto.offset.reset=earliest",
		"-f", strings.Repeat("x", markBytes), topic)
	c.consumer.Stdout, c.consumer.Stderr = c, os.Stderr
	if err := c.consumer.Start(); err != nil {
		return nil, err
	}

	go func() {
		_ = c.consumer.Wait() // consumed reports any end
		close(c.ended)
	}()
	return c, nil
}

// Write takes the consumer's output.
func (c *kcatClients) Write(p []byte) (int, error) {
	c.printed.Add(int64(len(p)))
	return len(p), nil
}

func (c *kcatClients) consumed() (int64, error) {
	select {
	case <-c.ended:
		return 0, fmt.Errorf("kcat's consumer has ended: %v", c.consumer.ProcessState)
	default:
		return c.printed.Load() / markBytes, nil
	}
}

func (c *kcatClients) produce(ctx context.Context, mayProduce func() bool) (records int64, err error) {
	const linesPerWrite, lineBytes = 32, recordSize + 1
	producer := exec.Command("kcat", "-b", c.addr, "-P", "-t", c.topic, "-X", "enable.idempotence=true",
		"-X", "compression.codec=lz4")
	producer.Stderr = os.Stderr
	input, err := producer.StdinPipe()
	if err != nil {
		return 0, err
	}
	if err := producer.Start(); err != nil {
		return 0, err
	}

	for err == nil && ctx.Err() == nil {
		if !mayProduce() {
			time.Sleep(pausePoll)
			continue
		}
		_, err = input.Write(c.lines[records%jsonKeys*lineBytes:][:linesPerWrite*lineBytes])
		records += linesPerWrite
	}

	// At the end of its input kcat waits for all acknowledgements, and fails if one is an error.
	if err := errors.Join(err, input.Close(), producer.Wait()); err != nil {
		return 0, fmt.Errorf("kcat's producer: %w", err)
	}
	return records, nil
}

func (c *kcatClients) close() {
	_ = c.consumer.Process.Kill() // fails if it has ended
	<-c.ended
}
