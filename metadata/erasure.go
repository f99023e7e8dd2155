package metadata

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/google/uuid"
)

// ReasonErased is why a segment was doomed that had records of erased keys. Its objects do not stay
// for the time of undelete.
const ReasonErased = "rewritten without erased keys"

// A KeySet recognizes the keys of records without holding them.
type KeySet struct {
	Salt []byte
	Sums []byte // SHA-256 of Salt and a key, for one key after another, in ascending order
}

// NewKeySet returns the set of keys. The same salt and the same keys give the same set, in whatever
// order the keys come.
func NewKeySet(salt []byte, keys [][]byte) KeySet {
	sums := make([][]byte, len(keys))
	for i, key := range keys {
		sum := sha256.Sum256(slices.Concat(salt, key))
		sums[i] = sum[:]
	}
	slices.SortFunc(sums, bytes.Compare)
	return KeySet{Salt: salt, Sums: slices.Concat(slices.CompactFunc(sums, bytes.Equal)...)}
}

// Len returns how many different keys the set has.
func (k KeySet) Len() int { return len(k.Sums) / sha256.Size }

// Matcher returns a function that reports whether a key is in the set. The null key never is. One
// goroutine at a time may call the function.
func (k KeySet) Matcher() func(key []byte) bool {
	index := k.Indexer()
	return func(key []byte) bool { return index(key) >= 0 }
}

// Indexer is like Matcher, but its function returns the index of a key's hash in Sums, or -1.
// Without the salt, an index tells nothing about its key.
func (k KeySet) Indexer() func(key []byte) int {
	indexes := make(map[[sha256.Size]byte]int, k.Len())
	for i := range k.Len() {
		indexes[[sha256.Size]byte(k.Sums[i*sha256.Size:])] = i
	}

	salted := slices.Clone(k.Salt)
	return func(key []byte) int {
		salted = append(salted[:len(k.Salt)], key...)
		if i, found := indexes[sha256.Sum256(salted)]; found && key != nil {
			return i
		}
		return -1
	}
}

// An Erasure is a request to erase keys from a topic that has not ended yet, as one broker sees it.
type Erasure struct {
	ID         uuid.UUID
	Topic      TopicID
	DryRun     bool // the leaders only count
	Round      int
	Reported   int                // the last round that this broker has finished, 0: none
	Covered    int32              // how many partitions the topic had at the request
	Partitions []ErasurePartition // those of which this broker has a replica
}

// An ErasurePartition is how far an erasure has come in one partition.
type ErasurePartition struct {
	Partition   int32
	End         int64 // records below it are erased; -1: the leader has yet to say
	EndEpoch    int32 // of the leader that said so first; records of later epochs stay
	BucketRound int   // the last round in which a leader has been through the bucket, 0: none

	Versions        VersionsStep
	VersionsUnknown string // why the versions could not be listed; empty if they could
}

// A VersionsStep is how far an erasure has come with the old versions of a partition's objects.
type VersionsStep int16

const (
	// VersionsUnchecked says that no leader has said that it will look.
	VersionsUnchecked VersionsStep = 0
	// VersionsPlanned says that the leader looks when the old objects are deleted.
	VersionsPlanned VersionsStep = 1
	// VersionsDue says that they are deleted.
	VersionsDue VersionsStep = 2
	// VersionsChecked says that the leader has deleted what it could, or that the bucket cannot have any.
	VersionsChecked VersionsStep = 3
)

// A Finding is a file on a broker's disk, or an object in the bucket, with records of erased keys.
type Finding struct {
	Partition int32
	Broker    BrokerID  // NoBroker: the bucket
	Name      string    // path of the file, or key of the object
	Segment   uuid.UUID // of the object
	// Records is how many there were. It is 0 for a damaged object that nobody needs: it goes
	// because it may have some.
	Records                 int64
	FirstOffset, LastOffset int64 // of these records

	Version string // the id, if the finding is one version of the object
	Kept    string // why that version is still there; empty: it is deleted

	// Matched has a digit for each index of the KeySet: 1 if the broker has found that key, here or
	// elsewhere, and else 0. Empty: unknown. It is written to the store, and not read back.
	Matched string `db:"-"`
}

// An ErasureSummary is what all erasures, without dry runs, have done to a partition.
type ErasureSummary struct {
	Count   int
	Running bool
	End     int64 // no record was erased from this offset on
}

// A DeadLetterTopic may have copies of another topic's records.
type DeadLetterTopic struct {
	ID      TopicID
	Name    string
	Deleted bool // and can be restored
}
