package commitlog

import "time"

// A Gate says what has to happen before a producer may append a batch of a transaction.
type Gate int8

const (
	// GateOpen: nothing. The transaction has begun in this log, or the log itself refuses the
	// batch.
	GateOpen Gate = iota
	// GateUnasked: the batch would begin a transaction in this log. The coordinator has to say that
	// it runs, or a late request could open one that nobody ends (KIP-890).
	GateUnasked
	// GateUnknown: as GateUnasked, and the log knows nothing of the producer.
	GateUnknown
	// GateOccupied: the last transaction of the producer still lacks its marker, which is on its
	// way.
	GateOccupied
)

// Begins returns true if the batch would begin a transaction in this log.
func (g Gate) Begins() bool { return g == GateUnasked || g == GateUnknown }

// A Pass is good for as long as no marker of the producer is appended. The leader takes a Pass
// before it asks the coordinator, and shows it when it appends the batch.
type Pass uint32

// Gate returns what has to happen before a producer may append transactional batches in its epoch.
func (l *Log) Gate(producerID int64, epoch int16) (Gate, Pass) {
	return l.producers.gate(producerID, epoch)
}

func (s *producers) gate(producerID int64, epoch int16) (Gate, Pass) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.byID[producerID]
	switch {
	case p == nil:
		return GateUnknown, 0
	case p.txnStart < 0:
		return GateUnasked, p.markers
	case epoch > p.epoch:
		return GateOccupied, p.markers
	}
	return GateOpen, p.markers
}

// A debut is the lowest sequence with which a producer that the log does not know wanted to begin.
type debut struct {
	epoch    int16
	sequence int32
	at       time.Time
}

// Debut notes that a batch with this sequence wants to be the first one of a producer that the log
// does not know. It returns the lowest sequence that has wanted to in this epoch. A batch above it
// would overtake one that was refused, and that its client sends again. Kafka's
// VerificationStateEntry does the same.
func (l *Log) Debut(producerID int64, epoch int16, sequence int32, now time.Time) int32 {
	return l.producers.debut(producerID, epoch, sequence, now)
}

func (s *producers) debut(producerID int64, epoch int16, sequence int32, now time.Time) int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, known := s.mu.debuts[producerID]
	if !known || epoch > first.epoch || epoch == first.epoch && sequence < first.sequence {
		first = debut{epoch, sequence, now}
	}
	if s.mu.debuts == nil {
		s.mu.debuts = map[int64]debut{}
	}
	s.mu.debuts[producerID] = first
	return first.sequence
}

// Concluded returns true if a marker that a producer's coordinator wants to have written would
// change nothing: the log has it, or a newer transaction of the producer has begun. fences is true
// for markers whose epoch is above that of the transaction which they end.
func (l *Log) Concluded(producerID int64, epoch int16, fences bool) bool {
	return l.producers.concluded(producerID, epoch, fences)
}

func (s *producers) concluded(producerID int64, epoch int16, fences bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.byID[producerID]
	return fences && p != nil && p.epoch >= epoch
}

// A MarkerOrder tells the repetition of an order for a marker from the next order. Each attempt to
// have one marker written has the same. The zero value belongs to senders that do not number
// their orders.
type MarkerOrder struct {
	Coordinator uint64 // a process that coordinates transactions
	Number      uint64 // rises with each order of that process
}

// lastOrder is the order for the last marker of a producer. end is one beyond the marker's offset.
type lastOrder struct {
	MarkerOrder
	end int64
}

// Repeated returns the end of the producer's last marker if the log has taken in the marker of this
// order already, or that of a later one. repeated is false otherwise. A client with one epoch for
// all transactions may have begun the next one since: then the marker, which is late, would end
// that. Only the leader that took the marker knows.
func (l *Log) Repeated(producerID int64, o MarkerOrder) (end int64, repeated bool) {
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.byID[producerID]
	if p == nil || o.Number == 0 || p.ordered.Coordinator != o.Coordinator || o.Number > p.ordered.Number {
		return 0, false
	}
	return p.ordered.end, true
}

// TookMarker (W) notes the order for the producer's last marker, and one beyond its offset. It is
// forgotten when the log is truncated, and perhaps the marker with it.
func (l *Log) TookMarker(producerID int64, o MarkerOrder, end int64) {
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.mu.byID[producerID]; p != nil {
		p.ordered = lastOrder{o, end}
	}
}
