package redrive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	journalSuffix      = ".redrives"
	transactionTimeout = time.Minute
	// maxBatchBytes leaves it to the topic to say what is too large.
	maxBatchBytes = 96 << 20
)

// ClientOptions returns what the client of a group's redrive needs.
func ClientOptions(group string) []kgo.Opt {
	return []kgo.Opt{kgo.TransactionalID(transactionalID(group)), kgo.TransactionTimeout(transactionTimeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(), kgo.ProducerBatchMaxBytes(maxBatchBytes),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.MetadataMinAge(200 * time.Millisecond)}
}

func transactionalID(group string) string { return "varve-redrive-" + group }

// A journal is partition 0 of a compacted topic, with an entry for each batch that was sent. A committed offset
// would not do: it expires, and cannot say what a filter has left out.
//
// A batch and its entry are one transaction. But a read_uncommitted group also gets the records of one that is
// aborted. So the entry is first committed as pending, and the next run looks up which of its records have arrived.
type journal struct {
	client        *kgo.Client
	topic, group  string
	readCommitted bool // the group's isolation level
	dryRun        bool
}

// An entry is stored as JSON under a random key.
type entry struct {
	Group     string           `json:"group"`
	TopicID   metadata.TopicID `json:"topic_id"`
	Partition int32            `json:"partition"`
	Offsets   []int64          `json:"offsets"` // former ones
	Pending   *pending         `json:"pending,omitempty"`
}

// pending says where the records of an entry are, if they have arrived.
type pending struct {
	ProducerID int64 `json:"producer_id"`
	From       int64 `json:"from"`
}

// open fences earlier runs, and notes in sources what they have sent.
func (j *journal) open(ctx context.Context, sources map[metadata.TopicPartition]*source) error {
	if !j.dryRun {
		if _, _, err := j.client.ProducerID(ctx); err != nil {
			return fmt.Errorf("transactional id %q: %s", transactionalID(j.group), kafkaops.Reason(err))
		}
	}
	entries, err := j.load(ctx)
	if err != nil {
		return fmt.Errorf("topic %s, which notes what was sent back: %s", j.topic, kafkaops.Reason(err))
	}
	for key, e := range entries {
		s := sources[metadata.TopicPartition{TopicID: e.TopicID, Partition: e.Partition}]
		if s == nil {
			continue
		}
		if e.Pending != nil {
			if e.Offsets, err = arrived(ctx, s, e); err != nil {
				return err
			}
			e.Pending = nil
			if err := j.transact(ctx, func() error { return j.write(ctx, key, e) }); err != nil {
				return err
			}
		}
		for _, offset := range e.Offsets {
			s.sent[offset] = true
		}
	}
	return nil
}

// load returns the group's entries by key. It creates the topic if there is none.
func (j *journal) load(ctx context.Context) (map[string]entry, error) {
	entries := map[string]entry{}
	admin := kadm.NewClient(j.client)
	topics, err := admin.ListTopics(ctx, j.topic)
	if err = cmp.Or(err, topics[j.topic].Err); errors.Is(err, kerr.UnknownTopicOrPartition) {
		if j.dryRun {
			return entries, nil
		}
		created, err := admin.CreateTopic(ctx, 1, -1, map[string]*string{"cleanup.policy": new("compact")}, j.topic)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			created.ErrMessage += ": repeat the command"
		}
		return entries, kafkaops.WithMessage(err, created.ErrMessage)
	}
	if err != nil {
		return nil, err
	}

	// Up to the high watermark: another group's open transaction must not hide entries.
	r := kafkaops.Reader{Client: j.client, PartitionInfo: kafkaops.Partitions(topics)[0]}
	log, err := r.LogRange(ctx, false)
	if err != nil {
		return nil, err
	}
	return entries, r.Scan(ctx, log, true, func(records []*kgo.Record, _ int64) (bool, error) {
		for _, record := range records {
			var e entry
			if json.Unmarshal(record.Value, &e) == nil && e.Group == j.group {
				entries[string(record.Key)] = e
			}
		}
		return true, nil
	})
}

// arrived returns those offsets of a pending entry whose records are in the log again.
func arrived(ctx context.Context, s *source, e entry) (found []int64, err error) {
	log, err := s.LogRange(ctx, false)
	if err != nil {
		return nil, err
	}
	log.Start = max(log.Start, e.Pending.From)
	err = s.Scan(ctx, log, false, func(records []*kgo.Record, _ int64) (bool, error) {
		for _, r := range records {
			if r.ProducerID == e.Pending.ProducerID && slices.Contains(e.Offsets, formerOffset(r)) {
				found = append(found, formerOffset(r))
			}
		}
		return len(found) < len(e.Offsets), nil
	})
	return found, err
}

// send produces b, and sets the refusal of each record that its topic does not take.
func (j *journal) send(ctx context.Context, b *batch) error {
	key := uuid.NewString()
	e := entry{Group: j.group, TopicID: b.TopicID, Partition: b.Partition, Offsets: b.offsets()}
	if !j.readCommitted {
		err := j.transact(ctx, func() error {
			id, _, err := j.client.ProducerID(ctx)
			if err != nil {
				return err
			}
			e.Pending = &pending{id, b.log.End}
			return j.write(ctx, key, e)
		})
		if err != nil {
			return err
		}
	}
	return j.transact(ctx, func() error {
		if err := j.produce(ctx, b.records); err != nil {
			return err
		}
		e.Offsets, e.Pending = b.offsets(), nil
		return j.write(ctx, key, e)
	})
}

func (j *journal) write(ctx context.Context, key string, e entry) error {
	value, err := json.Marshal(e)
	if err != nil {
		return err
	}
	out := &outgoing{record: kgo.Record{Topic: j.topic, Key: []byte(key), Value: value}}
	err = j.produce(ctx, []*outgoing{out})
	return cmp.Or(err, out.refusal)
}

// produce writes records of one partition. A topic refuses whole batches, so it halves them to find the cause.
func (j *journal) produce(ctx context.Context, records []*outgoing) error {
	results := make([]chan error, len(records))
	for i, out := range records {
		results[i] = make(chan error, 1)
		j.client.Produce(ctx, new(out.record), func(_ *kgo.Record, err error) { results[i] <- err })
	}
	if err := j.client.Flush(ctx); err != nil {
		return err
	}
	var refused []*outgoing
	for i, out := range records {
		err := <-results[i]
		out.refusal = err
		if errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) ||
			errors.Is(err, kerr.InvalidRecord) {
			refused = append(refused, out)
		} else if err != nil {
			return fmt.Errorf("writing to topic %s: %w", out.record.Topic, err)
		}
	}
	if len(records) == 1 || len(refused) == 0 {
		return nil
	}
	if err := j.produce(ctx, refused[:len(refused)/2]); err != nil {
		return err
	}
	return j.produce(ctx, refused[len(refused)/2:])
}

// transact commits what produce writes. In a dry run it does nothing.
func (j *journal) transact(ctx context.Context, produce func() error) error {
	if j.dryRun {
		return nil
	}
	err := j.client.BeginTransaction()
	if err == nil {
		err = produce()
		err = cmp.Or(err, j.client.EndTransaction(ctx, err == nil))
	}
	switch {
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		return errors.New("another redrive of the group has taken over, or this one stalled: repeat the command")
	case err != nil:
		return fmt.Errorf("%w (a repeat of the command sends only what is left)", err)
	}
	return nil
}
