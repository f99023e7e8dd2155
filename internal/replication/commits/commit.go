// Package commits has the records by which a restore finds a consistent cut through transactions. A coordinator sends
// a Commit with its markers, and each leader ships it in its tail. See docs/internals/design/0013-tail.md.
package commits

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// UnshippedKey is the object with the records that no tail had at the time of a backup.
const UnshippedKey = "backup-commits.json.gz"

// A Commit describes a committed transaction. Producer and Time identify it.
type Commit struct {
	ID         string                    `json:"id"` // the transactional id, for people
	Producer   int64                     `json:"producer"`
	Time       int64                     `json:"time"`               // ms: the timestamp of all its markers
	Previous   int64                     `json:"previous,omitempty"` // the Time of the producer's last commit
	At         time.Time                 `json:"at"`                 // by Postgres's clock
	Partitions []metadata.TopicPartition `json:"partitions"`
	Offsets    []Offset                  `json:"offsets,omitempty"`
}

// An Offset is how a transaction has moved a group.
type Offset struct {
	metadata.TopicPartition
	Group    []byte    `json:"group"`
	Shard    int32     `json:"shard"`
	From     int64     `json:"from"` // -1: it had none
	To       int64     `json:"to"`
	Metadata []byte    `json:"metadata,omitempty"`
	At       time.Time `json:"at"` // as in its row
}

// A Decision is the row of a transaction that has ended or is running, for a second broker to remember.
type Decision struct {
	ID      []byte // JSON would alter Row.ID unless it is UTF-8
	Row     metadata.Transaction
	Offsets []Offset
}

// A Span bounds a transaction's batches in one partition: they lie in [From, To), and its marker follows.
type Span struct {
	metadata.TopicPartition
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// A Record is a Commit, which leaders need not parse, and its spans in one leader's tiered partitions.
type Record struct {
	Commit json.RawMessage `json:"commit"`
	Spans  []Span          `json:"spans,omitempty"`
}

// Encode returns the Time in 8 bytes, and then the JSON.
func (c *Commit) Encode() []byte {
	text, _ := json.Marshal(c) // its types cannot fail
	return append(binary.BigEndian.AppendUint64(nil, uint64(c.Time)), text...)
}

// Split takes the result of Encode apart. It returns false for other bytes.
func Split(encoded []byte) (at time.Time, commit json.RawMessage, ok bool) {
	if len(encoded) < 8 || !json.Valid(encoded[8:]) {
		return at, nil, false
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(encoded))), bytes.Clone(encoded[8:]), true
}

// Unshipped is the content of UnshippedKey.
type Unshipped struct {
	Incarnation uuid.UUID `json:"incarnation"`
	Records     []Record  `json:"records"`
}
