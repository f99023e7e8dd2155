package server

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

const (
	// maxMissing bounds the topics that wait to be created automatically, and those that are
	// remembered because that failed. Clients ask again for the others.
	maxMissing = 1000
	// autoCreateWait is how long the answer to a Metadata request waits for topics that are being
	// created. That takes some tens of milliseconds. A client that is told "unknown topic" instead
	// gives up, or asks again only after a pause.
	autoCreateWait = 2 * time.Second
	// notCreatedPause is how long a topic that could not be made is not tried again: clients ask
	// ten times a second and more.
	notCreatedPause = time.Second
	// notCreatedLog is how often the log tells why a topic cannot be made.
	notCreatedLog = time.Minute
)

// missingTopics are topics that Metadata requests have named, and that are to be created. One
// goroutine does that, each time for all that have been named meanwhile.
type missingTopics struct {
	wake   chan struct{} // holds one signal: there are names
	making chan struct{} // holds one element while a goroutine makes topics

	mu    sync.Mutex
	names map[string]bool
	tried chan struct{} // closes when names have been made, or could not be
	since time.Time     // when the creation that is under way began; zero: there is none
}

func newMissingTopics() *missingTopics {
	return &missingTopics{wake: make(chan struct{}, 1), making: make(chan struct{}, 1), names: map[string]bool{},
		tried: make(chan struct{})}
}

// enqueue has topics created. tried closes when they are, or when that has failed.
//
// patience is how long the client should wait for tried. Time that the creation under way has taken
// already is subtracted: while the metadata store is away, only the first client waits in vain. It
// is 0 if too many topics wait.
func (m *missingTopics) enqueue(names []string, now time.Time) (tried <-chan struct{}, patience time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fit := names[:min(len(names), maxMissing-len(m.names))]
	for _, name := range fit {
		m.names[name] = true
	}

	// One signal stands for all names that have come since the last creation began.
	select {
	case m.wake <- struct{}{}:
	default:
	}

	// The client has nothing to wait for if not all of its topics are going to be made.
	if len(fit) < len(names) {
		return nil, 0
	}

	patience = autoCreateWait
	if !m.since.IsZero() {
		patience -= now.Sub(m.since)
	}
	return m.tried, patience
}

// drain hands over the topics to make now. done is to be called when they have been tried.
func (m *missingTopics) drain(now time.Time) (names map[string]bool, done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names = m.names
	tried := m.tried

	// Clients that ask from now on wait for the next creation.
	m.names = map[string]bool{}
	m.tried = make(chan struct{})
	m.since = now

	return names, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.since = time.Time{}
		close(tried)
	}
}

// createMissing makes the topics that Metadata requests asked for until ctx ends. Of several that
// run, one for each listener, one works. Failures are left for the clients to see when they ask
// again.
func (s *Server) createMissing(ctx context.Context) {
	// The others wait here. When the listener of the one that works ends, another one goes on.
	select {
	case s.missing.making <- struct{}{}:
		defer func() { <-s.missing.making }()
	case <-ctx.Done():
		return
	}

	failed := notCreated{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.missing.wake:
		}

		names, done := s.missing.drain(s.now())
		s.autoCreate(ctx, names, failed)
		done()
	}
}

// notCreated has the topics that could not be made: when they were tried, and when the log told so.
type notCreated map[string]struct{ tried, logged time.Time }

// note remembers that a topic was tried. It returns true if the log is to tell why that failed.
func (n notCreated) note(name string, now time.Time) (tell bool) {
	// Clients may name any number of topics. One that is forgotten is tried and logged once more.
	if len(n) >= maxMissing {
		clear(n)
	}

	last := n[name]
	tell = now.Sub(last.logged) >= notCreatedLog
	if tell {
		last.logged = now
	}

	last.tried = now
	n[name] = last
	return tell
}

// autoCreate makes topics with the broker's defaults, but for those that failed a moment ago. It
// returns when they are led.
func (s *Server) autoCreate(ctx context.Context, names map[string]bool, failed notCreated) {
	now := s.now()
	maps.DeleteFunc(names, func(name string, _ bool) bool { return now.Sub(failed[name].tried) < notCreatedPause })
	if len(names) == 0 {
		return
	}

	// A topic may be there already: another broker has made it, or it was asked for again before
	// this image.
	s.refresh(ctx)
	im := s.cfg.Image()
	plan := newTopicPlan(im, s.cfg.Broker(), 0)
	for name := range names {
		switch {
		case im.ByName[name] != nil:
		case name == metadata.OffsetsTopic:
			plan.addOffsetsTopic()
		default:
			t := kmsg.NewCreateTopicsRequestTopic()
			t.Topic = name
			t.NumPartitions = -1
			t.ReplicationFactor = -1
			plan.add(t)
		}
	}

	plan.evenOut()

	// Another broker may make the same topic at the same time. That is no failure.
	making, cancel := adminContext(ctx, 0)
	defer cancel()
	for i, o := range s.createTopics(making, plan.topics, false) {
		if o.Err != nil && !errors.Is(o.Err, kerr.TopicAlreadyExists) {
			plan.failed[plan.topics[i].Name] = o.Err
		}
	}

	for name, err := range plan.failed {
		if failed.note(name, now) {
			s.log.Warn("topic not created automatically", "topic", name, "error", err,
				"hint", "create it by hand, or mend what the error names: clients that want it wait")
		}
	}

	var there []newPartitions // made here, or by another broker a moment ago
	for name := range names {
		if plan.failed[name] == nil {
			there = append(there, newPartitions{topic: name})
		}
	}
	s.awaitLed(ctx, there)
}
