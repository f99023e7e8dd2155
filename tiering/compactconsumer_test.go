package tiering

import (
	"maps"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
)

// A consumer reads committed records as Java's does, from any replica, and keeps the last value of each key.
type consumer struct {
	offset int64
	state  map[string]string
}

func (x *tieredWorld) startConsumer() {
	if len(x.consumers) < 4 {
		x.note("a consumer starts")
		x.consumers = append(x.consumers, &consumer{offset: x.logStart, state: map[string]string{}})
	}
}

// fetchSome has each consumer fetch a little.
func (x *tieredWorld) fetchSome() {
	for _, c := range x.consumers {
		x.consume(c, x.brokers[x.rnd.IntN(len(x.brokers))], 1+x.rnd.IntN(8))
	}
}

// catchUp lets replicas and consumers catch up before delete.retention.ms passes, as Kafka demands. A consumer that an
// open transaction holds up stays.
func (x *tieredWorld) catchUp() {
	for _, b := range x.brokers {
		b.learn()
	}
	x.consumers = slices.DeleteFunc(x.consumers, func(c *consumer) bool {
		for c.offset < x.leader.Offsets().LastStable {
			x.consume(c, x.brokers[x.rnd.IntN(len(x.brokers))], 1+x.rnd.IntN(20))
		}
		if c.offset < x.leader.log.End() {
			return false
		}

		x.seen.consumers++
		if want := x.stateOf(x.history[:c.offset]); !maps.Equal(c.state, want) {
			x.fail("a consumer has %v at offset %d, want %v", c.state, c.offset, want)
		}
		return true
	})
}

// consume has c take one response of b, with up to so many batches.
func (x *tieredWorld) consume(c *consumer, b *broker, most int) {
	stable := b.Offsets().LastStable
	if c.offset >= stable {
		return
	}
	batches, aborted := b.respond(c.offset, stable, most)
	x.note("a consumer gets", len(batches), "batches from offset", c.offset, "of", b)

	aborting := map[int64]bool{}
	for _, batch := range batches {
		for ; len(aborted) > 0 && aborted[0].FirstOffset <= batch.LastOffset(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		if batch.Control() {
			m, isMarker, err := record.ParseMarker(batch)
			x.must(err)
			if isMarker && !m.Commit {
				delete(aborting, batch.ProducerID())
			}
		} else if !batch.Transactional() || !aborting[batch.ProducerID()] {
			x.must(c.apply(batch))
		}
		c.offset = batch.LastOffset() + 1
	}
	if len(batches) == 0 {
		c.offset = stable
	}
}

func (c *consumer) apply(b record.Batch) error {
	return b.Walk(0, func(r *record.Record) error {
		if r.Offset(b) >= c.offset && r.Value == nil {
			delete(c.state, string(r.Key))
		} else if r.Offset(b) >= c.offset {
			c.state[string(r.Key)] = string(r.Value)
		}
		return nil
	})
}

// respond returns batches of [from, upTo), and their aborted transactions, as package fetch does.
func (b *broker) respond(from, upTo int64, most int) (batches []record.Batch, aborted []commitlog.AbortedTxn) {
	local := b.log.LocalStart()
	var r reading
	if from < local {
		b.readBucket(&r, b.cloud.live(), 1<<62)
		batches = r.batches
	}
	keep := func(end int64) {
		batches = slices.DeleteFunc(batches, func(x record.Batch) bool {
			return x.LastOffset() < from || x.BaseOffset() >= end
		})
		batches = batches[:min(len(batches), most)]
	}
	keep(min(local, upTo))
	if len(batches) == 0 {
		from = max(from, local)
		r = reading{}
		batches = b.batches(from, upTo)
		keep(upTo)
	}
	if len(batches) == 0 {
		return nil, nil
	}

	end := batches[len(batches)-1].LastOffset() + 1
	aborted, err := b.log.Aborted(from, end)
	b.must(err)
	aborted, _ = commitlog.AppendAborted(aborted, r.indexes[0], from, end)
	slices.SortFunc(aborted, func(x, y commitlog.AbortedTxn) int { return int(x.FirstOffset - y.FirstOffset) })
	return batches, slices.CompactFunc(aborted, func(x, y commitlog.AbortedTxn) bool {
		return x.FirstOffset == y.FirstOffset
	})
}
