package fetch

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/testwait"
	"varve/metadata"
)

func entry(partition int32) SessionEntry {
	return NewEntry("t", metadata.TopicID{},
		PartitionRequest{TopicPartition: metadata.TopicPartition{Partition: partition}})
}

func TestTheLifeOfASession(t *testing.T) {
	var c Sessions
	now := time.Unix(1000, 0)
	s := c.Open([]SessionEntry{entry(0), entry(1)}, false, 1, now)
	results := []PartitionResult{{HighWatermark: 5}, {HighWatermark: 6}}
	if named := s.MarkTold([]SessionEntry{entry(0), entry(1)}, results); !named[0] || !named[1] {
		t.Fatal("the first answer must name everything")
	}

	if _, _, err := c.Next(s.ID, 9, false, nil, nil, now); !errors.Is(err, kerr.InvalidFetchSessionEpoch) {
		t.Fatal(err)
	}
	if _, _, err := c.Next(s.ID+1, 1, false, nil, nil, now); !errors.Is(err, kerr.FetchSessionIDNotFound) {
		t.Fatal(err)
	}
	if _, _, err := c.Next(s.ID, 1, true, nil, nil, now); !errors.Is(err, kerr.FetchSessionTopicIDError) {
		t.Fatal(err)
	}

	_, given, err := c.Next(s.ID, 1, false, []SessionEntry{entry(2)}, []SessionEntry{entry(0)}, now)
	if err != nil || len(given) != 2 || given[0].Request.TopicPartition.Partition != 1 ||
		given[1].Request.TopicPartition.Partition != 2 {
		t.Fatalf("%+v, %v", given, err)
	}
	if named := s.MarkTold(given, []PartitionResult{{HighWatermark: 6}, {HighWatermark: 1}}); named[0] || !named[1] {
		t.Fatalf("named %v: an unchanged partition is not named, a new one is", named)
	}

	near := metadata.BrokerID(2)
	_, given, err = c.Next(s.ID, 2, false, nil, nil, now)
	if err != nil {
		t.Fatal(err)
	}
	if named := s.MarkTold(given, []PartitionResult{{HighWatermark: 6, Near: &near}, {HighWatermark: 1}}); !named[0] ||
		named[1] {
		t.Fatalf("named %v: a reader that is not told of a nearer replica asks here for ever", named)
	}

	if other := c.Open([]SessionEntry{entry(7)}, false, 1, now.Add(time.Minute)); other != nil {
		t.Fatal("a session in use lost its slot")
	}
	if other := c.Open([]SessionEntry{entry(7)}, false, 1, now.Add(3*time.Minute)); other == nil {
		t.Fatal("an unused session kept its slot")
	}
}

// TestALateAnswer: a request that waits for records ends after the next one of its session has
// come. What that one has changed stays.
func TestALateAnswer(t *testing.T) {
	var c Sessions
	now := time.Unix(1000, 0)
	s := c.Open([]SessionEntry{entry(0)}, false, 1, now)
	_, waiting, err := c.Next(s.ID, 1, false, nil, nil, now)
	if err != nil {
		t.Fatal(err)
	}
	sought := entry(0)
	sought.Request.Offset = 50
	if _, _, err := c.Next(s.ID, 2, false, []SessionEntry{sought}, nil, now); err != nil {
		t.Fatal(err)
	}
	s.MarkTold(waiting, []PartitionResult{{HighWatermark: 5}})

	_, given, err := c.Next(s.ID, 3, false, nil, nil, now)
	if err != nil || given[0].Request.Offset != 50 {
		t.Errorf("%+v, %v: the reader has asked for offset 50", given, err)
	}
}

// TestSessionsShareABound: however many slots there are, what all sessions remember is bounded; a
// session that ends makes room.
func TestSessionsShareABound(t *testing.T) {
	var c Sessions
	now := time.Unix(1000, 0)
	many := make([]SessionEntry, maxSessionPartitions)
	for i := range many {
		many[i] = entry(int32(i))
	}
	var last *Session
	for i := range maxCachedPartitions / maxSessionPartitions {
		last = c.Open(many, false, 1000, now)
		if last == nil {
			t.Fatalf("no session %d", i)
		}
	}
	if c.Open(many[:1], false, 1000, now) != nil {
		t.Fatal("a session beyond the bound")
	}

	c.Close(last.ID)
	c.Close(last.ID)
	small := c.Open(many[:1], false, 1000, now)
	other := c.Open(many[:1], false, 1000, now)
	if small == nil || other == nil {
		t.Fatal("no room after a session was closed")
	}

	if again, given, err := c.Next(small.ID, 1, false, many, nil, now); again != nil || len(given) != len(many) ||
		err != nil {
		t.Fatalf("a session grew beyond the bound: %v, %d partitions, %v", again != nil, len(given), err)
	}
	if c.Open(many[:1], false, 1000, now) == nil {
		t.Fatal("no room after a session outgrew the bound")
	}
}

// TestAConnectionHasOneFollowerSession: whatever clients it names.
func TestAConnectionHasOneFollowerSession(t *testing.T) {
	fetcher, _ := started(t)
	f := NewFollowers(fetcher.partitions, nil)
	conn, end := context.WithCancel(t.Context())
	var first int32
	for i := range 100 {
		x, err := f.Begin(conn, &FollowerRequest{Broker: 2, Client: strconv.Itoa(i), MaxWait: time.Hour}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			first = x.Session()
		}
	}

	if len(f.mu.byID) != 1 || len(f.mu.byClient) != 1 {
		t.Errorf("%d sessions of %d clients", len(f.mu.byID), len(f.mu.byClient))
	}
	if _, err := f.Begin(conn, &FollowerRequest{Broker: 2, SessionID: first, SessionEpoch: 1},
		time.Now()); !errors.Is(err, kerr.FetchSessionIDNotFound) {
		t.Errorf("the first session: %v", err)
	}

	end()
	testwait.Until(t, patience, "the session ends with its connection", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.mu.byID)+len(f.mu.byClient)+len(f.mu.byConn) == 0
	})
}

// TestASuccessorMayBeginAnotherSession: a leader goes on until its successor no longer follows, for
// a second at most. The successor follows also if it has to begin its fetch session anew.
func TestASuccessorMayBeginAnotherSession(t *testing.T) {
	fetcher, partitions := started(t)
	f := NewFollowers(fetcher.partitions, nil)
	follow := func() {
		_, err := f.Begin(t.Context(), &FollowerRequest{Broker: 2, Client: "c", MaxWait: time.Hour,
			Partitions: []PartitionRequest{ask(partitions[0], 0)}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
	}
	follow()

	began := time.Now()
	electAnother(fetcher, partitions[0])
	testwait.Until(t, patience, "the leader resigns", func() bool {
		follow()
		return !partitions[0].Leading()
	})
	if took := time.Since(began); took < time.Second {
		t.Errorf("it resigned after %v, while its successor followed", took)
	}
}
