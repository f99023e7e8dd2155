package broker

import (
	"varve/internal/base/memory"
	"varve/internal/store/postgres"
)

// An erasureStore is the database, and the limits within which this broker's erasures read.
type erasureStore struct {
	*postgres.Store
	b *broker
}

func (s erasureStore) ErasureRate() int64 { return s.b.current().EraseBytesPerSecond }

func (s erasureStore) ErasureMemory() (readers, responses *memory.Pool) {
	return s.b.memory.Erasure, s.b.memory.Responses
}
