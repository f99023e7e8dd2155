package broker

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func TestMain(m *testing.M) { os.Exit(testpg.Main(m).Run()) }

// TestImagesOfAnEarlierProcessAreIgnored: an image from before a broker registered may say that it
// leads. The broker would lead in its predecessor's leader epoch, perhaps with a shorter log.
func TestImagesOfAnEarlierProcessAreIgnored(t *testing.T) {
	t.Parallel()
	b := joinedBroker(t)
	tp := metadata.TopicPartition{TopicID: uuid.New()}
	led := &metadata.Partition{TopicPartition: tp, Leader: 1, Replicas: []metadata.BrokerID{1},
		ISR: []metadata.BrokerID{1}, Dirs: []metadata.DirID{b.dirs[0].ID()}}

	current := b.publisher.Image()
	earlier := *current
	if err := earlier.Derive(current, metadata.Delta{Topics: []*metadata.Topic{{ID: tp.TopicID, Name: "t"}},
		Partitions: []*metadata.Partition{led}}); err != nil {
		t.Fatal(err)
	}
	predecessor := *current.Brokers[1]
	predecessor.Epoch = b.node.Epoch() - 1
	earlier.Brokers = maps.Clone(current.Brokers)
	earlier.Brokers[1] = &predecessor

	b.applyImage(b.node, &earlier)
	if _, err := b.partitions.Partition(tp); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the broker has taken up its predecessor's partition: %v", err)
	}
}

// joinedBroker returns broker 1, which has joined a new cluster. Only the test gives it further
// images.
func joinedBroker(t *testing.T) *broker {
	t.Helper()
	cfg, err := config.NewBroker(map[string]string{"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0",
		"varve.metadata.url": testpg.URL(t), "log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	b := &broker{cfg: cfg, log: slog.New(slog.DiscardHandler), reg: prometheus.NewRegistry(), end: func(error) {}}
	t.Cleanup(func() {
		if err := b.close(); err != nil {
			t.Error(err)
		}
	})
	if err := b.build(t.Context()); err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { b.publisher.Run(ctx) })
	if err := b.join(ctx, nil); err != nil {
		t.Fatal(err)
	}
	return b
}
