package feed

import (
	"context"
	"time"
)

const timeSlice = 10 * time.Millisecond

// A core is one goroutine's share of the cores that conversions may keep busy. Package cpu says why.
type core struct {
	busy  chan struct{} // a semaphore that all conversions share
	since time.Time     // zero unless it is held
}

// hold waits for a core, or for the end of ctx. A caller that has had one for a time slice lets the others go first.
func (c *core) hold(ctx context.Context) {
	if time.Since(c.since) < timeSlice {
		return
	}
	c.release()
	select {
	case c.busy <- struct{}{}:
		c.since = time.Now()
	case <-ctx.Done():
	}
}

func (c *core) release() {
	if !c.since.IsZero() {
		c.since = time.Time{}
		<-c.busy
	}
}
