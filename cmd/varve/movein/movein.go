// Package movein copies topics from a running Kafka, so that each record keeps its offset. It is the
// released API of internal/admin/movein, and gains no names.
package movein

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/movein"
	"varve/internal/config"
	store "varve/internal/store/postgres"
	"varve/metadata/postgres"
	"varve/tiering"
)

// Options say what one run does.
type Options = movein.Options

// A Result is what programs are told of a run. After an error it has what was done until then.
type Result = movein.Result

// A TopicResult is a topic of a Result.
type TopicResult = movein.TopicResult

// A Move is one run of varve migrate from-kafka.
type Move struct {
	Options
	Kafka  *kgo.Client
	Broker *config.Broker // the settings of Varve's brokers
	Store  *postgres.Store
	Bucket tiering.Bucket
	// Say shows a line, which may have any text of Kafka's users. Several goroutines call it.
	Say func(line string)

	move movein.Move
}

// Run copies what Kafka has now, and does what else the options say. After any error, and after a
// kill, the next run goes on where this one was.
func (m *Move) Run(ctx context.Context) error { return m.configured().Run(ctx) }

// Result returns what Run has done. The caller sets Error. It must not be called while Run runs.
func (m *Move) Result() Result { return m.configured().Result() }

func (m *Move) configured() *movein.Move {
	to := &m.move
	to.Options, to.Kafka, to.Broker, to.Bucket, to.Say = m.Options, m.Kafka, m.Broker, m.Bucket, m.Say
	to.Store = (*store.Opaque)(m.Store).Unwrap()
	return to
}
