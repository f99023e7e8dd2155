//go:build e2e

package differential

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/e2e/compare"
)

// transactionalOperations are what every fourth sequence is made of: producers with transactional
// ids, on a topic that nothing else changes.
var transactionalOperations = []operation{
	{30, (*sequence).produceInTransaction},
	{20, (*sequence).endTransaction},
	{10, (*sequence).sendOffsets},
	{6, (*sequence).restartProducer},
	{6, (*sequence).joinAsBroker},
	{2, (*sequence).writeMarkers},
	{12, (*sequence).fetchLedger},
	{4, (*sequence).listLedgerOffsets},
	{5, (*sequence).describeTransactions},
	{4, (*sequence).listTransactions},
	{3, (*sequence).describeLedgerProducers},
	{3, (*sequence).findTransactionCoordinator},
	{6, (*sequence).offsetFetch},
	{3, (*sequence).commitOutside},
	{1, (*sequence).deleteGroups},
	{1, (*sequence).offsetDelete},
}

// aboutTransactions returns true for the seeds of such sequences.
func aboutTransactions(seed uint64) bool { return seed%4 == 0 }

// ledgerPartitions is how many partitions the topic of transactions has.
const ledgerPartitions = 2

// A writer is a producer with a transactional id.
type writer struct {
	id     string
	pid    int64 // Kafka's
	epoch  int16
	modern bool            // gets an epoch for each transaction, and names no partitions (KIP-890)
	next   map[int32]int32 // sequence number by partition
}

// Versions of requests in which clients before KIP-890 end.
var lastOldVersions = map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.AddPartitionsToTxn: 3, kmsg.EndTxn: 4,
	kmsg.TxnOffsetCommit: 4}

// versionOf picks one that a client of the writer's kind sends.
func (s *sequence) versionOf(w *writer, req kmsg.Request) {
	s.version(req)
	last, divided := lastOldVersions[kmsg.Key(req.Key())]
	if !divided {
		return
	}
	served := s.pair.versions[req.Key()]
	if w.modern {
		req.SetVersion(last + 1 + int16(s.IntN(int(served.Max-last))))
	} else {
		req.SetVersion(served.Min + int16(s.IntN(int(last-served.Min+1))))
	}
}

// makeLedger makes the topic of transactions, and the first producer.
func (s *sequence) makeLedger() {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.SetVersion(7)
	create.TimeoutMillis = 10000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = s.prefix + "ledger"
	t.NumPartitions = ledgerPartitions
	t.ReplicationFactor = 1
	create.Topics = append(create.Topics, t)
	s.send(create, "")
	s.ledger = &topic{t.Topic, s.wait(t.Topic, ledgerPartitions), ledgerPartitions}
	s.topics = append(s.topics, s.ledger)
	s.addWriter()
}

func (s *sequence) addWriter() {
	s.names++
	w := &writer{id: fmt.Sprintf("%stxn%d", s.prefix, s.names), pid: -1, epoch: -1, modern: s.chance(2)}
	if s.initialize(w, "") {
		s.writers = append(s.writers, w)
	}
}

// writer is one of up to three.
func (s *sequence) writer() *writer {
	if len(s.writers) == 0 || len(s.writers) < 3 && s.chance(8) {
		s.addWriter()
	}
	if len(s.writers) == 0 {
		panic(broken{})
	}
	return s.writers[s.IntN(len(s.writers))]
}

// initialize has a writer ask for its id, and returns false if it was refused. One that has been a
// producer may name that, and goes on with its next epoch.
func (s *sequence) initialize(w *writer, what string) bool {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &w.id
	req.TransactionTimeoutMillis = 60_000
	if s.chance(20) {
		req.TransactionTimeoutMillis = pick[int32](s, 0, -1, 900_000, 900_001)
	}
	s.version(req)
	if w.pid >= 0 && req.Version >= 3 && s.chance(2) {
		req.ProducerID = w.pid
		req.ProducerEpoch = w.epoch
		if s.chance(6) {
			req.ProducerEpoch += pick[int16](s, 1, -1)
		}
		what += " known"
	}
	answer, ok := s.sendPatiently(req, what).(*kmsg.InitProducerIDResponse)
	if !ok || answer.ErrorCode != 0 {
		return false
	}
	w.become(answer.ProducerID, answer.ProducerEpoch)
	s.awaitMarkers(w)
	return true
}

// become notes which producer a writer is from now on.
func (w *writer) become(pid int64, epoch int16) {
	w.pid = pid
	w.epoch = epoch
	w.next = map[int32]int32{}
}

// restartProducer has another process take over a transactional id. If a transaction runs, Kafka's
// clients ask twice, and get two epochs: nothing more is done with the id then.
func (s *sequence) restartProducer() {
	at := s.IntN(len(s.writers) + 1)
	if at == len(s.writers) {
		return
	}
	w := s.writers[at]
	if s.stateOf(w) != "Ongoing" {
		s.initialize(w, "again")
		return
	}
	if !s.initialize(w, "over a transaction") {
		panic(broken{}) // Kafka may have aborted it all the same, for a producer that was replaced long ago
	}
	s.writers = slices.Delete(s.writers, at, at+1)
}

// claim returns the producer that a request of w says it is: sometimes a former or another one.
func (s *sequence) claim(w *writer) (pid int64, epoch int16, what string) {
	switch s.IntN(24) {
	case 0:
		return w.pid, w.epoch - 1, "old epoch"
	case 1:
		return w.pid, w.epoch + 1, "next epoch"
	case 2:
		return w.pid + 1_000_000, w.epoch, "unknown producer"
	}
	return w.pid, w.epoch, ""
}

// produceInTransaction writes a batch. An old client names the partition first, or forgets to.
func (s *sequence) produceInTransaction() {
	w := s.writer()
	partition := int32(s.IntN(ledgerPartitions))
	if !w.modern && !s.chance(10) {
		s.declare(w, partition)
	}

	b := record.NewBuilder()
	b.Transactional = !s.chance(20)
	var what string
	b.ProducerID, b.ProducerEpoch, what = s.claim(w)
	b.BaseSequence = w.next[partition]
	if s.chance(15) {
		b.BaseSequence += 2
		what += " gap"
	}
	count := 1 + s.IntN(3)
	for i := range count {
		b.Add(written+int64(i), nil, fmt.Appendf(nil, "entry %d", i))
	}

	req := kmsg.NewPtrProduceRequest()
	s.versionOf(w, req)
	req.Acks = -1
	req.TimeoutMillis = 10_000
	req.TransactionID = &w.id
	if s.chance(40) {
		req.TransactionID = nil
		what += " no id"
	}
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = s.ledger.name
	topic.TopicID = s.ledger.id
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition = partition
	part.Records = b.Build()
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	answer, ok := s.sendPatiently(req, strings.TrimSpace("in a transaction "+what)).(*kmsg.ProduceResponse)
	if !ok {
		return
	}
	// No client sends the epoch -1. After such a batch, Kafka may refuse a gap that Varve takes.
	if answer.Topics[0].Partitions[0].ErrorCode == 0 && b.ProducerEpoch >= 0 {
		w.next[partition] = b.BaseSequence + int32(count)
	}
	// Also if it was refused: Kafka's log holds its sequence against the batches after it.
	s.retireIfAhead(w, b.ProducerEpoch)
}

// declare makes partitions a part of the transaction, sometimes with one that does not exist.
func (s *sequence) declare(w *writer, partition int32) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	s.version(req)
	req.SetVersion(int16(s.IntN(4)))
	var what string
	req.TransactionalID = w.id
	req.ProducerID, req.ProducerEpoch, what = s.claim(w)
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: s.ledger.name, Partitions: []int32{partition}}}
	switch s.IntN(16) {
	case 0:
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, 99)
	case 1:
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: "no such", Partitions: []int32{0}})
	case 2:
		req.TransactionalID = s.prefix + "unknown"
	case 3:
		req.Topics = nil
	}
	s.sendPatiently(req, what)
}

// joinAsBroker asks as the leader of a partition does that has got the first batch of a
// transaction: for several producers at once.
func (s *sequence) joinAsBroker() {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.SetVersion(4 + int16(s.IntN(2)))
	var words []string
	for range 1 + s.IntN(2) {
		w := s.writer()
		t := kmsg.NewAddPartitionsToTxnRequestTransaction()
		t.TransactionalID = w.id
		var what string
		t.ProducerID, t.ProducerEpoch, what = s.claim(w)
		t.VerifyOnly = !w.modern || s.chance(2)
		t.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: s.ledger.name,
			Partitions: []int32{int32(s.IntN(ledgerPartitions))}}}
		req.Transactions = append(req.Transactions, t)
		words = append(words, what)
	}
	if len(req.Transactions) == 2 && req.Transactions[0].TransactionalID == req.Transactions[1].TransactionalID {
		req.Transactions = req.Transactions[:1]
	}
	s.sendPatiently(req, strings.TrimSpace(strings.Join(words, " ")))
}

// sendOffsets commits an offset of a group in the transaction.
func (s *sequence) sendOffsets() {
	w := s.writer()
	g := s.group()
	if !w.modern && !s.chance(10) {
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID = w.id
		add.Group = g.name
		var what string
		add.ProducerID, add.ProducerEpoch, what = s.claim(w)
		s.version(add)
		s.sendPatiently(add, what)
	}

	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = w.id
	req.Group = g.name
	var what string
	req.ProducerID, req.ProducerEpoch, what = s.claim(w)
	s.versionOf(w, req)
	if req.Version >= 3 && s.chance(2) {
		req.MemberID, req.Generation, req.InstanceID = s.who(g)
	}
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic = s.ledger.name
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Partition = int32(s.IntN(ledgerPartitions))
	p.Offset = int64(s.IntN(10))
	p.LeaderEpoch = -1
	if s.chance(20) {
		p.Partition = 99
	}
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	s.sendPatiently(req, what)
	s.sentOffsets = true
}

// commitOutside commits offsets outside of a transaction. If some wait for the end of one, those
// count here, and in Kafka the ones that came last: the sequence cannot go on.
func (s *sequence) commitOutside() {
	s.offsetCommit()
	if s.sentOffsets {
		panic(broken{})
	}
}

// endTransaction commits or aborts, sometimes what does not run.
func (s *sequence) endTransaction() {
	w := s.writer()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = w.id
	req.Commit = !s.chance(3)
	var what string
	req.ProducerID, req.ProducerEpoch, what = s.claim(w)
	s.versionOf(w, req)
	answer, ok := s.sendPatiently(req, strings.TrimSpace(strings.ToLower(s.stateOf(w))+" "+what)).(*kmsg.EndTxnResponse)
	if !ok || answer.ErrorCode != 0 {
		return
	}
	if req.Version >= 5 && (answer.ProducerID != w.pid || answer.ProducerEpoch != w.epoch) {
		w.become(answer.ProducerID, answer.ProducerEpoch)
	}
	s.awaitMarkers(w)
}

// writeMarkers ends a transaction in one partition behind its coordinator's back, as
// kafka-transactions does.
func (s *sequence) writeMarkers() {
	w := s.writer()
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	var what string
	m.ProducerID, m.ProducerEpoch, what = s.claim(w)
	m.Committed = s.chance(3)
	m.CoordinatorEpoch = pick[int32](s, 0, 0, -1)
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: s.ledger.name,
		Partitions: []int32{int32(s.IntN(ledgerPartitions))}}}
	if s.chance(10) {
		m.Topics[0].Partitions = append(m.Topics[0].Partitions, 99)
	}
	req.Markers = append(req.Markers, m)
	s.version(req)
	s.sendPatiently(req, what)
	s.retireIfAhead(w, m.ProducerEpoch)
}

// retireIfAhead does nothing more with a writer once a log may have seen a later epoch than it has:
// Kafka's coordinator would wait for ever for the markers of its transactions.
func (s *sequence) retireIfAhead(w *writer, seen int16) {
	if seen > w.epoch {
		s.writers = slices.DeleteFunc(s.writers, func(other *writer) bool { return other == w })
	}
}

func (s *sequence) fetchLedger() {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = 5
	req.MaxBytes = 1 << 20
	req.SessionEpoch = -1
	req.IsolationLevel = pick[int8](s, 1, 1, 0)
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = s.ledger.name
	topic.TopicID = s.ledger.id
	for i := range ledgerPartitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = int32(i)
		p.FetchOffset = pick(s, 0, 0, int64(s.IntN(8)))
		p.PartitionMaxBytes = 1 << 20
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	s.version(req)
	s.send(req, "")
}

func (s *sequence) listLedgerOffsets() {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.IsolationLevel = pick[int8](s, 1, 1, 0)
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = s.ledger.name
	for i := range ledgerPartitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = int32(i)
		p.Timestamp = pick(s, -1, -1, -2, written)
		p.CurrentLeaderEpoch = -1
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	s.version(req)
	s.send(req, "")
}

func (s *sequence) describeLedgerProducers() {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: s.ledger.name, Partitions: []int32{0, 1}}}
	s.version(req)
	s.send(req, "")
}

func (s *sequence) describeTransactions() {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{s.writer().id, pick(s, s.prefix+"unknown", "")}
	s.version(req)
	s.sendPatiently(req, "")
}

func (s *sequence) listTransactions() {
	req := kmsg.NewPtrListTransactionsRequest()
	s.version(req)
	what := ""
	if s.chance(2) {
		req.StateFilters = []string{pick(s, "Ongoing", "Empty", "CompleteCommit", "CompleteAbort", "ongoing",
			"nonsense")}
	}
	if s.chance(3) {
		req.ProducerIDFilters = []int64{s.writer().pid}
	}
	if req.Version >= 1 && s.chance(3) {
		req.DurationFilterMillis = pick[int64](s, 0, 3_600_000)
		what = "by duration"
	}
	if req.Version >= 2 && s.chance(2) {
		req.TransactionalIDPattern = new(pick(s, regexp.QuoteMeta(s.prefix)+".*", ".*txn1", "txn1", "a(b", ""))
	}
	s.sendPatiently(req, what)
}

func (s *sequence) findTransactionCoordinator() {
	req := kmsg.NewPtrFindCoordinatorRequest()
	s.version(req)
	if req.Version == 0 {
		req.SetVersion(1) // which knows groups only
	}
	req.CoordinatorType = 1
	req.CoordinatorKey = s.writer().id
	req.CoordinatorKeys = []string{req.CoordinatorKey}
	s.sendPatiently(req, "")
}

// stateOf is what Kafka's coordinator says about a writer.
func (s *sequence) stateOf(w *writer) string {
	answer := must(s.admin.kafka.try(describe(w)))
	return answer.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State
}

// awaitMarkers waits until both coordinators have written the markers of the last transaction.
func (s *sequence) awaitMarkers(w *writer) {
	for _, l := range s.admin.each() {
		must(l.await(describe(w), func(r kmsg.Response) bool {
			return !strings.HasPrefix(r.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State, "Prepare")
		}))
	}
}

func describe(w *writer) *kmsg.DescribeTransactionsRequest {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{w.id}
	return req
}

// sendPatiently is send for a client that asks again while a coordinator is busy.
func (s *sequence) sendPatiently(req kmsg.Request, what string) kmsg.Response {
	s.busy = func(answer kmsg.Response) bool {
		return compare.Busy(answer) || req.Key() == int16(kmsg.Produce) && compare.HasError(reflect.ValueOf(answer), 19)
	}
	defer func() { s.busy = nil }()
	return s.send(req, what)
}

// askUntilDone asks a broker, and again as long as it is busy with what came before.
func (s *sequence) askUntilDone(l *link, request []byte, key, version int16) (compare.Reply, error) {
	reply, err := l.ask(request)
	for deadline := time.Now().Add(3 * time.Second); s.busy != nil && err == nil && reply.Frame != nil &&
		time.Now().Before(deadline); reply, err = l.ask(request) {
		if answer, bad := reply.Decode(key, version); bad != nil || !s.busy(answer) {
			return reply, nil
		}
	}
	return reply, err
}
