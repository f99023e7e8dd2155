package broker

import (
	"varve/internal/base/memory"
	"varve/internal/store/postgres"
)

// A limitedStore is the database, and this broker's limits for erasures and key filters.
type limitedStore struct {
	*postgres.Store
	b *broker
}

func (s limitedStore) FilterMemory() *memory.Pool { return s.b.memory.KeyFilters }

func (s limitedStore) ErasureRate() int64 { return s.b.current().EraseBytesPerSecond }

func (s limitedStore) ErasureMemory() (readers, responses *memory.Pool) {
	return s.b.memory.Erasure, s.b.memory.Responses
}
