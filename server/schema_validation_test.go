package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/ingest"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/internal/registry/validation"
	"varve/internal/test/testenv"
	"varve/metadata"
)

const (
	validatesValues   = config.ValueValidation + "=true "
	validatesPayloads = validatesValues + "varve.schema.validation.payload=true "
)

// A validatedTopic is the topic t with a registry, in which all schemas are a record shop.Note of one string.
type validatedTopic struct {
	t        testing.TB
	id       metadata.TopicID
	producer *ingest.Producer
	state    *catalog.State
	parsed   schema.Schema
	unseen   []catalog.Change // only in Postgres
	outage   error
	parseErr error
	catchUps int
}

func newValidatedTopic(t testing.TB, settings string) *validatedTopic {
	configs := map[string]string{}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		configs[name] = value
	}
	parsed, err := formats.Parse(schema.Source{Type: schema.Avro,
		Text: `{"type":"record","name":"shop.Note","fields":[{"name":"text","type":"string"}]}`})
	if err != nil {
		t.Fatal(err)
	}
	m := newMiniature(t, 1, nil)
	v := &validatedTopic{t: t, id: m.create("t", 1, configs, 1), producer: ingest.New(m.nodes[1].parts, nil, nil),
		state: catalog.NewState(), parsed: parsed}
	m.leader(v.id, 0)
	v.producer.Schemas, v.producer.Decompression = validation.New(v, nil), memory.NewPool(1<<20)
	for i, subject := range []string{"t-value", "other", "shop.Note", "t-shop.Note", ":.a:t-value", ":.a:shop.Note"} {
		v.state.Apply(registered(subject, int32(i+1))...)
	}
	return v
}

func registered(subject string, id int32) []catalog.Change {
	return []catalog.Change{{Schema: &catalog.Schema{Context: catalog.ContextOf(subject), ID: id,
		GUID: fmt.Sprintf("00000000-0000-0000-0000-%012x", id)}},
		{Version: &catalog.Version{Subject: subject, Version: id, ID: id}}}
}

func (v *validatedTopic) State() *catalog.State { return v.state }

func (v *validatedTopic) ParsedSchema(context.Context, *catalog.Schema) (schema.Schema, error) {
	return v.parsed, v.parseErr
}

func (v *validatedTopic) CatchUp(context.Context) error {
	if v.producer.Decompression.Used() != 0 {
		v.t.Error("memory is held while Postgres is asked")
	}
	if v.catchUps++; v.outage == nil {
		v.state.Apply(v.unseen...)
	}
	return v.outage
}

// send appends batches in one request, and returns the result of the first.
func (v *validatedTopic) send(batches ...record.Batch) ingest.PartitionResult {
	var parts []ingest.PartitionRequest
	for _, b := range batches {
		b.SetBaseOffset(0)
		parts = append(parts, ingest.PartitionRequest{TopicPartition: metadata.TopicPartition{TopicID: v.id},
			Records: b})
	}
	return v.producer.Append(v.t.Context(), 0, 12, ingest.Transaction{}, parts, time.Now()).Wait(v.t.Context(), 0)[0]
}

// note returns a value with a schema id and a text of size bytes.
func note(id byte, size int) []byte {
	return append(binary.AppendVarint([]byte{0, 0, 0, 0, id}, int64(size)), strings.Repeat("x", size)...)
}

func notes(codec record.Codec, values ...[]byte) *record.Builder {
	b := record.NewBuilder()
	b.Codec = codec
	for _, value := range values {
		b.Add(time.Now().UnixMilli(), nil, value)
	}
	return b
}

func TestSchemaValidation(t *testing.T) {
	t.Parallel()
	const strategy, inContext = "confluent.value.subject.name.strategy=", config.SchemaContext + "=.a "
	b := notes(record.Snappy, nil, note(1, 1), note(2, 1), note(3, 1), note(4, 1), note(5, 1), note(6, 1), note(7, 1),
		[]byte{}, note(1, 9)[:9], note(1, 100_000))
	guid := record.Header{Key: "__value_schema_id", Value: []byte{0: 1, 16: 1}}
	b.Add(0, []byte("plain"), note(1, 2<<20)[5:], guid)
	for _, c := range []struct{ settings, refused, reason string }{
		{"", "[]", ""},
		{validatesValues, "[2 3 4 6 7 8]", "Schema 2 of the value is not registered under subject t-value"},
		{validatesPayloads, "[2 3 4 6 7 8 9 11]", "does not fit schema 1"},
		{config.KeyValidation + "=true", "[11]", "The key has no schema id"},
		{validatesValues + inContext, "[1 2 3 4 6 7 8 9 10 11]", "not in context .a"},
		{validatesValues + strategy + "RecordNameStrategy", "[1 2 4 5 6 7 8 9 10 11]", "RecordNameStrategy"},
		{validatesValues + inContext + strategy + "RecordNameStrategy", "[1 2 3 4 5 7 8 9 10 11]", ""},
		{validatesValues + strategy + "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
			"[1 2 3 5 6 7 8 9 10 11]", "Schema 7 of the value is not in the registry"},
	} {
		got := newValidatedTopic(t, c.settings).send(b.Build())
		var refused []int32
		for _, e := range got.RecordErrors {
			refused = append(refused, e.Index)
		}
		if fmt.Sprint(refused) != c.refused || errors.Is(got.Err, kerr.InvalidRecord) != (refused != nil) ||
			!strings.Contains(fmt.Sprint(got.RecordErrors), c.reason) {
			t.Errorf("%s: %v, %v, want %s with %q", c.settings, got.Err, got.RecordErrors, c.refused, c.reason)
		}
	}
}

func TestSchemaValidationKeepsOrderAndDuplicates(t *testing.T) {
	t.Parallel()
	v := newValidatedTopic(t, validatesValues)
	send := func(what string, sequence int32, id byte, want error) {
		t.Helper()
		b := notes(record.Zstd, note(id, 1))
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = 1, 0, sequence
		if got := v.send(b.Build()); !errors.Is(got.Err, want) || want == nil && got.BaseOffset != int64(sequence) {
			t.Fatalf("%s: offset %d, %v, want %v", what, got.BaseOffset, got.Err, want)
		}
	}
	v.unseen, v.outage = registered("t-value", 9), io.EOF
	send("a new id without Postgres", 0, 9, kerr.NotEnoughReplicas)
	send("the batch behind it", 1, 1, kerr.OutOfOrderSequenceNumber)
	v.outage = nil
	send("an id from another broker", 0, 9, nil)
	send("an unknown id", 1, 8, kerr.InvalidRecord)
	v.outage = io.EOF
	send("a known id without Postgres", 1, 1, nil)
	v.outage = nil

	version := catalog.Version{Subject: "t-value", Version: 1, ID: 1, Deleted: catalog.Soft}
	v.state.Apply(catalog.Change{Version: new(version)})
	send("a soft-deleted version", 2, 1, nil)
	version.Deleted = catalog.Permanent
	v.state.Apply(catalog.Change{Version: &version})
	send("a retry", 2, 1, nil)
	send("a deleted version", 3, 1, kerr.InvalidRecord)
	alias := &catalog.Config{Alias: new("other")}
	v.state.Apply(catalog.Change{Config: &catalog.ConfigChange{Scope: "t-value", Config: alias}})
	send("an alias", 3, 2, nil)
}

func TestEachRetriableValidationErrorKeepsOrder(t *testing.T) {
	t.Parallel()
	v := newValidatedTopic(t, validatesPayloads)
	send := func(producer int64, sequence int32, want error) {
		t.Helper()
		b := notes(record.None, note(1, 1))
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = producer, 0, sequence
		if got := v.send(b.Build()); !errors.Is(got.Err, want) {
			t.Errorf("producer %d, sequence %d: %v, want %v", producer, sequence, got.Err, want)
		}
	}
	v.parseErr = context.DeadlineExceeded
	send(0, 0, kerr.NotEnoughReplicas)
	v.parseErr, v.producer.Schemas.Timeout = nil, 0
	send(1, 0, kerr.RequestTimedOut)
	v.producer.Schemas.Timeout = time.Hour
	for producer := range int64(2) {
		send(producer, 1, kerr.OutOfOrderSequenceNumber)
		send(producer, 0, nil)
		send(producer, 1, nil)
	}
}

func TestInvalidRecordsCostBoundedWork(t *testing.T) {
	t.Parallel()
	v := newValidatedTopic(t, validatesValues)
	b := notes(record.LZ4, slices.Repeat([][]byte{note(8, 1), note(9, 1)}, 500)...).Build()
	if got := v.send(b, b, b); v.catchUps != 1 || !strings.Contains(got.ErrorMessage, "at least 100 record errors") {
		t.Errorf("%d queries, and %s", v.catchUps, got.ErrorMessage)
	}
}

func TestCheckingIDsDoesNotAllocatePerRecord(t *testing.T) {
	testenv.NoRace(t)
	v := newValidatedTopic(t, validatesValues)
	b := notes(record.Snappy, slices.Repeat([][]byte{note(1, 1), note(5, 1)}, 1000)...).Build()
	if n := testing.AllocsPerRun(20, func() { v.send(b) }); n > 200 || v.catchUps > 0 {
		t.Errorf("%v allocations for %d records, and %d queries", n, b.Count(), v.catchUps)
	}
}

func TestSchemaValidationSettings(t *testing.T) {
	t.Parallel()
	current, mixed := &metadata.Image{}, &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{1: {}}}
	for _, c := range []struct {
		image   *metadata.Image
		configs map[string]string
		want    string
	}{
		{current, map[string]string{config.KeyValidation: "true"}, "<nil>"},
		{mixed, map[string]string{config.KeyValidation: "true"}, "upgrade all brokers"},
		{current, map[string]string{config.KeyValidation: "true", config.TopicDeadLetters: "true"}, "exclude"},
		{current, map[string]string{"varve.schema.validation.payload": "true"}, "checks nothing"},
		{current, map[string]string{config.SchemaContext: ":.a:"}, "letters"},
	} {
		if err := checkTopicConfigs(c.image, newBroker(t, nil), c.configs); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: %v, want %s", c.configs, err, c.want)
		}
	}
}

// BenchmarkSchemaValidation appends batches of 16 KB, without network and without waiting for the disk.
func BenchmarkSchemaValidation(b *testing.B) {
	batch := notes(record.None, slices.Repeat([][]byte{note(1, 100)}, 140)...).Build()
	for name, settings := range map[string]string{"off": "", "ids": validatesValues, "payloads": validatesPayloads} {
		b.Run(name, func(b *testing.B) {
			v := newValidatedTopic(b, settings)
			for b.Loop() {
				v.send(batch)
			}
		})
	}
}
