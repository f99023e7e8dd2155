package metadata

import "time"

// A Producer is what fences the batches of a producer: of two with one id, the one with the lower
// epoch is out of date.
type Producer struct {
	ID    int64
	Epoch int16
}

// Outcome says how the last transaction of a transactional id ended.
type Outcome int16

const (
	// NoTransaction: there has been none since the producer came.
	NoTransaction Outcome = 0
	// Undecided: it runs. Only clients that have one epoch for all transactions need that written
	// down.
	Undecided Outcome = 1
	// Committed: its records and offsets count.
	Committed Outcome = 2
	// Aborted: they do not.
	Aborted Outcome = 3
)

// A Transaction is what the coordinator persists of one transactional id.
type Transaction struct {
	ID    string
	Shard int32

	// Version grows with each write of the id. It tells which of two states is the later one,
	// should Postgres lose commits.
	Version int64

	// Producer is the only one that may write. Previous is the one that it has replaced, so that a
	// client whose answer was lost is known when it asks again (KIP-360). The zero value of its ID
	// is a valid one: -1 stands for none.
	Producer Producer
	Previous Producer

	// Timeout is how long a transaction may last (transaction.timeout.ms).
	Timeout time.Duration
	Outcome Outcome

	// StartedAt is when the running transaction began, by Postgres' clock. It is zero if none runs,
	// and may be zero during a transaction's first second.
	StartedAt time.Time

	// Participants are the partitions that transactions of this id may have written to. They stay
	// from one transaction to the next.
	Participants []TopicPartition

	// Decisions are those whose markers may not all have been written.
	Decisions []Decision

	ChangedAt time.Time // by Postgres' clock; the store sets it
}

// A Decision ends a transaction in the logs of its participants.
type Decision struct {
	// Producer is what the markers name. Its epoch is above that of the transaction's records if
	// Fences is true, and else the same.
	Producer Producer
	Fences   bool
	Commit   bool
	Left     []TopicPartition // whose markers may be missing
	// Restored is set if the decision comes from a backup: then Left is as of that time, and later
	// transactions may have followed.
	Restored time.Time `json:",omitzero"`
	// Time is the timestamp of the markers of a commit that does not fence, in ms; zero: unknown. Nothing else in a log
	// tells them from those of other transactions of the epoch.
	Time int64 `json:",omitzero"`
}

// An OffsetVerdict decides what becomes of the offsets that producers of an id and up to an epoch
// have sent in transactions.
type OffsetVerdict struct {
	Producer Producer
	Commit   bool
}

// TransactionWrite is one change of a Transaction on its way into Postgres.
type TransactionWrite struct {
	Transaction
	Offsets *OffsetVerdict // nil: no offsets are concerned
	Delete  bool           // the transactional id has expired; then no offsets are concerned
}

// ShardTransactions are changes of transactional ids of one coordinator shard, written by its owner
// of that epoch. Each id is there once.
type ShardTransactions struct {
	Shard, Epoch int32
	Writes       []TransactionWrite
}
