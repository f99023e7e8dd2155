package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/commits"
	"varve/metadata"
)

// adaptStore fills in the methods that another program's Admin lacks.
func adaptStore(store Admin) completeStore {
	if complete, ok := store.(completeStore); ok {
		return complete
	}
	return olderStore{store}
}

// An olderStore calls those of the newer methods that its Admin has.
type olderStore struct{ Admin }

func (s olderStore) AddManualPartitions(ctx context.Context, topic string, added [][]metadata.BrokerID, from int,
	validateOnly bool) error {
	if own, ok := s.Admin.(manualPartitioner); ok {
		return own.AddManualPartitions(ctx, topic, added, from, validateOnly)
	}
	return s.AddPartitions(ctx, topic, added, from, validateOnly)
}

func (s olderStore) RaiseFeatureLevel(ctx context.Context, level feature.Level, validateOnly bool) (feature.Level,
	error) {
	if own, ok := s.Admin.(levelStore); ok {
		return own.RaiseFeatureLevel(ctx, level, validateOnly)
	}
	return 0, kafkaerr.New(kerr.FeatureUpdateFailed, "The metadata store of this broker has no feature level.")
}

// RememberDecisions does nothing: other programs cannot name its parameter, so none has this method.
func (olderStore) RememberDecisions([]commits.Decision) {}
