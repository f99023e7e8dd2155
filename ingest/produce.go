package ingest

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/memory"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/registry/validation"
	"varve/metadata"
	"varve/replica"
)

// PartitionRequest is the records for one partition. Records are a slice of the request's buffer,
// which must live until Append has returned.
type PartitionRequest struct {
	TopicPartition metadata.TopicPartition
	Records        []byte // nil: null
	Refused        error  // why nothing is appended, such as UNKNOWN_TOPIC_OR_PARTITION; nil: nothing is known

	// Unknown refuses the records with UNKNOWN_TOPIC_OR_PARTITION.
	//
	// Deprecated: Set Refused.
	Unknown bool
}

// refusal returns why nothing is appended, or nil.
func (r *PartitionRequest) refusal() error {
	if r.Unknown {
		return kerr.UnknownTopicOrPartition
	}
	return r.Refused
}

// PartitionResult is the answer for one partition, in the order of the request.
type PartitionResult struct {
	Err           error // nil or wrapping a *kerr.Error
	BaseOffset    int64 // -1 on error
	LogAppendTime int64 // -1 unless the broker stamps the records
	LogStart      int64 // -1 for the errors that do not tell it
	RecordErrors  []RecordError
	ErrorMessage  string // empty: null
	LeaderEpoch   int32  // as this broker knows it, -1: unknown
}

// Producer is the produce path over the partitions of this broker. Safe for concurrent use.
type Producer struct {
	// Decompression bounds the memory of the batches that are being validated. It is set before the
	// first Append; nil: no bound.
	Decompression *memory.Pool
	// Schemas validates the records of topics that ask for it. It is set before the first Append; nil: none are.
	Schemas *validation.Validator

	partitions   *replica.Manager
	coordinators Coordinators
	log          *slog.Logger
}

// New returns the produce path over m's partitions. log may be nil.
func New(m *replica.Manager, c Coordinators, log *slog.Logger) *Producer {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Producer{partitions: m, coordinators: c, log: log}
}

// A batchContext is what holds for all batches of a request.
type batchContext struct {
	acks     int16
	version  int16 // of the Produce request
	now      time.Time
	registry catchUp
}

// Append validates and appends each partition's batch, in order. It does not wait for
// acknowledgements. It does wait for the coordinator of a transaction that begins in one of the
// partitions, for some seconds at most. A transactional batch is refused if txn has no id.
func (p *Producer) Append(ctx context.Context, acks int16, version int16, txn Transaction, parts []PartitionRequest,
	now time.Time) *Pending {
	of := batchContext{acks: acks, version: version, now: now}
	w := &Pending{producer: p, acks: acks, results: make([]PartitionResult, len(parts))}

	admissions := p.admit(ctx, txn, parts, now)
	listed := 0
	for i := range parts {
		r := &w.results[i]
		*r = PartitionResult{BaseOffset: -1, LogAppendTime: -1, LogStart: -1, LeaderEpoch: -1}
		partition, end, err := p.appendBatch(ctx, &of, &parts[i], admissions.of(i), r)
		if err == nil {
			// With acks=0 the producer reads no answer.
			if acks != 0 {
				w.waits = append(w.waits, wait{i, partition, end})
			}
			continue
		}

		// Nobody reads thousands of errors of single records.
		p.fillError(r, partition, err)
		listed += len(r.RecordErrors)
		if listed > maxListedErrors {
			r.RecordErrors = nil
		}
	}
	return w
}

// appendBatch appends the batch of one partition, and returns one beyond its last offset. It
// returns the partition, also with an error, once it has counted the request in that partition's
// metrics. If it returns nil instead, fillError counts the request.
func (p *Producer) appendBatch(ctx context.Context, of *batchContext, part *PartitionRequest, a admission,
	r *PartitionResult) (*replica.Partition, int64, error) {
	if err := part.refusal(); err != nil {
		return nil, 0, err
	}
	b, err := onlyBatch(part.Records, of.version)
	if err != nil {
		return nil, 0, err
	}
	if of.acks < -1 || of.acks > 1 {
		return nil, 0, kerr.InvalidRequiredAcks
	}
	if b.Transactional() && a.refusal != nil {
		return nil, 0, a.refusal
	}

	partition, err := p.partitions.Partition(part.TopicPartition)
	if err != nil {
		return nil, 0, err
	}

	// The leader epoch is read before the append, for the reason that appendMarker gives.
	r.LeaderEpoch = partition.LeaderEpoch()
	if !partition.TakesWrites() || partition.Replaced() {
		return nil, 0, kerr.NotLeaderForPartition
	}

	// From here on the partition's own metrics count. They count what came in, not what is stored.
	traffic := partition.Traffic()
	size := len(b)
	traffic.Produces.Add(1)
	log := partition.Log()
	c := check{name: log.Name(), cfg: partition.Config(), now: of.now, memory: p.Decompression}
	var valid validBatch
	if !c.cfg.Schemas.Enabled() || p.Schemas == nil {
		valid, err = c.batch(ctx, b)
	} else if done, ok := log.Duplicate(b); ok && c.checkHeader(b) == nil {
		// The batch is in the log, whatever has become of its schemas or the topic's settings since.
		return partition, r.fill(done, log), nil
	} else {
		valid, err = p.validateWithSchemas(ctx, c, b, partition.Topic(), log, &of.registry)
	}
	if err != nil {
		return partition, 0, err
	}

	count := valid.Count()
	done, err := appendAdmitted(partition, valid, a, *of)
	if err != nil {
		return partition, 0, err
	}
	traffic.BytesIn.Add(int64(size))
	traffic.MessagesIn.Add(int64(count))
	return partition, r.fill(done, partition.Log()), nil
}

// fill notes where a batch is, and returns one beyond its last offset.
func (r *PartitionResult) fill(done commitlog.Appended, log *commitlog.Log) int64 {
	r.BaseOffset = done.BaseOffset
	r.LogAppendTime = done.LogAppendTime
	r.LogStart = log.LogStart()
	return done.LastOffset + 1
}

// withoutLogStart are the errors with which Kafka does not tell where the log starts. It does so
// with all others that the validator and the log find.
var withoutLogStart = []error{kerr.NotLeaderForPartition, kerr.MessageTooLarge, kerr.RecordListTooLarge,
	kerr.CorruptMessage, kerr.KafkaStorageError}

// fillError fills in r for an error. partition is nil if it is not known.
func (p *Producer) fillError(r *PartitionResult, partition *replica.Partition, err error) {
	// appendBatch has counted the request only if it returned a partition.
	traffic := p.partitions.Elsewhere()
	if partition != nil {
		traffic = partition.Traffic()
	} else {
		traffic.Produces.Add(1)
	}
	traffic.FailedProduces.Add(1)

	var known *kerr.Error
	if !errors.As(err, &known) {
		// The client gets KAFKA_STORAGE_ERROR then, and only the log says what it was.
		p.log.Error("append failed", "error", err,
			"hint", "the producer tries again; look at the log directory if it goes on")
	}

	r.Err = replica.ClientError(err)
	var records *recordsError
	var explained *kafkaerr.Error
	switch {
	case errors.As(err, &records):
		r.RecordErrors = records.records
		r.ErrorMessage = records.Error()
	case errors.As(err, &explained):
		r.ErrorMessage = explained.Sentence
	}

	silent := slices.ContainsFunc(withoutLogStart, func(other error) bool { return errors.Is(r.Err, other) })
	if partition != nil && !silent {
		r.LogStart = partition.Log().LogStart()
	}
}
