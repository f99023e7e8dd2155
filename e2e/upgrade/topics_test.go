//go:build e2e

package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

const (
	fastUploads = "varve.upload.max.age.ms=200"
	compact     = "cleanup.policy=compact"
	billing     = "billing" // the group that has offsets
)

// A topic is the model of one with a single partition. It is made of what producers had
// acknowledged, and of nothing that a broker has served.
type topic struct {
	records            []ackedRecord
	committed          int64 // by the group; 0: nothing
	localFrom          int64 // the first offset that stays out of the bucket; 0: all are uploaded soon
	compacted, deleted bool
	tailOnly           bool   // no segment is uploaded
	fork               string // that shares its objects
}

type ackedRecord struct {
	*kgo.Record
	aborted bool
}

func (t *topic) end() int64 { return t.records[len(t.records)-1].Offset + 1 }

// erase removes the records of a key, and returns their values.
func (t *topic) erase(key string) (values [][]byte) {
	t.records = slices.DeleteFunc(t.records, func(r ackedRecord) bool {
		if string(r.Key) == key {
			values = append(values, r.Value)
		}
		return string(r.Key) == key
	})
	return values
}

func (t *topic) loseDisks() {
	if t.localFrom > 0 {
		t.records = slices.DeleteFunc(t.records, func(r ackedRecord) bool { return r.Offset >= t.localFrom })
		t.committed = min(t.committed, t.localFrom)
	}
}

// note adds a record to what a consumer knows. Of a compacted topic that is each key's last value.
func (t *topic) note(s state, name string, r *kgo.Record) {
	what := fmt.Sprintf("record %d of %s", r.Offset, name)
	if t.compacted {
		what = fmt.Sprintf("key %s of %s", r.Key, name)
	}
	s[what] = fmt.Sprintf("offset %d, timestamp %d, %s=%.80q of %d bytes, headers %q", r.Offset,
		r.Timestamp.UnixMilli(), r.Key, r.Value, len(r.Value), r.Headers)
	if t.compacted && r.Value == nil {
		delete(s, what)
	}
}

// create makes a topic with a replica on every broker.
func (d *deployment) create(name string, settings ...string) {
	d.t.Helper()
	d.createWithReplicas(name, len(d.Brokers()), settings...)
}

func (d *deployment) createWithReplicas(name string, replicas int, settings ...string) {
	d.t.Helper()
	configs := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	_, err := d.admin.CreateTopic(d.t.Context(), 1, int16(replicas), configs, name)
	d.must(err)
	d.topics[name] = &topic{compacted: slices.Contains(settings, compact)}
}

func (d *deployment) delete(name string) {
	d.t.Helper()
	_, err := d.admin.DeleteTopic(d.t.Context(), name)
	d.must(err)
	d.topics[name].deleted = true
}

// newClient returns a client that does not compress, so that values can be found in files.
func (d *deployment) newClient(options ...kgo.Opt) *kgo.Client {
	d.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(d.Bootstrap(), ",")...),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))...)
	d.must(err)
	return client
}

func (d *deployment) send(client *kgo.Client, name string, aborted bool, records ...*kgo.Record) {
	d.t.Helper()
	for _, r := range records {
		r.Topic = name
		d.topics[name].records = append(d.topics[name].records, ackedRecord{r, aborted})
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), wait)
	defer cancel()
	d.must(client.ProduceSync(ctx, records...).FirstErr())
}

// batch returns records with unique values: of the keys that are erased in time, and of one more.
func (d *deployment) batch(name, lastKey string) (records []*kgo.Record) {
	for _, key := range []string{"released", "young", "early", "late", "kept", lastKey} {
		d.values++
		records = append(records, &kgo.Record{Key: []byte(key), Value: fmt.Appendf(nil, "<%s %d>", name, d.values),
			Headers: []kgo.RecordHeader{{Key: "topic", Value: []byte(name)}}})
	}
	return records
}

// fill writes a tombstone and, if the cluster can, a committed and an aborted transaction. The last
// record is a plain one, which every consumer gets.
func (d *deployment) fill(name string) {
	d.t.Helper()
	plain := d.newClient()
	defer plain.Close()
	d.send(plain, name, false, d.batch(name, "dropped")...)

	if d.level >= feature.Transactions {
		client := d.newClient(kgo.TransactionalID(name))
		defer client.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
			d.must(client.BeginTransaction())
			d.send(client, name, end == kgo.TryAbort, d.batch(name, fmt.Sprint("once-", d.values))...)
			d.must(client.EndTransaction(d.t.Context(), end))
		}
		d.awaitOffset(d.admin.ListCommittedOffsets, name, d.topics[name].end()+1) // the marker
	}
	d.send(plain, name, false, &kgo.Record{Key: []byte("dropped")}, kgo.KeyStringRecord("last", name))
}

// awaitOffset waits until an offset of a topic is at least want, and returns it.
func (d *deployment) awaitOffset(list listOffsets, name string, want int64) (got int64) {
	d.t.Helper()
	testcluster.Eventually(d.t, wait, func() error {
		if got = d.list(list, name)[name][0].Offset; got < want {
			return fmt.Errorf("%s is at offset %d, want %d", name, got, want)
		}
		return nil
	})
	return got
}

// roll fills the segment of a topic that uploads only full ones, and begins the next.
func (d *deployment) roll(name string) {
	d.t.Helper()
	client := d.newClient()
	defer client.Close()
	for range 2 {
		d.send(client, name, false, &kgo.Record{Value: make([]byte, 600_000)})
	}
	d.topics[name].localFrom = d.topics[name].end() - 1
	d.awaitUploads()
}

// awaitUploads waits until the bucket has all that it is to get.
func (d *deployment) awaitUploads() {
	d.t.Helper()
	for name, t := range d.topics {
		if t.deleted || t.tailOnly || t.compacted && d.level == feature.Initial {
			continue
		}
		testcluster.Eventually(d.t, wait, func() error {
			got := testpg.Value[int64](d.t, d.sql, `SELECT coalesce(max(end_offset), 0)
				FROM remote_segment JOIN topic USING (topic_id) WHERE name = $1 AND state = 1`, name)
			if want := cmp.Or(t.localFrom, t.end()); got < want {
				return fmt.Errorf("the bucket has %s up to offset %d, want %d", name, got, want)
			}
			return nil
		})
	}
}

// commit has the group read all but the last record of a topic.
func (d *deployment) commit(name string) {
	d.t.Helper()
	t := d.topics[name]
	t.committed = t.end() - 1
	var offsets kadm.Offsets
	offsets.AddOffset(name, 0, t.committed, -1)
	d.must(d.admin.CommitAllOffsets(d.t.Context(), billing, offsets))
}

// fork forks a topic without its last n records.
func (d *deployment) fork(name, as string, n int) {
	d.t.Helper()
	from := d.topics[name]
	t := &topic{records: slices.Clone(from.records[:len(from.records)-n]), compacted: from.compacted}
	d.varve("topic", "fork", name, as, "--offset", fmt.Sprint("0:", t.end()))
	d.topics[as], from.fork = t, as
}

// trim removes the first n records of a topic, and returns them.
func (d *deployment) trim(name string, n int) (removed []ackedRecord) {
	d.t.Helper()
	t := d.topics[name]
	removed, t.records = t.records[:n], t.records[n:]
	var to kadm.Offsets
	to.AddOffset(name, 0, t.records[0].Offset, -1)
	deleted, err := d.admin.DeleteRecords(d.t.Context(), to)
	d.must(err, deleted.Error())
	return removed
}

// checkTopics wants the topics, records and group offsets of the model, and no others.
func (d *deployment) checkTopics(when string) {
	d.t.Helper()
	live := maps.Clone(d.topics)
	maps.DeleteFunc(live, func(_ string, t *topic) bool { return t.deleted })
	want := map[string]int64{}
	for name, t := range live {
		want[name] = t.committed
	}
	testcluster.Eventually(d.t, wait, func() error { // a broker may not know a restored topic yet
		client := kadm.NewClient(d.newClient())
		defer client.Close()
		topics, err := client.ListTopics(d.t.Context())
		d.must(err)
		offsets, err := client.FetchOffsets(d.t.Context(), billing)
		got := map[string]int64{}
		for name := range topics {
			got[name] = offsets[name][0].At
		}
		delete(got, deadLetters) // brokers write it
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("%s: the topics and the group's offsets are %v, want %v", when, got, want)
		}
		return errors.Join(err, topics.Error())
	})

	d.checkRecords(when+", read_committed", live, kgo.ReadCommitted())
	maps.DeleteFunc(live, func(_ string, t *topic) bool { return t.compacted }) // aborted records may go
	d.checkRecords(when+", read_uncommitted", live, kgo.ReadUncommitted())
}

func (d *deployment) checkRecords(when string, topics map[string]*topic, level kgo.IsolationLevel) {
	d.t.Helper()
	want, got := state{}, state{}
	ends := map[string]int64{}
	for name, t := range topics {
		// Markers may follow the last record: a restore fences producers.
		ends[name] = d.awaitOffset(d.admin.ListEndOffsets, name, t.end())
		for _, r := range t.records {
			if !r.aborted || level == kgo.ReadUncommitted() {
				t.note(want, name, r.Record)
			}
		}
	}

	client := d.newClient(kgo.ConsumeTopics(slices.Collect(maps.Keys(ends))...), kgo.FetchIsolationLevel(level),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), wait)
	defer cancel()
	for len(ends) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			d.t.Fatalf("%s: reading up to %v: %v", when, ends, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				topics[r.Topic].note(got, r.Topic, r)
			}
			if r.Offset >= ends[r.Topic]-1 {
				delete(ends, r.Topic)
			}
		})
	}
	for what := range got {
		want[what] = cmp.Or(want[what], "absent")
	}
	compare(d.t, when, want, got)
}
