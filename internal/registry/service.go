// Package registry is the schema registry of a broker. Its Service authorizes and audits requests, answers reads from
// memory, and stores what the rules of package catalog decide.
package registry

import (
	"cmp"
	"context"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/memory"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/metadata"
)

// defaultMemoryBytes is the limit of a Service without a pool.
const defaultMemoryBytes = 1 << 30

const fullRemedy = "raise the memory budget of all brokers; deleting schemas frees none, since records may need them"

// A Log stores changes, and applies those of all brokers to a state.
type Log interface {
	// State returns the current state. A recovery may replace it.
	State() *catalog.State
	// CatchUp applies all changes that were stored before the call.
	CatchUp(ctx context.Context) error
	// Update stores and applies the changes that decide makes of the newest state. It may call decide repeatedly.
	Update(ctx context.Context, decide func(*catalog.State, catalog.NextID) ([]catalog.Change, error)) error
}

// Config of a Service. Log and Parse are required.
type Config struct {
	Log        Log
	Parse      func(schema.Source) (schema.Schema, error)
	Memory     *memory.Pool // limits the state; parsed schemas take half as much in addition
	Registerer prometheus.Registerer
	Logger     *slog.Logger
	Image      func() *metadata.Image // for its mirrors; nil: there are none
}

// A Service has the operations of the registry. It is safe for concurrent use. Its errors wrap *catalog.Error, its
// lists are sorted and not nil, and its results must not be modified. A subject may name a context, and be an alias.
type Service struct {
	image   func() *metadata.Image
	log     Log
	logger  *slog.Logger
	syncer  *syncer
	parser  *parser
	metrics *metrics
	memory  *memory.Pool

	mu      sync.Mutex
	charged int64 // bytes of memory
}

// New returns a Service. It needs no closing.
func New(cfg Config) *Service {
	if cfg.Image == nil {
		empty := &metadata.Image{}
		cfg.Image = func() *metadata.Image { return empty }
	}

	s := &Service{image: cfg.Image,
		log: cfg.Log, logger: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)),
		memory: cmp.Or(cfg.Memory, memory.NewPool(defaultMemoryBytes)), syncer: &syncer{catchUp: cfg.Log.CatchUp}}
	s.metrics = newMetrics(cfg.Registerer, s.account)
	s.parser = newParser(cfg.Parse, s.memory.Limit()/2, s.metrics.parses)
	s.account()
	return s
}

// account charges the pool for the state, which also grows by the writes of other brokers.
func (s *Service) account() catalog.Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.log.State().Stats()
	if grown := stats.Bytes - s.charged; grown >= 0 {
		s.memory.Charge(grown)
	} else {
		s.memory.Release(-grown)
	}
	if high := s.memory.Limit() / 10 * 9; s.charged <= high && stats.Bytes > high {
		s.logger.Warn("the schema registry is over 90% full, and will refuse new versions",
			"bytes", stats.Bytes, "max_bytes", s.memory.Limit(), "hint", fullRemedy)
	}
	s.charged = stats.Bytes
	return stats
}
