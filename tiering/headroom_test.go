package tiering_test

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/base/cpu"
	"varve/tiering"
)

// A machine has two cores, and a clock that is so far ahead that only the test takes samples.
type machine struct {
	now  time.Time
	idle atomic.Int64
}

func newMachine() *machine { return &machine{now: time.Now().Add(24 * time.Hour)} }

func (m *machine) attach(c *tiering.Config) {
	c.CPUUsage = func() cpu.Usage { return cpu.Usage{Cores: 2, Idle: time.Duration(m.idle.Load())} }
}

// run lets an hour pass with so many idle cores. That dwarfs what the other tests compress.
func (m *machine) run(s *stack, idleCores int64) {
	s.tier.SampleCPU(m.now)
	m.now = m.now.Add(time.Hour)
	m.idle.Add(idleCores * int64(time.Hour))
	s.tier.SampleCPU(m.now)
}

// wantLevels checks how many segments of deferrableBytes were compressed at each level.
func (s *stack) wantLevels(atDefault, atFastest int) {
	s.t.Helper()
	for level, want := range map[string]int{"default": atDefault, "fastest": atFastest} {
		got := int(metric(s.t, s.reg, "varve_tier_compression_bytes_total", level)) / deferrableBytes
		if got != want {
			s.t.Errorf("%d segments at the %s level, want %d", got, level, want)
		}
	}
}

func startOn(t *testing.T, m *machine) *stack {
	t.Helper()
	limited := func(c *tiering.Config) { c.CopyRate = func() int64 { return 1 << 40 } }
	return startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "-1",
		"local.retention.bytes": "-1", "max.message.bytes": "10000000"}, m.attach, limited)
}

func TestTheLevelOfUploadsFollowsTheHeadroom(t *testing.T) {
	t.Parallel()
	m := newMachine()
	s := startOn(t, m)
	m.run(s, 1)
	s.uploadDeferrable()
	s.wantLevels(1, 0)

	m.run(s, 0)
	s.uploadDeferrable()
	s.wantLevels(1, 1)

	m.run(s, 1)
	s.uploadDeferrable()
	s.wantLevels(2, 1)
	if !bytes.Equal(s.inBucket(), s.read(0, 30)) {
		t.Error("the bucket has other bytes")
	}
}

func TestBytesThatAwaitCompressionCountAsLoad(t *testing.T) {
	t.Parallel()
	const flood = 1e16 // bytes: too many for an hour, however cheap the other tests make them look
	m := newMachine()
	s := startOn(t, m)
	m.run(s, 2)
	s.partition.Traffic().BytesIn.Add(flood)
	m.run(s, 2)
	s.uploadDeferrable()
	s.wantLevels(0, 1)

	s.set("varve.tier.compression", "none")
	m.run(s, 2)
	s.partition.Traffic().BytesIn.Add(flood)
	m.run(s, 2)
	s.set("varve.tier.compression", "zstd")
	s.uploadDeferrable()
	s.wantLevels(1, 1)
}

func TestRewritesKeepTheDefaultLevel(t *testing.T) {
	t.Parallel()
	m := newMachine()
	s := startBehind(t, m.attach)
	m.run(s, 0)
	s.uploadDeferrable()
	s.mergeLater(7 * time.Hour)
	s.wantDeferred("c")
	s.wantLevels(1, 0)
}

func TestAJobSamplesTheCPU(t *testing.T) {
	t.Parallel()
	var sampled atomic.Bool
	s := startStack(t, nil, func(c *tiering.Config) {
		c.CPUUsage = func() cpu.Usage {
			sampled.Store(true)
			return cpu.Usage{}
		}
	})
	s.background(s.tier.Run)
	eventually(t, sampled.Load)
}
