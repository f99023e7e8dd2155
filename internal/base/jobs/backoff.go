package jobs

import (
	"math/rand/v2"
	"time"
)

// maxDoublings bounds backoff at 16 intervals.
const maxDoublings = 4

// backoff returns how long to wait after so many consecutive failures: not at all after the first,
// then up to 1, 2, 4, 8 and 16 intervals. Half of it is random, so that what has failed together
// does not come back together.
func backoff(failures int, interval time.Duration) time.Duration {
	if failures < 2 {
		return 0
	}
	d := max(interval, interval<<min(failures-2, maxDoublings)) // the shift may overflow
	return d/2 + rand.N(d/2+1)
}

// jitter varies a pause by a tenth, so that brokers do not work in step.
func jitter(d time.Duration) time.Duration {
	return max(d-d/20, d-d/20+rand.N(d/10+1)) // the sum may overflow
}
