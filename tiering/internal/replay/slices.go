package replay

import (
	"encoding/binary"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kbin"

	"varve/internal/base/spill"
	"varve/tiering/internal/tail"
)

// An hour of replication through the bucket leaves millions of slices. So they are rows of spill tables, sharded by
// partition for planning and by object for reading, and only some shards are in memory at a time.

// A slice is a tail.Slice in little memory.
type slice struct {
	object          *object
	leader          *writer
	base, end       int64
	position, bytes int64 // in the object
	spooledAt       int64 // in the scratch file
	crc             uint32
	state           sliceState
	transactional   bool // known once it is read
}

type sliceState uint8

const (
	unread sliceState = iota
	sound
	unusable // damaged, or deleted since the listing
)

// An object is Index.objects[number].
type object struct {
	tail.Info
	number uint32
}

// A writer is Index.writers[number].
type writer struct {
	Leader
	log       *shippedLog
	number    uint32
	committed int64         // the highest high watermark that it has stated
	streams   []tail.Stream // that have its slices
}

const rowBytes = 3*4 + 5*8 + 2

// addTo adds s to the shard of a log's or an object's number.
func (s *slice) addTo(t *spill.Table, number uint32) {
	row := make([]byte, 0, rowBytes)
	for _, n := range [...]uint32{s.object.number, s.leader.number, s.crc} {
		row = binary.BigEndian.AppendUint32(row, n)
	}
	for _, n := range [...]int64{s.base, s.end, s.position, s.bytes, s.spooledAt} {
		row = kbin.AppendInt64(row, n)
	}
	var id uuid.UUID
	binary.BigEndian.PutUint32(id[:], number)
	t.Add(id, kbin.AppendBool(append(row, byte(s.state)), s.transactional))
}

func (x *Index) eachSlice(t *spill.Table, shard int, f func(*slice)) error {
	return t.Each(shard, func(_ uuid.UUID, row []byte) {
		in := kbin.Reader{Src: row}
		f(&slice{object: x.objects[in.Uint32()], leader: x.writers[in.Uint32()], crc: in.Uint32(), base: in.Int64(),
			end: in.Int64(), position: in.Int64(), bytes: in.Int64(), spooledAt: in.Int64(),
			state: sliceState(in.Int8()), transactional: in.Bool()})
	})
}

// withSlices calls f for each of some partitions, while its log has its slices.
func (x *Index) withSlices(some []*partition, f func(*partition) error) error {
	left := map[*shippedLog]*partition{}
	for _, p := range some {
		left[p.log] = p
	}
	type place struct {
		*object
		position int64
	}

	latest := map[place]*slice{}
	for shard := range spill.Shards {
		var loaded []*shippedLog
		clear(latest)
		err := x.eachSlice(x.slices, shard, func(s *slice) {
			l, at := s.leader.log, place{s.object, s.position}
			if old := latest[at]; old != nil { // it was read since
				*old = *s
			} else if left[l] != nil {
				if l.slices, latest[at] = append(l.slices, s), s; len(l.slices) == 1 {
					loaded = append(loaded, l)
				}
			}
		})
		for i := 0; i < len(loaded) && err == nil; i++ {
			l := loaded[i]
			err = f(left[l])
			l.slices, left[l].pieces = nil, nil
			delete(left, l)
		}
		if err != nil {
			return err
		}
	}

	for _, p := range left { // they have none
		if err := f(p); err != nil {
			return err
		}
	}
	return nil
}
