package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/ingest"
)

// An acknowledgement is the response to a Produce whose records are appended, but not committed yet. No goroutine waits
// for that. Whoever commits them calls Acknowledged and Flush, so these must never block.
type acknowledgement struct {
	pending *ingest.Pending
	produce *pendingProduce
	timeout time.Duration
	end     func() // is called when the wait is over

	conn     *conn
	exchange *exchange
}

// begin has x answered on c later. Until then it is one of c.waits.
func (k *acknowledgement) begin(ctx context.Context, c *conn, x *exchange) {
	k.conn = c
	k.exchange = x
	c.waits.Add(1)
	k.pending.Then(ctx, k.timeout, k)
}

// Acknowledged makes the response.
func (k *acknowledgement) Acknowledged(results []ingest.PartitionResult) {
	c, x := k.conn, k.exchange
	k.end()
	r := c.guard(kmsg.Produce, func() reply { return c.server.answerProduce(k.produce, results) })
	x.bill.countPause()
	c.answers.completeUnsent(x, r)
	c.server.metrics.inFlight.Dec()
}

// Flush sends the response, together with the others that the connection has ready.
func (k *acknowledgement) Flush() {
	c := k.conn
	if !c.answers.writeWithoutWaiting() {
		c.waits.Go(c.answers.resumeWriting)
	}
	c.waits.Done()
}
