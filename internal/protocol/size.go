package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SetSizes adds sizes in bytes to the tags of a partition in a response. -1 is unknown.
func SetSizes(tags *kmsg.Tags, disk, bucket int64) {
	Sizes.Set(tags, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(disk)), uint64(bucket)))
}

// GetSizes returns what SetSizes has added, or -1 for both.
func GetSizes(tags *kmsg.Tags) (disk, bucket int64) {
	value := Sizes.Get(tags)
	if len(value) < 16 {
		return -1, -1
	}
	return int64(binary.BigEndian.Uint64(value)), int64(binary.BigEndian.Uint64(value[8:]))
}
