package membership

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// imageOf returns an image of the topics a and b, with three partitions each.
func imageOf(t *testing.T, a, b metadata.TopicID) *metadata.Image {
	t.Helper()
	d := metadata.Delta{Topics: []*metadata.Topic{{ID: a, Name: "a"}, {ID: b, Name: "b"}}}
	for _, topic := range d.Topics {
		for i := range int32(3) {
			d.Partitions = append(d.Partitions, &metadata.Partition{
				TopicPartition: metadata.TopicPartition{TopicID: topic.ID, Partition: i},
				ISR:            []metadata.BrokerID{1, 2},
			})
		}
	}

	im := &metadata.Image{}
	if err := im.Derive(&metadata.Image{}, d); err != nil {
		t.Fatal(err)
	}
	return im
}

// TestTestimonyHasWhatNoImageShowed: a broker acts on answers before any image shows them, so they
// are part of what it remembers. So is which topics it saw deleted.
func TestTestimonyHasWhatNoImageShowed(t *testing.T) {
	a := uuid.New()
	b := uuid.New()
	withoutB := func() *metadata.Image {
		im := imageOf(t, a, b)
		delete(im.Topics, b)
		return im
	}

	// The broker sees that topic b is gone, and then takes a replica out of a partition of a.
	im := withoutB()
	im.Version = 7
	p := NewPublisher(nil, nil, nil)
	p.memory.update(imageOf(t, a, b), im, false, time.Now())
	p.image.Store(im)
	shrunk := *im.Topics[a].Partitions[1]
	shrunk.ISR = []metadata.BrokerID{1}
	shrunk.PartitionEpoch++
	p.Learn([]*metadata.Partition{&shrunk})

	said := p.testimony(&metadata.Image{})
	if got := said.Memory.Topics[a].Partitions[1]; !reflect.DeepEqual(got, &shrunk) || said.Memory.Version != 7 {
		t.Errorf("version %d, %+v", said.Memory.Version, got)
	}
	if reflect.DeepEqual(im.Topics[a].Partitions[1], &shrunk) {
		t.Error("the image was changed, which others read")
	}
	if !slices.Equal(said.Deleted, []metadata.TopicID{b}) {
		t.Errorf("deleted: %v", said.Deleted)
	}

	// An image shows the change. It need not be remembered beside that any more.
	shown := withoutB()
	shown.Topics[a].Partitions[1] = &shrunk
	p.memory.update(im, shown, false, time.Now())
	if len(p.memory.learned.partitions) > 0 {
		t.Error("what an image shows is kept twice")
	}
}

// TestAnotherHistoryDeletesNothing: what a standby lacks that took over may have been forgotten. A
// broker that took it for deleted would have the others delete it.
func TestAnotherHistoryDeletesNothing(t *testing.T) {
	p := NewPublisher(nil, nil, nil)
	p.memory.update(imageOf(t, uuid.New(), uuid.New()), &metadata.Image{}, true, time.Now())
	if n := len(p.memory.deleted); n > 0 {
		t.Errorf("%d topics count as deleted", n)
	}
}
