package server

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/coordinator/txn"
	"varve/metadata"
)

// loopback carries what a room asks its own broker. It implements txn.Peers.
type loopback struct{ server *Server }

// Ask implements txn.Peers.
func (l *loopback) Ask(ctx context.Context, _ metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	return l.server.Answer(ctx, req)
}

// inner asks a server without a connection.
func inner[T kmsg.Response](t *testing.T, s *Server, req kmsg.Request, version int16) T {
	t.Helper()
	req.SetVersion(version)
	resp, err := s.Answer(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return resp.(T)
}

// TestTransactionalID: a producer gets the id, shows up in the tools, and is fenced by the next
// one. Older versions hear older names of errors.
func TestTransactionalID(t *testing.T) {
	s, _ := transactionServerWith(t, func(*Config) {})
	first := initTransactional(t, s, "payments", 60_000, 5)
	checkCode(t, "first producer", first.ErrorCode, nil, nil)

	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID = "payments"
	add.ProducerID = first.ProducerID
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic = "wire"
	topic.Partitions = []int32{0, 1}
	add.Topics = append(add.Topics, topic)
	for _, p := range inner[*kmsg.AddPartitionsToTxnResponse](t, s, add, 3).Topics[0].Partitions {
		checkCode(t, "partition", p.ErrorCode, nil, nil)
	}

	describe := kmsg.NewPtrDescribeTransactionsRequest()
	describe.TransactionalIDs = []string{"payments", "unknown"}
	states := inner[*kmsg.DescribeTransactionsResponse](t, s, describe, 0).TransactionStates
	if got := states[0]; got.State != "Ongoing" || got.ProducerID != first.ProducerID || len(got.Topics) != 1 ||
		got.StartTimestamp < time.Now().Add(-time.Minute).UnixMilli() {
		t.Errorf("described as %+v", got)
	}
	checkCode(t, "unknown id", states[1].ErrorCode, kerr.TransactionalIDNotFound, nil)

	second := initTransactional(t, s, "payments", 60_000, 5)
	if second.ProducerID != first.ProducerID || second.ProducerEpoch != first.ProducerEpoch+1 {
		t.Errorf("second producer: %d/%d after %d/%d", second.ProducerID, second.ProducerEpoch, first.ProducerID,
			first.ProducerEpoch)
	}
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID = "payments"
	end.ProducerID = first.ProducerID
	end.ProducerEpoch = first.ProducerEpoch
	end.Commit = true
	checkCode(t, "commit of the first producer", inner[*kmsg.EndTxnResponse](t, s, end, 5).ErrorCode,
		kerr.ProducerFenced,
		nil)
	checkCode(t, "the same, in an old version", inner[*kmsg.EndTxnResponse](t, s, end, 1).ErrorCode,
		kerr.InvalidProducerEpoch, nil)
}

func initTransactional(t *testing.T, s *Server, id string, timeout int32, version int16) *kmsg.InitProducerIDResponse {
	t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &id
	req.TransactionTimeoutMillis = timeout
	return inner[*kmsg.InitProducerIDResponse](t, s, req, version)
}

// TestExpiredTransactionalID: an id that nobody uses goes, from Postgres, too. Its producer, which
// comes back after all, hears what Kafka says: it has to be started anew.
func TestExpiredTransactionalID(t *testing.T) {
	t.Parallel()
	s, _ := groupServer(t, func(cfg *Config) { expireSoon(t, cfg) })
	producer := initTransactional(t, s, "payments", 60_000, 5)
	store := s.cfg.Store.(txn.Store)
	shard := coordinator.ShardOf("payments")
	eventually(t, "the row to go", func() bool {
		rows, err := store.LoadTransactions(t.Context(), shard, s.cfg.Image().GroupShards[shard].Epoch)
		return err == nil && len(rows) == 0
	})

	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID = "payments"
	end.ProducerID = producer.ProducerID
	end.ProducerEpoch = producer.ProducerEpoch
	checkCode(t, "a commit", inner[*kmsg.EndTxnResponse](t, s, end, 5).ErrorCode, kerr.InvalidProducerIDMapping, nil)
	list := inner[*kmsg.ListTransactionsResponse](t, s, kmsg.NewPtrListTransactionsRequest(), 2)
	if len(list.TransactionStates) != 0 {
		t.Errorf("tools still see %+v", list.TransactionStates)
	}
}

// expireSoon gives a server a coordinator that forgets transactional ids after a moment.
func expireSoon(t *testing.T, cfg *Config) {
	coordinate(t, cfg, txn.Config{Peers: &loopback{}, Expiry: 50 * time.Millisecond})
}

// coordinate gives a server the coordinator of transactions that with describes.
func coordinate(t *testing.T, cfg *Config, with txn.Config) {
	with.Self = 1
	with.Store = cfg.Store.(txn.Store)
	with.Image = cfg.Image
	c := txn.New(with)
	t.Cleanup(c.Close)
	c.Apply(cfg.Image())
	eventually(t, "the shards to load", func() bool {
		_, err := c.List(t.Context(), txn.Filter{})
		return err == nil
	})
	cfg.Transactions = c
}

// another is a broker that has its own image of the cluster. It implements txn.Peers.
type another struct {
	t       *testing.T
	server  *Server
	answers chan kmsg.Response // capacity 1: the first one that nobody has read
}

// Ask implements txn.Peers. The request goes through its form on the wire.
func (a *another) Ask(ctx context.Context, _ metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	read := kmsg.RequestForKey(req.Key())
	read.SetVersion(req.GetVersion())
	if err := read.ReadFrom(req.AppendTo(nil)); err != nil {
		a.t.Error(err)
	}
	resp, err := a.server.Answer(ctx, read)
	select {
	case a.answers <- resp:
	default:
	}
	return resp, err
}

// TestCoordinatorThatKnowsTheTopicBefore: a topic is deleted and made again, and a producer writes
// to it before the coordinator of its transactional id has heard of that. If the coordinator took
// the partition for that of the deleted topic, it would send the new one no marker, and nobody
// could read what was committed there.
func TestCoordinatorThatKnowsTheTopicBefore(t *testing.T) {
	t.Parallel()
	s, _ := groupServer(t)
	own := initTransactional(t, s, "payments", 60_000, 5)
	m := newMiniature(t, 1, nil)
	remade := m.create("wire", 1, nil, 1)
	im := *m.image()
	im.GroupShards = s.cfg.Image().GroupShards

	leader := txn.New(txn.Config{Self: 2, Store: s.cfg.Store.(txn.Store), Image: func() *metadata.Image { return &im },
		Peers: &another{t: t, server: s}})
	defer leader.Close()
	err := leader.Join(t.Context(), "payments", producerOf(own.ProducerID, own.ProducerEpoch),
		[]metadata.TopicPartition{{TopicID: remade}}, true)
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the coordinator says %v", err)
	}
}

// TestLeaderThatKnowsTheTopicBefore: a marker is for a topic that was made again, and comes to a
// broker that leads a partition of the one before, and has yet to hear of the new one. It is sent
// again until that broker has.
func TestLeaderThatKnowsTheTopicBefore(t *testing.T) {
	m := newMiniature(t, 1, nil)
	before := m.create("wire", 1, nil, 1)
	leader := &another{t: t, server: m.nodes[1].server, answers: make(chan kmsg.Response, 1)}
	s, _ := groupServer(t, func(cfg *Config) { coordinate(t, cfg, txn.Config{Peers: leader}) })
	own := initTransactional(t, s, "payments", 60_000, 5)

	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID = "payments"
	add.ProducerID = own.ProducerID
	add.ProducerEpoch = own.ProducerEpoch
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "wire", Partitions: []int32{0}}}
	added := inner[*kmsg.AddPartitionsToTxnResponse](t, s, add, 3).Topics[0].Partitions[0]
	checkCode(t, "the partition", added.ErrorCode, nil, nil)
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID = "payments"
	end.ProducerID = own.ProducerID
	end.ProducerEpoch = own.ProducerEpoch
	end.Commit = true
	checkCode(t, "the commit", inner[*kmsg.EndTxnResponse](t, s, end, 5).ErrorCode, nil, nil)

	marked := (<-leader.answers).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0]
	checkCode(t, "the marker", marked.ErrorCode, kerr.UnknownTopicOrPartition, nil)
	if end := m.leader(before, 0).Offsets().End; end != 0 {
		t.Errorf("the topic before has %d markers", end)
	}
}

// TestRefusedTransactionalIDs: what no producer can have is refused before anybody is fenced for
// it.
func TestRefusedTransactionalIDs(t *testing.T) {
	s, _ := groupServer(t)
	checkCode(t, "an empty id", initTransactional(t, s, "", 60_000, 5).ErrorCode, kerr.InvalidRequest, nil)
	checkCode(t, "a timeout of 0", initTransactional(t, s, "x", 0, 5).ErrorCode, kerr.InvalidTransactionTimeout, nil)
	checkCode(t, "a timeout of a day", initTransactional(t, s, "x", 86_400_000, 5).ErrorCode,
		kerr.InvalidTransactionTimeout, nil)
}

// TestListTransactions: all filters that kafka-transactions offers.
func TestListTransactions(t *testing.T) {
	s, _ := groupServer(t)
	known := initTransactional(t, s, "payments-1", 60_000, 5)
	initTransactional(t, s, "refunds-1", 60_000, 5)

	for _, c := range []struct {
		name string
		set  func(r *kmsg.ListTransactionsRequest)
		want int
	}{
		{"all", func(*kmsg.ListTransactionsRequest) {}, 2},
		{"by state", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Empty"} }, 2},
		{"by another state", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Ongoing"} }, 0},
		{"by no state", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"NoSuchState"} }, 0},
		{"by producer", func(r *kmsg.ListTransactionsRequest) { r.ProducerIDFilters = []int64{known.ProducerID} }, 1},
		{"by duration", func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 0 }, 0},
		{"by pattern", func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = new("pay.*") }, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			req := kmsg.NewPtrListTransactionsRequest()
			c.set(req)
			resp := inner[*kmsg.ListTransactionsResponse](t, s, req, 2)
			if resp.ErrorCode != 0 || len(resp.TransactionStates) != c.want {
				t.Errorf("%+v, want %d", resp, c.want)
			}
		})
	}

	for name, pattern := range map[string]string{
		"a bad pattern": "a(b", "one that fills the memory": strings.Repeat("(?:.?){1000}", 1600)} {
		req := kmsg.NewPtrListTransactionsRequest()
		req.TransactionalIDPattern = &pattern
		checkCode(t, name, inner[*kmsg.ListTransactionsResponse](t, s, req, 2).ErrorCode,
			kerr.InvalidRegularExpression, nil)
	}
}

// TestListTransactionsByDuration: a running transaction is listed once it is older than the filter.
func TestListTransactionsByDuration(t *testing.T) {
	s, _ := groupServer(t)
	initTransactional(t, s, "idle", 600_000, 5)
	running := initTransactional(t, s, "running", 600_000, 5)
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID = "running"
	add.ProducerID = running.ProducerID
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "wire", Partitions: []int32{0}}}
	added := inner[*kmsg.AddPartitionsToTxnResponse](t, s, add, 3).Topics[0].Partitions[0]
	checkCode(t, "the partition", added.ErrorCode, nil, nil)

	olderThan := func(age time.Duration) []kmsg.ListTransactionsResponseTransactionState {
		req := kmsg.NewPtrListTransactionsRequest()
		req.DurationFilterMillis = age.Milliseconds()
		return inner[*kmsg.ListTransactionsResponse](t, s, req, 1).TransactionStates
	}
	eventually(t, "the transaction to be listed", func() bool { return len(olderThan(20*time.Millisecond)) > 0 })
	if listed := olderThan(20 * time.Millisecond); len(listed) != 1 || listed[0].TransactionalID != "running" ||
		listed[0].TransactionState != "Ongoing" {
		t.Errorf("older than 20 ms: %+v", listed)
	}
	if listed := olderThan(time.Hour); len(listed) != 0 {
		t.Errorf("older than an hour: %+v", listed)
	}
}
