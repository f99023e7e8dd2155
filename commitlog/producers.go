package commitlog

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/protocol/kafkaerr"
)

// rememberedBatches is how many batches of a producer are recognised when they are sent again
// (max.in.flight.requests is at most 5).
const rememberedBatches = 5

// batchMeta is a batch that an idempotent producer sent.
type batchMeta struct {
	lastSequence int32
	offsetDelta  int32 // last - base offset, and so last - first sequence
	lastOffset   int64
	timestamp    int64 // the batch's max timestamp, ms
}

// producer is what the log knows of one producer id.
type producer struct {
	epoch            int16
	n                int8  // batches in use, oldest first
	coordinatorEpoch int32 // of the last marker, -1: none
	lastTimestamp    int64
	txnStart         int64 // first offset of the open transaction, -1: none
	markerEnd        int64 // its last marker lies below; 0: unknown
	markers          Pass  // how many have come since the log was opened; see Gate
	ordered          lastOrder
	batches          [rememberedBatches]batchMeta
}

func (p *producer) last() (batchMeta, bool) {
	if p.n == 0 {
		return batchMeta{lastSequence: -1, lastOffset: -1}, false
	}
	return p.batches[p.n-1], true
}

func (p *producer) push(b batchMeta) {
	if p.n == rememberedBatches {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = b
	p.n++
}

func (p *producer) isInOpenTxn(b batchMeta) bool {
	return p.txnStart >= 0 && b.lastOffset >= p.txnStart
}

func (p *producer) setEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch = epoch
		p.n = 0
	}
}

// producers is Kafka's ProducerStateManager, the rules without files. The writer changes it; the
// mutex lets others look.
type producers struct {
	mu struct {
		sync.Mutex
		byID   map[int64]*producer
		debuts map[int64]debut // of producers that byID lacks
		open   openTxns
	}
	unreplicated endedTxns
}

// duplicate finds the batch among the remembered ones. Kafka asks this before anything else.
func (s *producers) duplicate(b record.Batch) (batchMeta, bool) {
	if b.ProducerID() < 0 || b.Control() {
		return batchMeta{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	// Each epoch begins its sequences anew. So a known sequence of another epoch is another batch.
	p := s.mu.byID[b.ProducerID()]
	if p == nil || p.epoch != b.ProducerEpoch() {
		return batchMeta{}, false
	}
	for _, m := range p.batches[:p.n] {
		// No client waits for a batch of a transaction that has ended. But a Postgres that has lost
		// commits gives an epoch out twice, and the new producer's batch would be acknowledged
		// without being written. As no duplicate, it is refused for its sequence.
		if b.Transactional() && !p.isInOpenTxn(m) {
			continue
		}
		if m.lastSequence == b.LastSequence() && record.SubSequence(m.lastSequence, m.offsetDelta) == b.BaseSequence() {
			return m, true
		}
	}
	return batchMeta{}, false
}

// check decides whether a leader may append b, by Kafka's rules for batches of clients and of
// coordinators (markers).
func (s *producers) check(b record.Batch) error {
	if b.ProducerID() < 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.byID[b.ProducerID()]
	if p == nil {
		return nil // never seen, expired, or all its data removed: any sequence is right
	}

	// The epoch rises when another client takes over, when a transaction takes too long, and with
	// newer clients for each transaction. A batch from before comes too late.
	if b.ProducerEpoch() < p.epoch {
		return kafkaerr.New(kerr.InvalidProducerEpoch, "epoch %d of producer %d, the log has seen %d",
			b.ProducerEpoch(), b.ProducerID(), p.epoch)
	}

	if b.Control() {
		return checkMarker(p, b)
	}

	if err := checkSequence(p, b); err != nil {
		return err
	}
	if p.txnStart >= 0 && !b.Transactional() {
		return kafkaerr.New(kerr.InvalidTxnState, "producer %d has a transaction open since offset %d",
			b.ProducerID(), p.txnStart)
	}
	return nil
}

func checkMarker(p *producer, b record.Batch) error {
	m, ok, err := record.ParseMarker(b)
	if err != nil || !ok {
		return err
	}

	// A newer coordinator of the producer's transactions has written a marker here.
	if m.CoordinatorEpoch < p.coordinatorEpoch {
		return kafkaerr.New(kerr.TransactionCoordinatorFenced,
			"marker of coordinator epoch %d for producer %d, the log has seen %d", m.CoordinatorEpoch, b.ProducerID(),
			p.coordinatorEpoch)
	}
	return nil
}

func checkSequence(p *producer, b record.Batch) error {
	first := b.BaseSequence()
	if b.ProducerEpoch() != p.epoch {
		if first == 0 || p.epoch < 0 {
			return nil
		}
		return outOfOrder(b, "a new epoch must begin with 0")
	}

	// If the log knows only a marker of the producer, the first sequence has to be 0.
	last, _ := p.last()
	if int64(first) == int64(last.lastSequence)+1 || first == 0 && last.lastSequence == math.MaxInt32 {
		return nil
	}
	return outOfOrder(b, fmt.Sprintf("the last one was %d", last.lastSequence))
}

func outOfOrder(b record.Batch, why string) error {
	return kafkaerr.New(kerr.OutOfOrderSequenceNumber,
		"sequence %d of producer %d, epoch %d: %s", b.BaseSequence(), b.ProducerID(), b.ProducerEpoch(), why)
}

// aborts returns the transaction index entry that the marker b, with its offset stamped, will make.
// ok is false if it makes none.
func (s *producers) aborts(b record.Batch) (txn AbortedTxn, ok bool, err error) {
	m, real, err := record.ParseMarker(b)
	if err != nil || !real || m.Commit {
		return txn, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.byID[b.ProducerID()]
	if p == nil || p.txnStart < 0 {
		return txn, false, nil // nothing was open: the marker changes only epoch and timestamp
	}

	txn = AbortedTxn{ProducerID: b.ProducerID(), FirstOffset: p.txnStart, LastOffset: b.LastOffset(),
		LastStableOffset: b.LastOffset() + 1}

	// Another open transaction holds the last stable offset back at its own first offset.
	if other := s.mu.open.oldestBut(p.txnStart); other >= 0 {
		txn.LastStableOffset = other
	}
	return txn, true, nil
}

// update takes in a batch that is in the log, with its offsets.
func (s *producers) update(b record.Batch) error {
	if b.ProducerID() < 0 {
		return nil
	}
	if b.Control() {
		marker, real, err := record.ParseMarker(b)
		if err != nil || !real { // an emptied marker: compaction removed the whole transaction
			return err
		}
		s.conclude(b, marker)
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.of(b)
	p.push(batchMeta{lastSequence: b.LastSequence(), offsetDelta: b.LastOffsetDelta(), lastOffset: b.LastOffset(),
		timestamp: b.MaxTimestamp()})

	if b.Transactional() && p.txnStart < 0 {
		p.txnStart = b.BaseOffset()
		s.mu.open.begin(b.ProducerID(), p.txnStart)
	}
	return nil
}

// conclude takes in the marker that a batch holds.
func (s *producers) conclude(b record.Batch, marker record.Marker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.of(b)

	// The transaction holds the last stable offset back until its marker is below the high
	// watermark.
	if p.txnStart >= 0 {
		s.unreplicated.add(endedTxn{p.txnStart, b.LastOffset()})
	}
	s.mu.open.end(p.txnStart)
	p.txnStart = -1
	p.markers++
	p.markerEnd = b.LastOffset() + 1
	p.coordinatorEpoch = marker.CoordinatorEpoch
}

// of returns the producer of a batch, and gives it the batch's epoch and timestamp. REQUIRES: mu.
func (s *producers) of(b record.Batch) *producer {
	p := s.mu.byID[b.ProducerID()]
	if p == nil {
		if s.mu.byID == nil {
			s.mu.byID = map[int64]*producer{}
		}
		p = &producer{epoch: b.ProducerEpoch(), coordinatorEpoch: -1, txnStart: -1}
		s.mu.byID[b.ProducerID()] = p
		delete(s.mu.debuts, b.ProducerID())
	}
	p.setEpoch(b.ProducerEpoch())
	p.lastTimestamp = b.MaxTimestamp()
	return p
}

// firstOpen returns the first offset of the oldest open transaction, -1 without one.
func (s *producers) firstOpen() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.open.oldest()
}

// lastStable is Log.LastStable.
func (s *producers) lastStable(highWatermark int64) int64 {
	stable := s.unreplicated.limit(highWatermark)
	first := s.firstOpen()
	if first >= 0 {
		stable = min(stable, first)
	}
	return stable
}

// expire forgets producers without an open transaction whose last batch's timestamp is older than
// age, and those that wanted to begin so long ago.
func (s *producers) expire(now time.Time, age time.Duration) {
	limit := now.UnixMilli() - age.Milliseconds()
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.mu.byID {
		if p.txnStart < 0 && p.lastTimestamp <= limit {
			delete(s.mu.byID, id)
		}
	}
	for id, first := range s.mu.debuts {
		if first.at.UnixMilli() <= limit {
			delete(s.mu.debuts, id)
		}
	}
}

// replace takes over the state of o, which nobody else uses.
func (s *producers) replace(o *producers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.byID = o.mu.byID
	s.mu.open = o.mu.open
	s.unreplicated.replace(&o.unreplicated)
}

// inherit takes over what no file has of the state of o, whose log has the same batches: orders for
// markers, passes, debuts, and which markers may not be replicated yet.
func (s *producers) inherit(o *producers) {
	o.mu.Lock()
	known := make(map[int64]producer, len(o.mu.byID))
	debuts := maps.Clone(o.mu.debuts)
	for id, p := range o.mu.byID {
		known[id] = *p
	}
	o.mu.Unlock()

	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.mu.byID {
		if was, ok := known[id]; ok {
			p.markers = was.markers
			p.ordered = was.ordered
		}
	}
	s.mu.debuts = debuts
	s.unreplicated.replace(o.unreplicated.clone())
}

// ProducerInfo describes one active producer (DescribeProducers).
type ProducerInfo struct {
	ProducerID       int64
	Epoch            int16
	LastSequence     int32 // -1: unknown
	LastTimestamp    int64 // ms
	CoordinatorEpoch int32 // -1: no marker yet
	TxnStartOffset   int64 // -1: none open
}

// info lists all producers by id.
func (s *producers) info() []ProducerInfo {
	s.mu.Lock()
	defer s.mu.Unlock()
	infos := make([]ProducerInfo, 0, len(s.mu.byID))
	for id, p := range s.mu.byID {
		last, _ := p.last()
		infos = append(infos, ProducerInfo{id, p.epoch, last.lastSequence, p.lastTimestamp, p.coordinatorEpoch,
			p.txnStart})
	}

	slices.SortFunc(infos, func(a, b ProducerInfo) int {
		if a.ProducerID < b.ProducerID {
			return -1
		}
		return 1
	})
	return infos
}
