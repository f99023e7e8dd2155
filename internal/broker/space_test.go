package broker

import (
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/cache"
)

func TestPinnedFilesAreReclaimedLast(t *testing.T) {
	t.Parallel()
	dir, data := t.TempDir(), make([]byte, 4096)
	open := func() *cache.Disk {
		d, err := cache.Open(dir, cache.Options{Capacity: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	d := open()
	pinned, cached := cache.Key{Segment: uuid.New()}, cache.Key{Segment: uuid.New()}
	if err := d.Pin(d.PinGeneration(), metadata.TopicPartition{}, pinned, data); err != nil {
		t.Fatal(err)
	}
	d.Offer(cached, data)
	d.Offer(cached, data)
	d.Close()

	d = open()
	defer d.Close()
	for _, stays := range []bool{true, false} {
		if freed := (cacheReclaimer{dir, d}).Reclaim(dir, 1); freed != 4096 || d.IsPinned(pinned) != stays {
			t.Errorf("freed %d bytes, and %d are pinned", freed, d.PinnedBytes())
		}
	}
}
