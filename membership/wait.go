package membership

import (
	"math/rand/v2"
	"time"
)

// signal sets a flag that is held in a channel of capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// jitter returns a duration in [d/2, 3d/2), so that brokers do not all come back at the same
// moment.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d) }
