package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"varve/internal/test/testwait"
)

// A library is a real client, which a sustained load uses instead of prepared requests.
type library int

const (
	noLibrary library = iota
	javaLibrary
	librdkafka
)

const (
	latestOffset = -1 // as a timestamp of ListOffsets
	// maxConsumerLag is how many records a consumer may be behind before its producer pauses. It keeps the consumer
	// within the local segments.
	maxConsumerLag = 100_000
	// pausePoll is how often a library's producer learns whether it has to pause.
	pausePoll = 50 * time.Millisecond
)

// realClients are a library's producer and consumer of one topic. They are safe for concurrent use.
type realClients interface {
	// produce sends records while mayProduce is true, until ctx ends. It returns their number once all of them are
	// acknowledged.
	produce(ctx context.Context, mayProduce func() bool) (int64, error)
	// consumed returns how many records the consumer has got. It may lack the last unreportedRecords.
	consumed() (int64, error)
	close()
}

// openClients starts the clients of t, and waits until the consumer has read what the topic has.
func (s *sustainedRun) openClients(t *tieredTopic) (err error) {
	if t.library == javaLibrary {
		t.clients, err = s.jvm.open(t.addr, t.name)
	} else {
		t.clients, err = startKcat(t.addr, t.name)
	}
	if err != nil {
		return err
	}
	s.clients = append(s.clients, t.clients)
	return t.awaitConsumer()
}

// pollClients brings t.acked up to date, and returns how many records the consumer has got. Without real clients that
// is t.acked. kcat does not count acknowledgements, so the high watermarks stand for them, which produceWithClients
// checks.
func (t *tieredTopic) pollClients() (consumed int64, err error) {
	if t.clients == nil {
		return t.acked.Load(), nil
	}

	ends, err := t.sumOfOffsets(latestOffset)
	if err != nil {
		return 0, err
	}
	for { // a concurrent call may have seen more
		known := t.acked.Load()
		if known >= ends || t.acked.CompareAndSwap(known, ends) {
			return t.clients.consumed()
		}
	}
}

// produceWithClients saturates the topic until ctx ends, and waits until all records are acknowledged and consumed.
func (t *tieredTopic) produceWithClients(ctx context.Context) error {
	before := t.acked.Load()
	acknowledged, err := t.clients.produce(ctx, t.mayProduce)
	if err != nil {
		return err
	}
	if err := t.awaitConsumer(); err != nil {
		return err
	}
	if stored := t.acked.Load() - before; stored != acknowledged {
		return fmt.Errorf("%d records were acknowledged, but the topic has %d more", acknowledged, stored)
	}
	return nil
}

// awaitConsumer waits until the consumer has every record once.
func (t *tieredTopic) awaitConsumer() error {
	var consumed int64
	var err error
	testwait.Poll(time.Minute, pausePoll, func() bool {
		consumed, err = t.pollClients()
		return err != nil || consumed >= t.acked.Load()-unreportedRecords
	})

	if lag := t.acked.Load() - consumed; lag < 0 || lag > unreportedRecords {
		err = errors.Join(err, fmt.Errorf("the consumer has got %d of %d records", consumed, t.acked.Load()))
	}
	return err
}

// jsonLines returns the values that real clients send, each followed by a line break.
func jsonLines() (lines []byte) {
	next := jsonValues(0)
	for range jsonKeys {
		lines = append(lines, next()...)
		lines = append(lines, '\n')
	}
	return lines
}
