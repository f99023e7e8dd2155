package ingest

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/replica"
)

const (
	// markerWait is how long a request waits for the markers of its producer's last transaction, in
	// all of its partitions together. Clients give up a request that takes much longer, and some
	// send it to the same broker again.
	markerWait = 5 * time.Second
	// usualMarkerWait is how long that may take if all is well.
	usualMarkerWait = 100 * time.Millisecond
)

// A Transaction is what a produce request says of the one that its batches belong to.
type Transaction struct {
	// ID is the transactional id; empty: the request has none.
	ID string
	// Implied says that the client names no partitions to the coordinator: the leader does (Produce
	// from version 12 on, KIP-890).
	Implied bool
	// Abortable says that the client knows TRANSACTION_ABORTABLE (Produce from version 11 on).
	Abortable bool
	// Trusted says that a client that names partitions to the coordinator is believed to have done
	// so (transaction.partition.verification.enable=false).
	Trusted bool
}

// Coordinators answers for the coordinator of each transactional id, wherever it is.
type Coordinators interface {
	// Join returns nil if the producer's transaction runs and may write to the partitions. implied
	// makes them a part of it. Errors wrap a *kerr.Error.
	Join(ctx context.Context, id string, p metadata.Producer, partitions []metadata.TopicPartition, implied bool) error
}

// An admission says whether a transactional batch may be appended.
type admission struct {
	refusal error // wraps a *kerr.Error; nil: it may
	// pass is good until a marker of the producer comes: then a batch that was a part of the
	// transaction would begin another one. nil: the batch is in no transaction.
	pass   *commitlog.Pass
	begins bool // the batch begins a transaction in its partition: the coordinator is asked
}

// admissions has an admission for each batch of a request that needs one, by its place in the
// request. nil: the request has no transactional id, or nobody coordinates transactions.
type admissions map[int]admission

func (a admissions) of(part int) admission {
	if a == nil {
		return admission{refusal: errNoTransactionalID}
	}
	return a[part]
}

// admit decides which transactional batches of a request may be appended. A batch that begins a
// transaction in its partition needs the consent of the coordinator. admit asks for all such
// batches in one call, which names one producer. So it refuses a batch with which a second producer
// would begin a transaction.
func (p *Producer) admit(ctx context.Context, txn Transaction, parts []PartitionRequest, now time.Time) admissions {
	if txn.ID == "" || p.coordinators == nil {
		return nil
	}
	all := admissions{}
	var producer metadata.Producer
	var asked []metadata.TopicPartition

	// All partitions share one deadline for the markers of the producer's last transaction.
	patience, cancel := context.WithTimeout(ctx, markerWait)
	defer cancel()
	for i := range parts {
		if parts[i].refusal() != nil {
			continue // the coordinator would make it a part of the transaction
		}

		from, a := p.gateOf(patience, txn, &parts[i], now)
		all[i] = a
		if a.begins && len(asked) > 0 && from != producer {
			all[i] = admission{refusal: errTwoProducers}
			continue
		}

		if a.begins {
			producer = from
			asked = append(asked, parts[i].TopicPartition)
		}
	}

	// With transaction.partition.verification.enable=false the leader believes clients that
	// have to name their partitions to the coordinator themselves.
	if len(asked) == 0 || txn.Trusted && !txn.Implied {
		return all
	}

	refusal := joinError(p.coordinators.Join(ctx, txn.ID, producer, asked, txn.Implied), txn.Abortable)
	if refusal == nil {
		return all
	}

	// A batch that goes on with a transaction needs no permission of the coordinator.
	for i, a := range all {
		if a.begins {
			all[i] = admission{refusal: refusal}
		}
	}
	return all
}

// appendAdmitted appends a batch. A transactional one needs a pass that is still good.
func appendAdmitted(partition *replica.Partition, b validBatch, a admission, of batchContext) (commitlog.Appended,
	error) {
	if !b.Transactional() || b.ProducerID() < 0 {
		return partition.AppendScanned(b.Batch, b.minTimestamp, of.acks, of.now)
	}

	// Without a pass, this broker was not the leader yet when the coordinator was asked, and has
	// not asked about this partition. It would get no marker.
	done := commitlog.Appended{}
	err := replica.ErrPass
	if a.pass != nil {
		done, err = partition.AppendFirstScanned(b.Batch, b.minTimestamp, of.acks, *a.pass, of.now)
	}
	if errors.Is(err, replica.ErrPass) {
		// The client sends the batch again, and the coordinator is asked again.
		err = kerr.NotEnoughReplicas
	}
	if errors.Is(err, kerr.InvalidProducerEpoch) {
		// The log compares two epochs. Its producer reads the same cause as from the coordinator.
		err = errReplaced
	}
	return done, err
}

// gateOf returns the producer of a batch, and whether the batch may be appended as far as this
// partition knows. It waits for the marker of the producer's last transaction until ctx ends. The
// refusal of a first batch is for the client if the coordinator has nothing against the batch.
// Other faults of the request are found when the batch is appended.
func (p *Producer) gateOf(ctx context.Context, txn Transaction, part *PartitionRequest,
	now time.Time) (metadata.Producer, admission) {
	b, err := onlyBatch(part.Records, math.MaxInt16)
	if err != nil || !b.Transactional() || b.ProducerID() < 0 {
		return metadata.Producer{}, admission{}
	}
	from := metadata.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
	partition, err := p.partitions.Partition(part.TopicPartition)
	if err != nil {
		return metadata.Producer{}, admission{}
	}
	if !partition.TakesWrites() || partition.Replaced() {
		// This broker may be about to lead. The batch is refused, and those that follow it must not
		// overtake it then.
		if gate, _ := partition.Log().Gate(from.ID, from.Epoch); gate == commitlog.GateUnknown {
			overtakes(txn, partition.Log(), b, now)
		}
		return metadata.Producer{}, admission{}
	}

	// The coordinator answers EndTxn before the partitions have the marker. So the next
	// transaction may come here first.
	var gate commitlog.Gate
	var pass commitlog.Pass
	keys := []metadata.TopicPartition{partition.Key()}
	isFree := func() bool {
		gate, pass = partition.Log().Gate(from.ID, from.Epoch)
		return gate != commitlog.GateOccupied
	}
	free := p.partitions.Waiters().Await(ctx, usualMarkerWait, keys, isFree)

	// No marker comes for a producer that made its epoch up, and the coordinator refuses that one.
	if !free && ctx.Err() == nil {
		err := joinError(p.coordinators.Join(ctx, txn.ID, from, keys, txn.Implied), txn.Abortable)
		if err != nil {
			return from, admission{refusal: err}
		}
		free = p.partitions.Waiters().Await(ctx, markerWait, keys, isFree)
	}

	switch {
	case !free && !txn.Implied:
		return from, admission{refusal: kerr.NotEnoughReplicas} // older clients give up after the other one
	case !free:
		return from, admission{refusal: kerr.ConcurrentTransactions}
	case gate == commitlog.GateUnknown && overtakes(txn, partition.Log(), b, now):
		return from, admission{refusal: errOvertakes, pass: &pass, begins: true}
	}
	return from, admission{pass: &pass, begins: gate.Begins()}
}

// overtakes returns true if batches before b were refused, of a producer that the log does not
// know. Its client sends them again, and could not if the log had begun with b. The log remembers b
// for this.
func overtakes(txn Transaction, log *commitlog.Log, b record.Batch, now time.Time) bool {
	if txn.Implied {
		return b.BaseSequence() != 0 // such a producer counts from 0 in each transaction
	}
	return b.BaseSequence() > log.Debut(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence(), now)
}

// What producers read about batches that no transaction takes.
var (
	errNoTransactionalID = kafkaerr.New(kerr.TransactionalIDAuthorizationFailed,
		"The batch is a part of a transaction, and the request has no transactional id.")
	errReplaced = kafkaerr.New(kerr.InvalidProducerEpoch,
		"Another producer has the transactional id now, or the transaction took too long and was aborted.")
	errExpired = kafkaerr.New(kerr.InvalidProducerIDMapping,
		"The transactional id has expired, or belongs to another producer id. Start the producer anew.")
	errTwoProducers = kafkaerr.New(kerr.InvalidProducerIDMapping,
		"The request has transactional batches of more than one producer.")
	errNotAdded = kafkaerr.New(kerr.TransactionAbortable,
		"The partition is not a part of a running transaction. Abort the transaction, and begin another one.")
	errOvertakes = kafkaerr.New(kerr.OutOfOrderSequenceNumber,
		"A batch before this one is not there yet: it was refused, and has to be sent again.")
	errNotAddedBefore = kafkaerr.New(kerr.InvalidTxnState, "%s", errNotAdded.Sentence)
)

// joinError is what clients hear about a coordinator's answer. Those that wait for a coordinator
// would not know the error in an answer to Produce.
func joinError(err error, abortable bool) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.InvalidProducerEpoch):
		return errReplaced
	case errors.Is(err, kerr.InvalidProducerIDMapping):
		return errExpired
	case errors.Is(err, kerr.TransactionAbortable) && !abortable:
		return errNotAddedBefore
	case errors.Is(err, kerr.TransactionAbortable):
		return errNotAdded
	case errors.Is(err, kerr.CoordinatorNotAvailable), errors.Is(err, kerr.NotCoordinator),
		errors.Is(err, kerr.CoordinatorLoadInProgress), errors.Is(err, kerr.ConcurrentTransactions),
		errors.Is(err, kerr.UnknownTopicOrPartition): // the coordinator has yet to hear of the topic
		return kerr.NotEnoughReplicas // which they try again
	}
	return err
}

// A Marker ends a producer's transaction in one partition.
type Marker struct {
	metadata.TopicPartition
	Producer metadata.Producer
	// Fences says that the marker's epoch is above that of the transaction's records.
	Fences           bool
	Commit           bool
	CoordinatorEpoch int32
	Order            commitlog.MarkerOrder // the same for each attempt to have this marker written
	Time             time.Time             // its timestamp; zero: that of the write
}

// WriteMarkers appends markers, and returns when each of them is on all in-sync replicas or has
// failed. The results are in the order of the markers: nil, or an error that wraps a *kerr.Error.
func (p *Producer) WriteMarkers(ctx context.Context, markers []Marker, timeout time.Duration, now time.Time) []error {
	// Once the coordinator has its answer it may forget the transaction. So markers wait
	// for all in-sync replicas, as with acks=all.
	w := &Pending{producer: p, acks: -1, results: make([]PartitionResult, len(markers))}
	for i, m := range markers {
		partition, end, err := p.appendMarker(m, cmp.Or(m.Time, now), &w.results[i])
		if err != nil {
			w.results[i].Err = replica.ClientError(err)
			continue
		}
		w.waits = append(w.waits, wait{i, partition, end})
	}

	errs := make([]error, len(markers))
	for i, result := range w.Wait(ctx, timeout) {
		errs[i] = result.Err
	}
	return errs
}

func (p *Producer) appendMarker(m Marker, now time.Time, r *PartitionResult) (*replica.Partition, int64, error) {
	partition, err := p.partitions.Partition(m.TopicPartition)
	if err != nil {
		return nil, 0, err
	}
	// The epoch is read first. A later one may be of a time after another leader has cut the marker
	// off, and the marker would pass for acknowledged.
	r.LeaderEpoch = partition.LeaderEpoch()
	end, err := partition.AppendMarker(m.Producer.ID, m.Producer.Epoch, m.Fences,
		record.Marker{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}, m.Order, now)
	return partition, end, err
}
