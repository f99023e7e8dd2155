package erase

import (
	"context"
	"crypto/sha256"
	"errors"
	"math"
	"sync/atomic"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/registry/recordkey"
	"varve/internal/registry/serde"
	"varve/metadata"
)

// DecodedKeys is what erasures need to match decoded keys.
type DecodedKeys interface {
	// Decoder returns that of an erasure's topic, or nil if the erasure compares bytes.
	Decoder(ctx context.Context, erasure uuid.UUID) (*recordkey.Decoder, error)
	// NoteUndecodedKey keeps the erasure from being complete.
	NoteUndecodedKey(ctx context.Context, erasure uuid.UUID) error
}

// A keyDecoding is the state of an erasure that matches decoded keys.
type keyDecoding struct {
	decoder       *recordkey.Decoder
	noteUndecoded func() error
	noted         atomic.Bool
}

// setKeys has the job search for keys, and remember which of them it finds. Unlike with KeySet.Indexer, all readers
// share one map.
func (j *erasureJob) setKeys(keys metadata.KeySet) {
	j.matched = make([]atomic.Bool, keys.Len())
	bySum := make(map[[sha256.Size]byte]*atomic.Bool, keys.Len())
	for i := range j.matched {
		bySum[[sha256.Size]byte(keys.Sums[i*sha256.Size:])] = &j.matched[i]
	}
	salt := keys.Salt
	find := func(key []byte) *atomic.Bool {
		if key == nil {
			return nil
		}
		var salted [256]byte
		return bySum[sha256.Sum256(append(append(salted[:0], salt...), key...))]
	}

	j.wants = func(key []byte) bool { return find(key) != nil }
	j.matches = func(key []byte) bool {
		matched := find(key)
		if matched != nil {
			matched.Store(true)
		}
		return matched != nil
	}
}

// setDecoding has the job decode keys if erasure id asks for that. keys may be nil.
func (j *erasureJob) setDecoding(ctx context.Context, keys DecodedKeys, id uuid.UUID) error {
	if keys == nil {
		return nil
	}
	decoder, err := keys.Decoder(ctx, id)
	if decoder != nil {
		j.decoding = &keyDecoding{decoder: decoder,
			noteUndecoded: func() error { return keys.NoteUndecodedKey(j.closed, id) }}
	}
	return err
}

// matchesKey reports whether the erasure takes a key. After an error, what has the key must be read again. It is safe
// for concurrent use.
func (j *erasureJob) matchesKey(stored, schemaHeader []byte) (matches bool, _ error) {
	if j.decoding == nil {
		return j.matches(stored), nil
	}
	key, ambiguous, err := j.decoding.decoder.Decode(j.closed, stored, schemaHeader)
	undecoded := errors.Is(err, recordkey.ErrUndecoded)
	if err != nil && !undecoded {
		return false, err
	}
	if ambiguous { // the user may mean another type, and an erasure cannot be undone
		for name := range key.Names() {
			undecoded = undecoded || j.wants(name)
		}
		key = recordkey.Plain(stored)
	}
	for name := range key.Names() {
		matches = j.matches(name) || matches // each may be another key of the request
	}

	// Postgres has to know before a checkpoint or a report says that the key's segment is done.
	if undecoded && !matches && !j.decoding.noted.Load() {
		if err := j.decoding.noteUndecoded(); err != nil {
			return false, err
		}
		j.decoding.noted.Store(true)
	}
	return matches, nil
}

// erasureBelow returns what takes the job's records below an offset, up to a leader epoch.
func (j *erasureJob) erasureBelow(end int64, leaderEpoch int32) commitlog.Erasure {
	e := commitlog.Erasure{End: end, LeaderEpoch: leaderEpoch, Matches: j.matches}
	if j.decoding != nil {
		e.MatchesRecord = func(r *record.Record) (bool, error) {
			return j.matchesKey(r.Key, r.LastHeader(serde.Key.Header()))
		}
	}
	return e
}

// erasureOfAll returns what takes the job's records at any offset.
func (j *erasureJob) erasureOfAll() commitlog.Erasure {
	return j.erasureBelow(math.MaxInt64, math.MaxInt32)
}
