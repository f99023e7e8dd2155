package buckets

import (
	"context"
	"io"

	"golang.org/x/time/rate"
)

// A RateLimitedReader reads no faster than its limit.
type RateLimitedReader struct {
	Ctx   context.Context
	R     io.Reader
	Limit *rate.Limiter
}

// Read implements io.Reader.
func (p RateLimitedReader) Read(b []byte) (int, error) {
	// WaitN fails for more bytes than a burst, so a single read takes no more.
	if burst := p.Limit.Burst(); burst > 0 && len(b) > burst {
		b = b[:burst]
	}

	n, err := p.R.Read(b)
	if n == 0 || p.Limit.Burst() == 0 {
		return n, err
	}
	if late := p.Limit.WaitN(p.Ctx, n); late != nil {
		return n, late
	}
	return n, err
}
