package tier

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"

	"varve/internal/bucket/objstore"
	"varve/internal/inventory/tombstone"
)

// PutTombstone tells restores that a partition has given up segments whose objects stay for another topic.
func (s *State) PutTombstone(ctx context.Context, t tombstone.Tombstone) error {
	t.Incarnation = s.Config.Owner.Restore
	body := []byte("erased\n")
	options := objstore.PutOptions{Size: int64(len(body)), CRC32C: crc32.Checksum(body, objstore.Castagnoli)}
	if err := s.Config.Bucket.Put(ctx, t.Key(), bytes.NewReader(body), options); err != nil {
		return fmt.Errorf("writing a tombstone: %v", err) // not wrapped: it is no damage of the segment
	}
	return nil
}
