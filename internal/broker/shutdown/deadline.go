package shutdown

import (
	"context"
	"time"
)

const (
	// closeTime is the part of varve.shutdown.timeout.ms that is kept for closing the logs and signing off.
	closeTime = 5 * time.Second
	// hurryTime is how long a broker still waits for others after Broker.Hurry.
	hurryTime = 3 * time.Second
)

// Deadline returns a context that ends when a broker must stop waiting for the bucket, Postgres and
// its peers. The timeout runs from the end of ctx. hurry may be nil.
func Deadline(ctx context.Context, timeout time.Duration, hurry <-chan struct{}) (context.Context,
	context.CancelFunc) {
	deadline, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		defer time.AfterFunc(timeout-min(closeTime, timeout/2), cancel).Stop()
		select {
		case <-hurry:
			defer time.AfterFunc(hurryTime, cancel).Stop()
			<-deadline.Done()
		case <-deadline.Done():
		}
	})
	return deadline, cancel
}
