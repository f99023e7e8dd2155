package main

const rf3Partitions = 8

// replicated makes the topic of a run, and returns who leads what.
func (r *clusterRun) replicated() ([]target, error) {
	if err := r.createReplicated("bench", rf3Partitions, nil); err != nil {
		return nil, err
	}
	return r.led("bench")
}

// rf3 measures how long three brokers take for little, and how much they take.
func rf3(l *lasting) (figures, error) {
	f := figures{}
	err := l.withTopic(func(topic string, targets []target) error { // first: the disk has nothing left to do
		batch := newBatch(smallBatch)
		if _, err := paced(targets, topic, 10e6, batch, l.length/2); err != nil {
			return err
		}
		times, err := paced(targets, topic, 10e6, batch, l.length)
		f["at 10 MB/s: p50 ms"] = times.quantile(.5)
		f["at 10 MB/s: p99 ms"] = times.quantile(.99)
		return err
	})
	if err != nil {
		return nil, err
	}

	return f, l.withTopic(func(topic string, targets []target) error {
		batch := newBatch(bigBatch)
		if err := saturate(targets, topic, 4, 5, batch, l.size/4); err != nil { // segments and buffers are made
			return err
		}
		s := begin(l.pids()...)
		if err := saturate(targets, topic, 4, 5, batch, l.size); err != nil {
			return err
		}
		wall, cpu := s.end()
		mb := float64(l.size) / 1e6
		f["MB/s"] = mb / wall
		f["MB per CPU-s of all brokers"] = mb / cpu
		return nil
	})
}
