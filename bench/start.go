package main

import (
	"time"

	"varve/internal/test/testwait"
)

// start measures how long a user waits for the first acknowledged record: in the empty directory in
// which the broker has just been started, and after a clean stop in the same directory. The broker
// that it leaves is the second one.
func start(r *run) (figures, error) {
	sinceReady := time.Now()
	if err := createTopic(r.addr, "bench", 1, r.system.topic); err != nil {
		return nil, err
	}
	if err := acknowledgeOne(r.addr); err != nil {
		return nil, err
	}
	first := r.ready + time.Since(sinceReady)

	// While r.broker is nil, the caller knows that there is no broker left to stop.
	stop := r.stop
	r.broker = nil
	if err := stop(); err != nil {
		return nil, err
	}

	again := time.Now()
	b, err := r.system.start(r.dir)
	if err != nil {
		return nil, err
	}
	r.broker = b
	if err := acknowledgeOne(r.addr); err != nil {
		return nil, err
	}
	return figures{"first s": first.Seconds(), "again s": time.Since(again).Seconds()}, nil
}

// acknowledgeOne produces one record and waits for its acknowledgement. A leader that is not there
// yet is asked again: a broker may say that it is ready before it leads its partitions.
func acknowledgeOne(addr string) error {
	frame := produceFrame("bench", 0, newBatch(1))
	return testwait.Retry(10*time.Second, 0, func() error {
		return pipeline(addr, 1, 1, func(int) []byte { return frame }, nil)
	})
}
