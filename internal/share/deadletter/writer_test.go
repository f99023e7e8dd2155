package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// A fixture is a Writer between partition 3 of the topic jobs, and dlq.jobs with two partitions.
type fixture struct {
	*Writer
	t        *testing.T
	image    metadata.Image
	key      sharestate.Key
	settings config.ShareGroup
	log      bytes.Buffer
	now      time.Time

	source                       []record.Batch
	logStart                     int64
	readErr, noteErr, produceErr error
	onProduce                    func()

	batches int
	letters []string // offset:key
	headers string   // of the last one
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	broker, err := config.NewBroker(map[string]string{})
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t, now: time.UnixMilli(777), onProduce: func() {},
		image: metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}, ByName: map[string]*metadata.Topic{}}}
	f.key = sharestate.Key{Group: "workers", TopicPartition: f.addTopic("jobs", 4, nil).Partitions[3].TopicPartition}
	f.addTopic("dlq.jobs", 2, map[string]string{config.TopicDeadLetters: "true", "max.message.bytes": "10000"})
	f.settings.DeadLetter = config.DeadLetter{Topic: "dlq.jobs", Prefix: "dlq.", CopyRecord: true}
	f.Writer = NewWriter(Config{Image: func() *metadata.Image { return &f.image }, Producer: f,
		Broker: func() *config.Broker { return broker }, Now: func() time.Time { return f.now },
		NoteCopies: func(context.Context, metadata.TopicID, metadata.TopicID) error { return f.noteErr },
		Memory:     memory.NewBudget(memory.Config{Limit: 64}), Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
	return f
}

func (f *fixture) addTopic(name string, partitions int32, configs map[string]string) *metadata.Topic {
	topic := &metadata.Topic{ID: uuid.New(), Name: name, Configs: configs}
	for p := range partitions {
		topic.Partitions = append(topic.Partitions,
			&metadata.Partition{TopicPartition: metadata.TopicPartition{TopicID: topic.ID, Partition: p}})
	}
	f.image.Topics[topic.ID], f.image.ByName[name] = topic, topic
	return topic
}

func (f *fixture) CreateTopic(_ context.Context, name string, _ int32, configs map[string]string) error {
	f.addTopic(name, 2, configs)
	return nil
}

func (f *fixture) Produce(_ context.Context, tp metadata.TopicPartition, b record.Batch) error {
	f.onProduce()
	used := f.cfg.Memory.DeadLetters.Used()
	if tp.Partition != 1 || b.MaxTimestamp() != f.now.UnixMilli() || used < b.Size() {
		f.t.Errorf("partition %d, time %d, %d bytes reserved", tp.Partition, b.MaxTimestamp(), used)
	}
	if f.produceErr != nil {
		return f.produceErr
	}
	f.batches++
	return b.Walk(0, func(r *record.Record) error {
		headers, err := record.ParseHeaders(r)
		f.letters = append(f.letters, fmt.Sprintf("%s:%s", headers[2].Value, r.Key))
		f.headers = fmt.Sprintf("%s", headers)
		return err
	})
}

// append adds a compressed batch whose records have the key k.
func (f *fixture) append(base int64, values ...[]byte) {
	b := record.NewBuilder()
	b.BaseOffset, b.Codec = base, record.Zstd
	for _, value := range values {
		b.Add(1, []byte("k"), value, record.Header{Key: "own"})
	}
	f.source = append(f.source, b.Build())
}

func (f *fixture) read(_ context.Context, offset int64, _ int) ([]byte, error) {
	if offset < f.logStart {
		return nil, kerr.OffsetOutOfRange
	}
	for _, b := range f.source {
		if b.LastOffset() >= offset {
			return b, f.readErr
		}
	}
	return nil, nil
}

// write writes the offsets from 0 to last, and checks the ranges that are done and the error.
func (f *fixture) write(last int64, cause sharestate.Cause, wantDone, wantErr string) {
	f.t.Helper()
	f.letters = nil
	done, err := f.Write(f.t.Context(), f.key, f.settings,
		[]sharestate.Range{{Last: last, State: sharestate.Archiving, DeliveryCount: 2, Cause: cause}}, f.read)
	var written int64
	var merged []sharestate.Range
	for _, r := range done {
		if r.State == sharestate.Archiving {
			written += r.Last - r.First + 1
		}
		r.State = sharestate.Archived
		merged = appendRange(merged, r)
	}
	if err == nil && written != int64(len(f.letters)) {
		f.t.Errorf("%d dead letters are written, and %d reported", len(f.letters), written)
	}
	got := ""
	for _, r := range merged {
		got += fmt.Sprintf("[%d %d]", r.First, r.Last)
	}
	if got != wantDone || (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(err), wantErr) {
		f.t.Fatalf("done %s, error %v; want %s, %q", got, err, wantDone, wantErr)
	}
	if used := f.cfg.Memory.DeadLetters.Used() + f.cfg.Memory.Decompression.Used(); used != 0 {
		f.t.Errorf("%d bytes stay reserved", used)
	}
}

func (f *fixture) wantLetters(want string) {
	f.t.Helper()
	if got := strings.Join(f.letters, " "); got != want {
		f.t.Errorf("dead letters %q, want %q", got, want)
	}
}

func TestHeadersAndBatches(t *testing.T) {
	f := newFixture(t)
	f.append(0, make([][]byte, 100)...)
	for cause, message := range map[sharestate.Cause]string{sharestate.Rejected: "Offset rejected by client.",
		sharestate.DeliveryLimit: "Offset delivery count exceeded the threshold."} {
		f.batches = 0
		f.write(99, cause, "[0 99]", "")
		want := "[{__dlq.errors.topic jobs} {__dlq.errors.partition 3} {__dlq.errors.offset 99} " +
			"{__dlq.errors.group workers} {__dlq.errors.delivery.count 2} {__dlq.errors.message " + message +
			"} {varve.topic.id " + f.key.TopicID.String() + "}]"
		if f.headers != want || len(f.letters) != 100 || f.batches < 3 || f.batches > 4 {
			t.Errorf("%d dead letters in %d batches, the last with %s", len(f.letters), f.batches, f.headers)
		}
	}
}

// failFor retries the dead letter of offset 0 every second.
func (f *fixture) failFor(d time.Duration, want string) {
	for range d / time.Second {
		f.write(0, sharestate.Rejected, "", want)
		f.now = f.now.Add(time.Second)
	}
}

func TestFailoversAreNotLogged(t *testing.T) {
	f := newFixture(t)
	f.append(0, nil)
	f.produceErr = kerr.NotLeaderForPartition
	for range 2 {
		f.failFor(logDelay, "NOT_LEADER")
		f.now = f.now.Add(logDelay)
	}
	if f.log.Len() > 0 {
		t.Error(f.log.String())
	}
}

func TestFailureKeepsTheRecord(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*fixture){
		"does not exist":      func(f *fixture) { f.settings.DeadLetter.Topic = "dlq.other" },
		"would loop":          func(f *fixture) { f.settings.DeadLetter = config.DeadLetter{Topic: "jobs"} },
		"internal":            func(f *fixture) { f.settings.DeadLetter = config.DeadLetter{Topic: "__x"} },
		"does not begin":      func(f *fixture) { f.settings.DeadLetter.Prefix = "dead." },
		"does not accept":     func(f *fixture) { f.image.ByName["dlq.jobs"].Configs = nil },
		"is compacted":        func(f *fixture) { f.image.ByName["dlq.jobs"].Configs["cleanup.policy"] = "compact" },
		"min.insync.replicas": func(f *fixture) { f.produceErr = kerr.NotEnoughReplicas },
		"check Postgres":      func(f *fixture) { f.noteErr = errors.New("away") },
		"cannot be read":      func(f *fixture) { f.readErr = kerr.KafkaStorageError },
		"CORRUPT_MESSAGE":     func(f *fixture) { f.source[0][30]++ },
		"no batch":            func(f *fixture) { f.source[0] = f.source[0][:record.HeaderSize] },
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t)
			f.append(0, nil)
			change(f)
			f.failFor(2*logDelay, want)
			f.settings.DeadLetter.Topic = ""
			f.write(0, sharestate.Rejected, "[0 0]", "")
			if log := f.log.String(); strings.Count(log, "=ERROR") != 1 || !strings.Contains(log, "=WARN") {
				t.Error(log)
			}
		})
	}
}

func TestLargeRecordHoldsBackNoOther(t *testing.T) {
	f := newFixture(t)
	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	f.append(0, nil, noise, make([]byte, 2<<20), nil)
	f.write(3, sharestate.Rejected, "[0 0][2 3]", "offset 1 is too large")
	f.wantLetters("0:k 2:k 3:k")

	// An automatically created topic has room for the headers.
	f.settings.DeadLetter.Topic, f.settings.DeadLetter.AutoCreate = "dlq.new", true
	f.write(3, sharestate.Rejected, "[0 3]", "")
}

// Offset 0 has expired, 2 and 6 are compacted, 3 erased, and 5 a marker.
func TestRemovedRecords(t *testing.T) {
	f := newFixture(t)
	f.logStart = 1
	for _, offset := range []int64{1, 3, 4} {
		f.append(offset, nil)
	}
	f.source[1] = record.Empty(f.source[1])
	f.source = append(f.source, record.NewMarker(1, 1, record.Marker{}, 1))
	f.source[3].SetBaseOffset(5)

	f.write(4, sharestate.Rejected, "[0 4]", "")
	f.wantLetters("0: 1:k 2: 3: 4:k")
	f.write(6, sharestate.DeliveryLimit, "[0 6]", "")
	f.wantLetters("0: 1:k 4:k")
	f.settings.DeadLetter.CopyRecord = false
	f.write(5, sharestate.DeliveryLimit, "[0 5]", "")
	f.wantLetters("0: 1: 4:")
	f.readErr = kerr.KafkaStorageError
	f.write(2, sharestate.DeliveryLimit, "[0 2]", "")
	f.wantLetters("0: 1: 2:")
}

func TestAwaitCopies(t *testing.T) {
	f := newFixture(t)
	f.append(0, nil)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var waits []bool
	f.onProduce = func() {
		waits = append(waits, f.AwaitCopies(ended, f.key.TopicID) != nil, f.AwaitCopies(ended, uuid.New()) != nil)
	}
	f.write(0, sharestate.Rejected, "[0 0]", "")
	f.onProduce()
	if !slices.Equal(waits, []bool{true, false, false, false}) {
		t.Errorf("waits for this and another topic, during the write and after it: %v", waits)
	}
}

func FuzzParseOrigin(f *testing.F) {
	for i := range uint8(7) {
		for _, value := range []string{"", "-1", "7", "2147483648", "9223372036854775808"} {
			f.Add(i, []byte(value))
		}
	}
	f.Fuzz(func(t *testing.T, i uint8, value []byte) {
		headers := Origin{Key: sharestate.Key{Group: "g"}, Topic: "t"}.Headers()
		headers[int(i)%len(headers)].Value = value
		o, err := ParseOrigin(headers)
		if err != nil {
			return
		}
		if again, err := ParseOrigin(o.Headers()); err != nil || again != o || o.Offset < 0 || o.Partition < 0 {
			t.Fatalf("%+v becomes %+v, %v", o, again, err)
		}
	})
}
