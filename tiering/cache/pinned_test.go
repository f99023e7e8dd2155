package cache_test

import (
	"bytes"
	"testing"

	"github.com/google/uuid"

	"varve/internal/inventory"
	"varve/metadata"
	"varve/tiering/cache"
)

const block = 4096

// openForPins opens a cache that can pin four blocks.
func openForPins(t *testing.T, dir string) *cache.Disk {
	t.Helper()
	d, err := cache.Open(dir, cache.Options{Capacity: 8 * block})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func owner(topic byte) metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: metadata.TopicID{topic}, Partition: 12}
}

// pin pins the index of a new segment of a topic.
func pin(t *testing.T, d *cache.Disk, topic byte) cache.Key {
	t.Helper()
	k := cache.Key{Segment: uuid.New(), Chunk: -1}
	if err := d.Pin(d.PinGeneration(), owner(topic), k, content(1)); err != nil {
		t.Fatal(err)
	}
	return k
}

func isSound(data []byte) bool { return bytes.Equal(data, content(1)) }

func TestPinnedFilesOutlastAReplayAndARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := openForPins(t, dir)
	k := pin(t, d, 1)
	d.Close()

	for n := range 3 {
		d = openForPins(t, dir)
		for range 2 {
			d.Offer(cache.Key{Segment: segment, Chunk: n}, make([]byte, 4*block))
		}
		d.Close()
	}

	d = openForPins(t, dir)
	defer d.Close()
	if d.Bytes() != 5*block {
		t.Errorf("the cache has %d bytes", d.Bytes())
	}
	if err := d.ClearUnpinned(); err != nil || d.GetPinned(k, isSound) == nil {
		t.Fatalf("the pinned file is gone: %v", err)
	}

	var patterns []string
	for _, kind := range inventory.Kinds {
		if kind.Name == inventory.Cache {
			patterns = kind.Files
		}
	}
	if left := names(t, dir); len(left) != 1 || !inventory.Matcher(patterns...)("remote-log-index-cache/"+left[0]) {
		t.Errorf("the inventory does not know %q", left)
	}
	if err := d.Clear(); err != nil || len(names(t, dir)) > 0 {
		t.Errorf("after Clear: %q, %v", names(t, dir), err)
	}
}

func TestPinsAreBoundedAndTheLargestGiveWay(t *testing.T) {
	t.Parallel()
	d := openForPins(t, t.TempDir())
	defer d.Close()
	small := pin(t, d, 1)
	for range 3 {
		pin(t, d, 2)
	}
	if d.Pin(d.PinGeneration(), owner(3), cache.Key{Segment: segment}, content(1)) == nil {
		t.Error("more than half of the cache is pinned")
	}
	if freed, err := d.UnpinLargest(1); err != nil || freed != 3*block || !d.IsPinned(small) {
		t.Errorf("freed %d bytes: %v", freed, err)
	}
}

func TestAnErasureRefusesFilesOnTheirWay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := openForPins(t, dir)
	defer d.Close()
	pin(t, d, 1)
	other := pin(t, d, 2)

	before := d.PinGeneration()
	if err := d.UnpinTopic(owner(1).TopicID); err != nil {
		t.Fatal(err)
	}
	err := d.Pin(before, owner(1), cache.Key{Segment: segment}, content(1))
	if left := names(t, dir); err != nil || len(left) != 1 || !d.IsPinned(other) {
		t.Errorf("%q, %v", left, err)
	}
}

func TestADamagedPinnedFileIsReported(t *testing.T) {
	t.Parallel()
	d := openForPins(t, t.TempDir())
	defer d.Close()
	k := pin(t, d, 1)
	before := d.PinGeneration()
	if d.GetPinned(k, func([]byte) bool { return false }) != nil || d.IsPinned(k) || d.PinGeneration() == before {
		t.Error("nobody will pin it again")
	}
}
