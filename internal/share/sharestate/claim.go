package sharestate

import (
	"math"
	"slices"
)

// An EpochEntry says where a leader epoch begins in a log.
type EpochEntry struct {
	Epoch       int32
	StartOffset int64
}

// A Claim is a leader's request for a row.
type Claim struct {
	Key
	LeaderEpoch int32
	Epochs      []EpochEntry // of the leader's log, ascending, with LeaderEpoch as the last
}

// writeBits is how many low bits of a Sequence count writes. The others count claims.
const writeBits = 32

// NextClaim returns the Sequence of the next claim, which fences all writes under the claim of s.
func (s State) NextClaim() int64 { return (s.Sequence>>writeBits + 1) << writeBits }

// SameClaim reports whether two states of a row stem from one claim.
func (s State) SameClaim(other State) bool {
	return s.StateEpoch == other.StateEpoch && s.LeaderEpoch == other.LeaderEpoch && s.NextClaim() == other.NextClaim()
}

// Divergence returns the offset from which on the log with the epochs current may have other records than
// an earlier log of the partition, or math.MaxInt64. The earlier log was led in leaderEpoch, and earlier
// has any number of its last epochs.
//
// The end of leaderEpoch in the current log does not suffice: after two unclean elections, that log may
// have records of lower epochs which the earlier one never had.
func Divergence(leaderEpoch int32, earlier, current []EpochEntry) int64 {
	if len(earlier) == 0 || len(current) == 0 {
		return epochEnd(current, leaderEpoch)
	}
	for _, e := range slices.Backward(earlier) {
		if slices.ContainsFunc(current, func(c EpochEntry) bool { return c.Epoch == e.Epoch }) {
			return min(epochEnd(earlier, e.Epoch), epochEnd(current, e.Epoch))
		}
	}

	// Without a common epoch, the logs differ wherever both are known.
	return min(epochEnd(current, earlier[0].Epoch), max(earlier[0].StartOffset, current[0].StartOffset))
}

// epochEnd returns where the first epoch above epoch begins, or math.MaxInt64.
func epochEnd(epochs []EpochEntry, epoch int32) int64 {
	for _, e := range epochs {
		if e.Epoch > epoch {
			return e.StartOffset
		}
	}
	return math.MaxInt64
}
