// Package sharestate has what is stored of a share group's progress in a partition. It is shared by the
// delivery state machine, the metadata store and the tools that show queues.
package sharestate

import (
	"errors"
	"time"

	"varve/metadata"
)

// Key names a share partition: one partition, as one share group sees it.
type Key struct {
	Group string
	metadata.TopicPartition
}

// RecordState is a record's delivery state. The numbers are Kafka's, and are stored.
type RecordState int8

// The delivery states.
const (
	Available    RecordState = 0
	Acquired     RecordState = 1 // never stored
	Acknowledged RecordState = 2
	Archiving    RecordState = 3 // its dead letter is yet to be written
	Archived     RecordState = 4
)

// Cause is why a record becomes a dead letter. The numbers are stored.
type Cause int8

// The causes.
const (
	Rejected      Cause = 1
	DeliveryLimit Cause = 2
)

// A Range is the offsets from First to Last, inclusive, which have one state.
type Range struct {
	First, Last   int64
	State         RecordState
	DeliveryCount int16
	Cause         Cause // 0 unless Archiving
}

// Uninitialized is the start offset until a leader has applied share.auto.offset.reset.
const Uninitialized int64 = -1

// Progress is how far a group has come in a partition.
type Progress struct {
	StartOffset int64 // every record below is finished
	// Ranges ascend from StartOffset, and do not overlap. An offset in none was never delivered.
	Ranges []Range
	Lost   Losses
}

// State is a share partition's row. Each write replaces it whole, so that retries are harmless.
type State struct {
	Key
	Progress
	StateEpoch  int64 // new with each reset of the offset, and each re-creation
	LeaderEpoch int32 // of the leader that has claimed the row
	Sequence    int64 // grows with each claim and each write
	// ResetAt is the moment as of which share.auto.offset.reset applies to an Uninitialized row; zero: now.
	// It is set if the group has begun in another partition of the topic, or Postgres may have lost that it has.
	ResetAt time.Time
}

// The errors of claims and writes.
var (
	ErrNotFound = errors.New("the share group has no state for the partition")
	ErrFenced   = errors.New("the share partition has a later state epoch or leader epoch")
)

// ErrDeadLetters refuses a reset, or a deletion of offsets or a group. Clients get it as POLICY_VIOLATION.
var ErrDeadLetters = errors.New("this would discard records whose dead letters are not written yet: retry once they " +
	"are (varve group describe says why they wait), or give them up by removing the group's " +
	"errors.deadletterqueue.topic.name")
