package compact

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"slices"
)

const (
	// shardCount is into how many shards the keys are divided by their hash. Each is resolved by itself.
	shardCount = 256
	// entryBytes is the size of an entry: the hash, and the record's number with a bit for a tombstone.
	entryBytes = 24
	// bytesPerKey is what a Go map takes at most for a keyHash.
	bytesPerKey = 48
)

// A keyHash has 128 bits of a keyed hash. Two keys with the same one would lose the older one's record. With 2^32 keys
// that has a probability of 2^-65, and nobody can aim for it without the seeds.
type keyHash [2]uint64

// A keyIndex lists the keyed records of a pass, and finds those that later ones supersede. If the disk has no room for
// all of them, it takes only some shards, and the segments are scanned again for the others.
type keyIndex struct {
	store   *blockStore
	maxKeys int // in memory at a time
	seeds   [2]maphash.Seed

	from, to int // the shards of this scan
	shards   [shardCount]shard
}

// A shard has entries in the order of their records: first in blocks, then in buffer.
type shard struct {
	blocks []block
	buffer []byte
}

// newKeyIndex returns an empty index. The blocks of store must take whole entries.
func newKeyIndex(store *blockStore, memory int64) *keyIndex {
	return &keyIndex{store: store, maxKeys: int(max(memory/bytesPerKey, 1)), to: shardCount,
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

// add notes a record. The error is errScratchFull if not even one shard has room.
func (x *keyIndex) add(key []byte, record int64, isTombstone bool) error {
	low := maphash.Bytes(x.seeds[0], key)
	number := int(low % shardCount)
	if number < x.from || number >= x.to {
		return nil
	}

	value := uint64(record) << 1
	if isTombstone {
		value |= 1
	}
	s := &x.shards[number]
	s.buffer = binary.LittleEndian.AppendUint64(s.buffer, low)
	s.buffer = binary.LittleEndian.AppendUint64(s.buffer, maphash.Bytes(x.seeds[1], key))
	s.buffer = binary.LittleEndian.AppendUint64(s.buffer, value)
	if int64(len(s.buffer)) < x.store.blockBytes {
		return nil
	}
	return x.spill(number)
}

// spill writes the full buffer of a shard to the disk. To make room it leaves the last shards to a later scan.
func (x *keyIndex) spill(number int) error {
	b, err := x.store.alloc()
	for errors.Is(err, errScratchFull) && x.to-x.from > 1 {
		x.to--
		x.drop(x.to)
		if number >= x.to {
			return nil
		}
		b, err = x.store.alloc()
	}
	if err != nil {
		return err
	}

	s := &x.shards[number]
	s.blocks = append(s.blocks, b)
	err = x.store.write(b, s.buffer)
	s.buffer = s.buffer[:0]
	return err
}

func (x *keyIndex) drop(number int) {
	x.store.release(x.shards[number].blocks)
	x.shards[number] = shard{}
}

// nextScan prepares for the shards that are not resolved yet, and reports whether there are any.
func (x *keyIndex) nextScan() bool {
	x.from = x.to
	x.to = shardCount
	return x.from < x.to
}

// A resolver flags the records that go.
type resolver struct {
	*keyIndex
	flags       *flags
	expireBelow int64 // the number of the first record that stays if it is a tombstone
	// lastBatch is the number of the first record in the pass's last batch. Its tombstones stay, as in Kafka's active
	// segment.
	lastBatch int64

	keepsTombstones bool
	latest          map[keyHash]struct{} // the keys that have a committed record
	page            []byte
}

// resolve empties the shards of this scan.
func (r *resolver) resolve(ctx context.Context) error {
	r.latest = map[keyHash]struct{}{}
	r.page = make([]byte, r.store.blockBytes)
	for number := r.from; number < r.to && ctx.Err() == nil; number++ {
		if err := r.resolvePart(&r.shards[number], 0, 1); err != nil {
			return err
		}
		r.drop(number)
	}
	return errors.Join(ctx.Err(), r.flags.err)
}

var errTooManyKeys = errors.New("the keys do not fit into memory")

// resolvePart resolves the keys of s whose hash is part modulo parts. If they are too many, it takes each half by
// itself.
func (r *resolver) resolvePart(s *shard, part, parts uint64) error {
	clear(r.latest)
	err := r.resolveEntries(s.buffer, part, parts)
	for _, b := range slices.Backward(s.blocks) {
		if err == nil {
			err = r.store.read(b, r.page)
		}
		if err == nil {
			err = r.resolveEntries(r.page, part, parts)
		}
	}
	if !errors.Is(err, errTooManyKeys) {
		return err
	}

	if err := r.resolvePart(s, part, 2*parts); err != nil {
		return err
	}
	return r.resolvePart(s, part+parts, 2*parts)
}

// resolveEntries goes from the newest entry to the oldest, so the first committed record of a key is the one that
// stays.
func (r *resolver) resolveEntries(entries []byte, part, parts uint64) error {
	for at := len(entries) - entryBytes; at >= 0; at -= entryBytes {
		hash := keyHash{binary.LittleEndian.Uint64(entries[at:]), binary.LittleEndian.Uint64(entries[at+8:])}
		if hash[1]%parts != part {
			continue
		}
		value := binary.LittleEndian.Uint64(entries[at+16:])
		record, isTombstone := int64(value>>1), value&1 != 0

		if _, superseded := r.latest[hash]; superseded {
			r.flags.set(record, removed)
			continue
		}
		if r.flags.has(record, uncommitted) {
			continue
		}
		if len(r.latest) == r.maxKeys {
			return errTooManyKeys
		}

		r.latest[hash] = struct{}{}
		switch {
		case !isTombstone || record >= r.lastBatch:
		case record < r.expireBelow:
			r.flags.set(record, removed)
		default:
			r.keepsTombstones = true
		}
	}
	return nil
}
