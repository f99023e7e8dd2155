package tier

import (
	"sync"
	"time"

	"varve/internal/base/cpu"
	"varve/replica"
	"varve/tiering/internal/segment"
)

// minSampleGap is the time below which the kernel's counters, which step by 10 ms, say too little.
const minSampleGap = 250 * time.Millisecond

// headroom knows whether the broker has the CPU to compress at the default level. It is safe for concurrent use.
type headroom struct {
	mu struct {
		sync.Mutex
		state     cpu.Headroom
		demand    demand
		sampledAt time.Time
	}
}

// claimSample reports whether the caller is to take a sample now.
func (h *headroom) claimSample(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.mu.sampledAt) < minSampleGap {
		return false
	}
	h.mu.sampledAt = now
	return true
}

func (h *headroom) note(now time.Time, usage cpu.Usage, effort segment.Effort, produced int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Before(h.mu.sampledAt) { // a later sample has overtaken it
		return
	}

	needed := h.mu.demand.note(effort, produced)
	h.mu.state.Note(cpu.Sample{At: now, Usage: usage, Spent: effort.Default + effort.Fastest, Needed: needed})
}

func (h *headroom) isShort() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.state.IsShort()
}

// SampleCPU finds out whether CPU is spare, unless that has just been done. It is to be called about every second, so
// that an upload goes by the present load, and not by the average since the last upload.
func (s *State) SampleCPU(now time.Time) {
	if s.Config.CPUUsage == nil || s.Config.Bucket == nil || !s.headroom.claimSample(now) {
		return
	}
	s.headroom.note(now, s.Config.CPUUsage(), segment.TotalEffort(), s.bytesToCompress())
}

// bytesToCompress returns how much has been produced here to partitions whose uploads compress.
func (s *State) bytesToCompress() (bytes int64) {
	if s.Config.Partitions == nil {
		return 0
	}

	// Those that are led elsewhere by now count, too: the sum must not jump when they come back.
	s.Config.Partitions.All(func(p *replica.Partition) {
		c := p.Config()
		if c.TierCompression && c.InBucket() && !c.RemoteCopyDisabled {
			bytes += p.Traffic().BytesIn.Load()
		}
	})
	return bytes
}

// uploadLevel returns the level of compression for an upload that begins now.
func (s *State) uploadLevel(now time.Time) segment.Level {
	s.SampleCPU(now)
	return s.Deferral.ChooseLevel(now, s.headroom.isShort())
}
