package broker

import (
	"varve/internal/base/memory"
	"varve/internal/store/postgres"
)

// A brokerStore is the database, and what released configurations have no field for: this broker's
// limits, scratch space and directories. Other packages find those methods by optional interfaces.
type brokerStore struct {
	*postgres.Store
	b *broker
}

func (s brokerStore) MemoryBudget() *memory.Budget { return &s.b.memory }

func (s brokerStore) ErasureRate() int64 { return s.b.current().EraseBytesPerSecond }

func (s brokerStore) ErasureMemory() (readers, responses *memory.Pool) {
	return s.b.memory.Erasure, s.b.memory.Responses
}
