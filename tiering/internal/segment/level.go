package segment

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"varve/internal/base/cpu"
	"varve/internal/base/cpu/yield"
)

// A Level says how hard compression tries. Readers need not know it.
type Level int

// The levels.
const (
	DefaultLevel Level = iota
	// FastestLevel takes less CPU, down to a quarter, and stores up to a tenth more.
	FastestLevel
)

// String returns the name of l in metrics.
func (l Level) String() string {
	if l == FastestLevel {
		return "fastest"
	}
	return "default"
}

// encoderSlots is shared by the levels, so that all uploads together take at most half of the cores.
var encoderSlots = make(chan struct{}, min(cpu.BackgroundCores(), 8))

// encoders has one for each Level. From its first use on, it takes for each slot 3 MB at the default level, and 2 MB
// at the fastest.
var encoders = [...]func() *zstd.Encoder{
	DefaultLevel: lazyEncoder(zstd.SpeedDefault),
	FastestLevel: lazyEncoder(zstd.SpeedFastest),
}

func lazyEncoder(level zstd.EncoderLevel) func() *zstd.Encoder {
	return sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(cap(encoderSlots)),
			zstd.WithEncoderLevel(level), zstd.WithAllLitEntropyCompression(true),
			zstd.WithWindowSize(maxFrameBytes), zstd.WithSingleSegment(true), zstd.WithLowerEncoderMem(true))
		return e // the options are valid
	})
}

// An Effort is what compression has done since the process began.
type Effort struct {
	Default, Fastest time.Duration // CPU time at each level, to compress frames and to check them
	Bytes            int64         // that were compressed, or found not to be worth it
}

// The counters of the Effort are the process's, like the encoders.
var (
	timers       [len(encoders)]cpu.Timer
	handledBytes atomic.Int64
)

// TotalEffort returns the Effort up to now.
func TotalEffort() Effort {
	return Effort{Default: timers[DefaultLevel].Total(), Fastest: timers[FastestLevel].Total(),
		Bytes: handledBytes.Load()}
}

// appendZstd appends the zstd frame of content to out. It waits for a slot.
func (l Level) appendZstd(out, content []byte) []byte {
	encoderSlots <- struct{}{}
	defer func() { <-encoderSlots }()

	timers[l].Time(func() {
		yield.During(func() { out = encoders[l]().EncodeAll(content, out) })
	})
	handledBytes.Add(int64(len(content)))
	return out
}
