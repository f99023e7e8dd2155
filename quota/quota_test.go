package quota

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/metadata"
)

var (
	start   = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	samples = Samples{Number: 11, Size: time.Second}
)

// A use is what a client used at a time.
type use struct {
	at     time.Time
	amount float64
}

// kafkaRate is what Kafka measures, made anew from all that was used: the amount of the samples
// that still count, and the seconds that it is divided by.
func kafkaRate(uses []use, now time.Time) (amount, seconds float64) {
	type span struct {
		first, last time.Time
		amount      float64
	}
	var spans []span
	for _, u := range uses {
		if len(spans) == 0 || u.at.Sub(spans[len(spans)-1].first) >= samples.Size {
			spans = append(spans, span{first: u.at})
		}
		newest := &spans[len(spans)-1]
		newest.last = u.at
		newest.amount += u.amount
	}

	length := time.Duration(0)
	for _, s := range slices.Backward(spans) {
		if now.Sub(s.last) >= time.Duration(samples.Number)*samples.Size {
			break
		}
		amount += s.amount
		length = now.Sub(s.first)
	}
	missing := max(0, samples.Number-1-int(length/samples.Size))
	return amount, (length + time.Duration(missing)*samples.Size).Seconds()
}

// TestGreedyClients: clients that take what they can get, each over some connections, are within
// 5 % of their quota over any ten seconds, and Kafka would not find them above it either.
func TestGreedyClients(t *testing.T) {
	t.Parallel()
	const length = 40 * time.Second
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		rate := math.Pow(10, 3+5*random.Float64()) // from 1 kB/s to 100 MB/s
		limit := Limit{Rate: rate, Burst: rate * 10 * 0.025}
		largest := rate * (0.05 + 0.2*random.Float64())
		next := make([]time.Time, 1+random.IntN(5)) // of each connection
		for i := range next {
			next[i] = start
		}

		var bucket Bucket
		var uses []use
		for {
			i := slices.Index(next, slices.MinFunc(next, time.Time.Compare))
			now := next[i]
			if now.Sub(start) >= length {
				break
			}
			amount := largest * (0.1 + 0.9*random.Float64())
			pause := bucket.Take(amount, limit, now)
			uses = append(uses, use{now, amount})
			next[i] = now.Add(pause + time.Duration(1+random.IntN(20))*time.Millisecond)
		}

		// Each connection may have sent one request more than is paid for.
		inFlight := largest * float64(len(next))
		for from := start; from.Before(start.Add(length - 10*time.Second)); from = from.Add(300 * time.Millisecond) {
			used := 0.0
			for _, u := range uses {
				if !u.at.Before(from) && u.at.Before(from.Add(10*time.Second)) {
					used += u.amount
				}
			}
			if used > rate*10*1.05+inFlight || used < rate*10*0.95-inFlight {
				t.Fatalf("seed %d: %.3f of the quota in the ten seconds from %v on", seed, used/rate/10,
					from.Sub(start))
			}
		}
		for i := 0; i < len(uses); i += 10 {
			used, seconds := kafkaRate(uses[:i+1], uses[i].at)
			if used > rate*seconds*1.05+inFlight {
				t.Fatalf("seed %d: Kafka would measure %.3f of the quota after %v", seed, used/seconds/rate,
					uses[i].at.Sub(start))
			}
		}
	}
}

// TestBucketForgives: nothing is owed after a pause of the length that was told, a higher quota
// shortens it, and nobody pays for hours because of a quota that was set too low.
func TestBucketForgives(t *testing.T) {
	t.Parallel()
	limit := Limit{Rate: 100, Burst: 50}
	var b Bucket
	if pause := b.Take(50, limit, start); pause != 0 {
		t.Errorf("a pause of %v for what may be used at once", pause)
	}
	if pause := b.Take(200, limit, start); pause != 2*time.Second {
		t.Errorf("a pause of %v, want 2s", pause)
	}
	if pause := b.Pause(limit, start.Add(2*time.Second)); pause != 0 {
		t.Errorf("%v are owed after the pause", pause)
	}
	if b.Full(limit, start.Add(2400*time.Millisecond)) || !b.Full(limit, start.Add(2500*time.Millisecond)) {
		t.Error("the bucket is not full when all has come back")
	}

	b = Bucket{}
	for range 1000 {
		b.Take(1e6, limit, start)
	}
	most := maxDebt + 10_000*time.Second // that of the last request
	if pause := b.Pause(limit, start); pause > most {
		t.Errorf("a pause of %v, want %v at most", pause, most)
	}
	if pause := b.Pause(Limit{Rate: 1e9, Burst: 1e9}, start); pause != 0 {
		t.Errorf("a pause of %v with a high quota", pause)
	}
	if pause := b.Take(1, Limit{Rate: 1e-300}, start); pause.Milliseconds() > math.MaxInt32 {
		t.Errorf("clients cannot be told of %v", pause)
	}
}

// TestWindowCountsAsKafka: of connections that come at any times the same are admitted as by a
// model that remembers all of them.
func TestWindowCountsAsKafka(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 1))
		limit := math.Pow(10, 2*random.Float64()-0.5)
		var w Window
		var admitted []use
		now := start
		for range 500 {
			busy := 2 / limit * float64(time.Second)
			now = now.Add(time.Duration(random.Float64() * busy))
			if random.IntN(50) == 0 {
				now = now.Add(time.Duration(random.IntN(20)) * time.Second)
			}

			with := append(slices.Clone(admitted), use{now, 1})
			count, seconds := kafkaRate(with, now)
			pause := w.Admit(limit, samples, now)
			if (pause == 0) != (count <= limit*seconds) || pause > samples.Size {
				t.Fatalf("seed %d: a pause of %v with %v connections in %v s, of %v a second", seed, pause, count,
					seconds, limit)
			}
			if pause == 0 {
				admitted = with
			}
		}
		if w.Idle(samples, now) || !w.Idle(samples, now.Add(30*time.Second)) {
			t.Errorf("seed %d: the window does not know when it is idle", seed)
		}
	}
}

// TestFind: of all quotas that are for a client the one counts that Kafka takes, and who shares it
// is told by the entity that it was set for.
func TestFind(t *testing.T) {
	t.Parallel()
	alice := metadata.QuotaPart{Name: "alice"}
	app := metadata.QuotaPart{Name: "app"}
	everybody := metadata.QuotaPart{Default: true}
	order := []struct {
		entity metadata.QuotaEntity
		share  Share
	}{
		{metadata.QuotaEntity{User: alice, ClientID: app}, Share{User: "alice", ClientID: "app"}},
		{metadata.QuotaEntity{User: alice, ClientID: everybody}, Share{User: "alice", ClientID: "app"}},
		{metadata.QuotaEntity{User: alice}, Share{User: "alice"}},
		{metadata.QuotaEntity{User: everybody, ClientID: app}, Share{User: "alice", ClientID: "app"}},
		{metadata.QuotaEntity{User: everybody, ClientID: everybody}, Share{User: "alice", ClientID: "app"}},
		{metadata.QuotaEntity{User: everybody}, Share{User: "alice"}},
		{metadata.QuotaEntity{ClientID: app}, Share{ClientID: "app"}},
		{metadata.QuotaEntity{ClientID: everybody}, Share{ClientID: "app"}},
	}
	q := &metadata.Quotas{Limits: map[metadata.QuotaEntity]map[string]float64{
		{User: metadata.QuotaPart{Name: "bob"}}: {ProducerBytes: 1000}}}
	for i, o := range order {
		q.Limits[o.entity] = map[string]float64{ProducerBytes: float64(i)}
	}

	for i, o := range order {
		o.share.Name = ProducerBytes
		share, value, ok := Find(q, ProducerBytes, "alice", "app")
		if !ok || share != o.share || value != float64(i) {
			t.Errorf("found %+v with %v, want %+v with %d", share, value, o.share, i)
		}
		q.Limits[o.entity] = map[string]float64{ConsumerBytes: 1} // another quota says nothing about this one
	}
	if share, _, ok := Find(q, ProducerBytes, "alice", "app"); ok {
		t.Errorf("found %+v, want none", share)
	}
	want := Share{Name: ConsumerBytes, User: "alice"}
	if share, _, ok := Find(q, ConsumerBytes, "alice", ""); !ok || share != want {
		t.Errorf("a client without an id shares %+v, want that of its user", share)
	}
}
