package console

import (
	"context"
	"net/http"
	"time"
)

// maxWait is how long a request waits for a place in its lane.
const maxWait = 20 * time.Second

// A lane bounds the requests of one kind, so that they do not hold up the others.
type lane struct {
	places   chan struct{} // has an element for each request that is worked on
	workTime time.Duration // of one request, from when it has its place
}

func newLane(places int, workTime time.Duration) lane {
	return lane{make(chan struct{}, places), workTime}
}

// enter waits for a place, and returns the context of the work. The wait does not shorten that: a request that got its
// place late would fail, and blame the cluster. Unless there is an error, the caller must call leave.
func (l lane) enter(ctx context.Context) (work context.Context, leave func(), err error) {
	waiting, stopWaiting := context.WithTimeout(ctx, maxWait)
	defer stopWaiting()
	select {
	case l.places <- struct{}{}:
	case <-waiting.Done():
		return nil, nil, &problem{http.StatusServiceUnavailable,
			"The console of this broker is busy. Try again in a moment."}
	}

	work, cancel := context.WithTimeout(ctx, l.workTime)
	leave = func() {
		cancel()
		<-l.places
	}
	return work, leave, nil
}
