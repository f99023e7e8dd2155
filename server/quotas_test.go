package server

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/metadata"
	"varve/quota"
)

// quotaOf is an entry of AlterClientQuotas. entity has types and names, a name of * being the
// default.
func quotaOf(entity []string, ops ...kmsg.AlterClientQuotasRequestEntryOp) kmsg.AlterClientQuotasRequestEntry {
	e := kmsg.AlterClientQuotasRequestEntry{Ops: ops}
	for part := range slices.Chunk(entity, 2) {
		one := kmsg.AlterClientQuotasRequestEntryEntity{Type: part[0]}
		if part[1] != "*" {
			one.Name = &part[1]
		}
		e.Entity = append(e.Entity, one)
	}
	return e
}

func setQuota(key string, value float64) kmsg.AlterClientQuotasRequestEntryOp {
	return kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: value}
}

// alterQuotas returns the codes of the answer.
func alterQuotas(p *peer, entries ...kmsg.AlterClientQuotasRequestEntry) (codes []int16) {
	p.t.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = entries
	for _, e := range ask[*kmsg.AlterClientQuotasResponse](p, req, 1).Entries {
		codes = append(codes, e.ErrorCode)
	}
	return codes
}

// describeQuotas returns what a filter selects, as lines in order.
func describeQuotas(p *peer, strict bool, filter ...kmsg.DescribeClientQuotasRequestComponent) (lines []string) {
	p.t.Helper()
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Components = filter
	req.Strict = strict
	for _, e := range ask[*kmsg.DescribeClientQuotasResponse](p, req, 1).Entries {
		line := ""
		for _, part := range e.Entity {
			name := "*"
			if part.Name != nil {
				name = *part.Name
			}
			line += part.Type + " " + name + " "
		}
		for _, v := range e.Values {
			line += fmt.Sprint(v.Key, "=", v.Value, " ")
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

// TestQuotasAreKept: quotas of all kinds are set, found by filters and removed, and what Kafka
// refuses is refused and changes nothing.
func TestQuotasAreKept(t *testing.T) {
	t.Parallel()
	p := dial(t, startCluster(t, nil).addr)
	rate := setQuota(quota.ProducerBytes, 1000)
	const invalid = 42
	codes := alterQuotas(p,
		quotaOf([]string{"user", "a"}, rate, setQuota(quota.RequestTime, 1.5)),
		quotaOf([]string{"user", "*"}, rate),
		quotaOf([]string{"client-id", "*", "user", "a"}, rate),
		quotaOf([]string{"ip", "*"}, setQuota(quota.Connections, 5)),
		quotaOf([]string{"ip", "10.0.0.1"}, setQuota(quota.Connections, 0.5)),
		quotaOf([]string{"ip", "10.0.0.2"}, rate),
		quotaOf([]string{"ip", "nowhere"}, setQuota(quota.Connections, 5)),
		quotaOf([]string{"ip", "10.0.0.1", "user", "b"}, rate),
		quotaOf([]string{"user", "b"}, rate, setQuota("nonsense", 1)),
		quotaOf([]string{"user", "c"}, rate, rate),
		quotaOf([]string{"user", "d"}, setQuota(quota.Mutations, 0)),
		quotaOf([]string{"user", ""}, rate),
		quotaOf([]string{"user", "e", "user", "f"}, rate),
		quotaOf([]string{"group", "g"}, rate),
		quotaOf(nil, rate))
	if want := append(make([]int16, 4), slices.Repeat([]int16{invalid}, 11)...); !slices.Equal(codes, want) {
		t.Errorf("codes %v, want %v", codes, want)
	}
	twice := quotaOf([]string{"user", "g"}, rate)
	again := quotaOf([]string{"user", "g"}, setQuota(quota.ConsumerBytes, 1))
	if codes := alterQuotas(p, twice, again); !slices.Equal(codes, []int16{invalid}) {
		t.Errorf("an entity that is there twice has the codes %v", codes)
	}

	any := kmsg.QuotasMatchTypeAny
	exactly := kmsg.QuotasMatchTypeExact
	users := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: any}
	userA := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: exactly, Match: ptr("a")}
	a := "user a producer_byte_rate=1000 request_percentage=1.5 "
	everybody := "user * producer_byte_rate=1000 "
	both := "user a client-id * producer_byte_rate=1000 "
	ips := "ip * connection_creation_rate=5 "
	g := "user g producer_byte_rate=1000 "
	for _, c := range []struct {
		strict bool
		filter []kmsg.DescribeClientQuotasRequestComponent
		want   []string
	}{
		{false, nil, []string{ips, everybody, both, a, g}},
		{true, nil, nil},
		{false, []kmsg.DescribeClientQuotasRequestComponent{users}, []string{everybody, both, a, g}},
		{true, []kmsg.DescribeClientQuotasRequestComponent{users}, []string{everybody, a, g}},
		{false, []kmsg.DescribeClientQuotasRequestComponent{userA}, []string{both, a}},
	} {
		if got := describeQuotas(p, c.strict, c.filter...); !slices.Equal(got, c.want) {
			t.Errorf("%v (strict: %v) selects %q, want %q", c.filter, c.strict, got, c.want)
		}
	}

	gone := kmsg.AlterClientQuotasRequestEntryOp{Key: quota.ProducerBytes, Remove: true}
	alterQuotas(p, quotaOf([]string{"user", "a"}, gone), quotaOf([]string{"user", "*"}, gone))
	if got, want := describeQuotas(p, true, users), []string{"user a request_percentage=1.5 ", g}; !slices.Equal(got,
		want) {
		t.Errorf("left are %q, want %q", got, want)
	}
}

// TestMutationQuota: who has used up his quota creates nothing until it is there again, and hears
// how long that takes. Clients that do not know the error are served, and throttled after it.
func TestMutationQuota(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	alterQuotas(dial(t, c.addr), quotaOf([]string{"client-id", "test"}, setQuota(quota.Mutations, 0.1)))
	create := func(name string, version int16) (throttle time.Duration, err error) {
		t.Helper()
		topic := topicRequest(name, 3, 1)
		resp := ask[*kmsg.CreateTopicsResponse](dial(t, c.addr), createRequest(topic), version)
		return time.Duration(resp.ThrottleMillis) * time.Millisecond, kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}

	// 1.1 partitions may be made at once, and no topic is made by halves.
	if throttle, err := create("first", 7); err != nil || throttle != 0 {
		t.Errorf("the first topic: %v, throttled for %v", err, throttle)
	}
	if throttle, err := create("second", 7); err != kerr.ThrottlingQuotaExceeded || throttle < 15*time.Second ||
		throttle > 19*time.Second {
		t.Errorf("the second topic: %v, throttled for %v", err, throttle)
	}
	if throttle, err := create("third", 5); err != nil || throttle < 45*time.Second || throttle > 49*time.Second {
		t.Errorf("by an old client: %v, throttled for %v", err, throttle)
	}

	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: ptr("first")}}
	if resp := ask[*kmsg.DeleteTopicsResponse](dial(t, c.addr), remove, 6); resp.Topics[0].ErrorCode !=
		kerr.ThrottlingQuotaExceeded.Code || resp.ThrottleMillis == 0 {
		t.Errorf("a topic is deleted beyond the quota: %+v", resp)
	}
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "first", Count: 5}}
	if resp := ask[*kmsg.CreatePartitionsResponse](dial(t, c.addr), grow, 3); resp.Topics[0].ErrorCode !=
		kerr.ThrottlingQuotaExceeded.Code || resp.ThrottleMillis == 0 {
		t.Errorf("a topic grows beyond the quota: %+v", resp)
	}
}

// withQuota returns an image that differs from im by one quota.
func withQuota(im *metadata.Image, e metadata.QuotaEntity, name string, value float64) *metadata.Image {
	next := *im
	next.Quotas = &metadata.Quotas{Limits: map[metadata.QuotaEntity]map[string]float64{e: {name: value}}}
	return &next
}

// TestMute: a client that has used too much time is answered at once, and its next request after
// the pause that it was told. Others are not throttled.
func TestMute(t *testing.T) {
	t.Parallel()
	client := metadata.QuotaEntity{ClientID: metadata.QuotaPart{Name: "test"}}
	im := withQuota(imageOf(), client, quota.RequestTime, 1e-6)
	_, addr := startServer(t, Config{Image: func() *metadata.Image { return im }})
	p := dial(t, addr)
	req := kmsg.NewPtrMetadataRequest()

	begin := time.Now()
	throttle := time.Duration(ask[*kmsg.MetadataResponse](p, req, 12).ThrottleMillis) * time.Millisecond
	if throttle <= 0 || throttle > time.Second {
		t.Fatalf("throttled for %v, want up to a second", throttle)
	}
	next := p.send(req)

	other := dial(t, addr)
	req.Version = 12
	other.write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("other")).AppendRequest(nil, req, 0))
	resp := other.receive(req, 0).(*kmsg.MetadataResponse)
	if resp.ThrottleMillis != 0 {
		t.Errorf("another client is throttled for %d ms", resp.ThrottleMillis)
	}
	p.receive(req, next)
	if took := time.Since(begin); took < throttle {
		t.Errorf("the next request is answered after %v, want %v", took, throttle)
	}
}

// muteAll mutes all connections of a server for an hour, once p has one.
func muteAll(p *peer, s *Server) {
	p.t.Helper()
	ask[*kmsg.MetadataResponse](p, kmsg.NewPtrMetadataRequest(), 12)
	s.connections.mu.Lock()
	defer s.connections.mu.Unlock()
	for c := range s.connections.all {
		c.throttle.mute(time.Hour)
	}
}

// TestMuteEnds: a connection that is muted for an hour is served when the quotas change, and holds
// up no server that stops.
func TestMuteEnds(t *testing.T) {
	t.Parallel()
	var im atomic.Pointer[metadata.Image]
	im.Store(imageOf())
	settings := newBroker(t, nil)
	s := New(Config{Self: 1, Image: im.Load, Broker: func() *config.Broker { return settings }})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, l, Listener{Name: metadata.DefaultListener}) }()

	p := dial(t, l.Addr().String())
	req := kmsg.NewPtrMetadataRequest()
	muteAll(p, s)
	corr := p.send(req)
	ask[*kmsg.ApiVersionsResponse](dial(t, l.Addr().String()), named(), 3) // others do not wait
	everybody := metadata.QuotaEntity{User: metadata.QuotaPart{Default: true}}
	im.Store(withQuota(imageOf(), everybody, quota.ProducerBytes, 1))
	p.receive(req, corr)

	muteAll(p, s)
	p.send(req)
	begin := time.Now()
	stop()
	if err := <-served; err != nil || time.Since(begin) >= stopGrace {
		t.Errorf("the server stops after %v: %v", time.Since(begin), err)
	}
}

// TestLongMute: the connection of a client that is muted for longer than it may be idle ends. The
// client may have left, which nobody would see.
func TestLongMute(t *testing.T) {
	t.Parallel()
	settings := newBroker(t, map[string]string{"connections.max.idle.ms": "500"})
	s, addr := startServer(t, Config{Broker: func() *config.Broker { return settings }})
	p := dial(t, addr)
	muteAll(p, s)
	p.send(kmsg.NewPtrMetadataRequest())
	p.closed()
}

// TestFetchBeyondTheQuota: the answer is empty and comes at once, also where the request would wait
// for records. Followers are not charged.
func TestFetchBeyondTheQuota(t *testing.T) {
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "one", "two"))
	m.mu.Lock()
	m.mu.im = withQuota(m.mu.im, metadata.QuotaEntity{User: metadata.QuotaPart{Default: true}}, quota.ConsumerBytes, 10)
	m.mu.Unlock()

	first := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), fetchOne(id, 0), 13)
	if len(first.Topics) != 1 || first.ThrottleMillis <= 1000 {
		t.Fatalf("the first fetch gets %+v", first)
	}
	if got := first.Topics[0].Partitions[0].RecordBatches; !bytes.Contains(got, []byte("one")) ||
		bytes.Contains(got, []byte("two")) {
		t.Errorf("the first fetch gets %q, want no more than the first batch", got)
	}
	req := fetchOne(id, 0)
	req.MaxWaitMillis = 60_000
	req.MinBytes = 1 << 20
	second := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), req, 13)
	if len(second.Topics) > 0 || second.SessionID != 0 || second.ThrottleMillis <= 1000 {
		t.Errorf("the second fetch gets %+v", second)
	}

	req.ReplicaID = 2
	if !registry[int16(kmsg.Fetch)].isOfBrokers(req) || !registry[int16(kmsg.WriteTxnMarkers)].isOfBrokers(
		kmsg.NewPtrWriteTxnMarkersRequest()) {
		t.Error("brokers are charged for what they ask each other")
	}
}

// TestASessionEndsBeyondTheQuota: a consumer that has used up its quota, and reads nothing here any
// more, is told that its session has ended.
func TestASessionEndsBeyondTheQuota(t *testing.T) {
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "one"))
	m.mu.Lock()
	m.mu.im = withQuota(m.mu.im, metadata.QuotaEntity{User: metadata.QuotaPart{Default: true}}, quota.ConsumerBytes, 10)
	m.mu.Unlock()

	req := fetchOne(id, 0)
	req.SessionEpoch = 0
	first := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), req, 13)
	if first.SessionID == 0 {
		t.Fatalf("no session: %+v", first)
	}
	leave := fetchOne(id, 0)
	leave.SessionID = first.SessionID
	leave.SessionEpoch = 1
	leave.Topics = nil
	leave.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{TopicID: id, Partitions: []int32{0}}}
	last := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), leave, 13)
	if last.SessionID != 0 || last.ErrorCode != 0 || last.ThrottleMillis == 0 {
		t.Errorf("the last fetch gets %+v", last)
	}
}

// TestConnectionQuota: of an address that connects too often, the connections beyond its quota end
// after a pause, and those of others are served.
func TestConnectionQuota(t *testing.T) {
	t.Parallel()
	im := withQuota(imageOf(), metadata.QuotaEntity{IP: metadata.QuotaPart{Name: "127.0.0.1"}}, quota.Connections, 0.2)
	s, addr := startServer(t, Config{Image: func() *metadata.Image { return im }})
	for range 2 { // of ten seconds
		ask[*kmsg.MetadataResponse](dial(t, addr), kmsg.NewPtrMetadataRequest(), 12)
	}

	begin := time.Now()
	dial(t, addr).closed()
	if pause := time.Since(begin); pause < 500*time.Millisecond {
		t.Errorf("the third connection ends after %v: its client comes again at once", pause)
	}
	if pause := s.pauseBeforeConnection("127.0.0.2"); pause != 0 {
		t.Errorf("another address has to wait for %v", pause)
	}
}

// TestNamesOfThrottledClients: metrics name a hundred of them, and forget one that has kept to its
// quota when another needs its place.
func TestNamesOfThrottledClients(t *testing.T) {
	s := New(Config{Image: func() *metadata.Image { return nil }})
	now := time.Now()
	of := func(i int) quota.Share {
		return quota.Share{Name: quota.ProducerBytes, ClientID: fmt.Sprint("\xff", i)}
	}
	for i := range 2 * maxNamed {
		s.metrics.throttled.note(of(i), time.Second, now)
	}
	named := &s.metrics.throttled.mu.named
	if named.Len() != maxNamed || named.Has(of(maxNamed)) {
		t.Errorf("%d clients are named, want %d", named.Len(), maxNamed)
	}
	s.metrics.throttled.note(of(maxNamed), time.Second, now.Add(namedFor))
	if named.Len() != maxNamed || !named.Has(of(maxNamed)) || named.Has(of(0)) {
		t.Error("no place is made for a client that is throttled now")
	}
}

// TestBudgetsAreForgotten: clients may come with any number of names. A budget that somebody uses,
// or that is overdrawn, stays.
func TestBudgetsAreForgotten(t *testing.T) {
	q := withQuota(imageOf(), metadata.QuotaEntity{ClientID: metadata.QuotaPart{Default: true}}, quota.ProducerBytes,
		1000).Quotas
	settings := newBroker(t, nil)
	b := newBudgets()
	now := time.Now()
	used := b.open(q, settings, "u", "used", now)
	owing := b.open(q, settings, "u", "owing", now)
	owing.produce.spend(1e6, now)
	b.close(owing)
	for i := range 100_000 {
		b.close(b.open(q, settings, "u", fmt.Sprint(i), now))
	}

	if n := len(b.mu.all); n > 2*firstSweep {
		t.Errorf("%d budgets are kept", n)
	}
	if b.open(q, settings, "u", "used", now).produce != used.produce ||
		b.open(q, settings, "u", "owing", now).produce != owing.produce {
		t.Error("a budget is forgotten that says something")
	}
}
