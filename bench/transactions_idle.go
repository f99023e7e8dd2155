package main

import "time"

// idleTransactional measures what producers cost that have committed a transaction each, and send
// nothing any more.
func idleTransactional(r *run) (figures, error) {
	const producers = 1000
	if err := createTopic(r.addr, "bench", transactionPartitions, r.system.topic); err != nil {
		return nil, err
	}

	// idle returns the CPU of the broker and its Postgres in percent, once they have come to rest.
	idle := func() float64 {
		time.Sleep(r.length)
		s := begin(family(r.pid)...)
		time.Sleep(r.length)
		wall, cpu := s.end()
		return 100 * cpu / wall
	}
	without := idle()

	open, err := openTransactional(r.addr, producers)
	defer closeAll(open)
	if err != nil {
		return nil, err
	}
	for _, producer := range open {
		if err := transactOnce(producer, 0, make([]byte, recordSize)); err != nil {
			return nil, err
		}
	}
	return figures{"CPU % without them": without, "CPU %": idle()}, nil
}
