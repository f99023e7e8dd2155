package tiering_test

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"io"
	"strings"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/config/feature"
	"varve/metadata"
	"varve/tiering"
)

// wantForms verifies the live segments, and checks which of them are compressed.
func (s *stack) wantForms(compressed ...bool) {
	s.t.Helper()
	live := s.live()
	if len(live) != len(compressed) {
		s.t.Fatalf("%d live segments, want %d", len(live), len(compressed))
	}
	for i, row := range live {
		must(s.t, tiering.Verify(s.t.Context(), s.bucket, &row, func(r io.Reader) io.Reader { return r }))
		if size := len(s.get(tiering.LogKey(&row))); row.StoredBytes > 0 != compressed[i] ||
			int64(size) != row.ObjectBytes() {
			s.t.Errorf("segment %d has %d bytes: %+v", i, size, row)
		}
	}
}

func TestNoCompressionBelowItsFeatureLevel(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		old := map[metadata.BrokerID]*metadata.Broker{2: {MaxFeatureLevel: feature.Transactions}}
		c.Image = func() *metadata.Image { return &metadata.Image{Brokers: old} }
	})
	s.produce(50_000)
	s.awaitLive(1)
	s.wantForms(false)
}

func TestAFullDiskStopsOnlyCompression(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"max.message.bytes": "10000000"})
	for _, free := range []int64{1 << 30, 0} {
		random := make([]byte, 3<<19) // too much to wait in memory
		_, _ = rand.Read(random)
		b := record.NewBuilder()
		b.Add(time.Now().UnixMilli(), nil, hex.AppendEncode(nil, random))
		_, err := s.partition.Append(b.Build(), -1, time.Now())
		must(t, err)
		s.produce(10)
		s.free.Store(free)
		erasingStack{stack: s}.upload()
	}
	s.wantForms(true, false)
	if n := metric(t, s.reg, "varve_tier_copy_degraded_total", "compress"); n != 1 {
		t.Errorf("%v uploads count as degraded, want 1", n)
	}
}

// TestRepairChangesTheForm: a repair needs the same batches, and not the same object.
func TestRepairChangesTheForm(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.produce(50_000)
	s.awaitLive(1)
	want := s.inBucket()
	for _, step := range []struct {
		key         func(*metadata.RemoteSegment) string
		damage      func([]byte) []byte
		compression string
	}{{tiering.IdxKey, gone, "zstd"}, {tiering.IdxKey, flipped, "zstd"}, {tiering.LogKey, cut, "zstd"},
		{tiering.LogKey, flipped, "none"}, {tiering.LogKey, gone, "zstd"}} {
		row := s.live()[0]
		s.set("varve.tier.compression", step.compression)
		s.spoil(step.key(&row), step.damage)
		s.report(row)
		s.runUntil(func() bool { return s.live()[0].ID != row.ID })
		if s.wantForms(step.compression == "zstd"); !bytes.Equal(s.inBucket(), want) {
			t.Fatal("the repaired segment has other bytes")
		}
	}
}

// TestBothFormsAreMerged: the result also repairs a local segment.
func TestBothFormsAreMerged(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "-1"})
	stamp := time.Now()
	for i, size := range []int{50_000, 10, 50_000, 10} {
		s.appendAt(stamp, stamp, string(make([]byte, size)))
		s.seal()
		s.awaitLive(i + 1)
	}
	s.wantForms(true, false, true, false)
	want := s.inBucket()

	s.ahead.Store(int64(72 * time.Hour))
	s.tier.MergeOnce(t.Context())
	s.wantForms(true)
	s.rot(s.partition.Log().Segments()[2])
	s.scrub()
	must(t, s.tier.RepairOnce(t.Context(), s.partition))
	if !bytes.Equal(s.inBucket(), want) || !bytes.Equal(s.read(0, 4), want) {
		t.Error("the bucket or the log has other bytes")
	}
}

func TestACompactedLogComesBackFromACompressedCopy(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	l.put(strings.Repeat("x", 10_000), "a", "b", "a")
	l.seal()
	l.compact()
	l.runUntil(func() bool { return l.copied("uploaded") == 3 })
	l.wantForms(true)
	want := l.read(0, 3)

	l.loseDisk()
	l.runUntil(func() bool { return l.partition.Offsets().LocalStart == 0 })
	if !bytes.Equal(l.read(0, 3), want) {
		t.Error("the log has other bytes")
	}
}
