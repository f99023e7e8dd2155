package tier

import (
	"time"

	"varve/tiering/internal/segment"
)

const (
	// The default level takes 2 to 12 ns a byte, by the data and the CPU. Until that is measured it counts as
	// assumedCost, with the weight of assumedBytes.
	assumedCost, assumedBytes = 10 * time.Nanosecond, 8 << 20
	// costMemory is the number of bytes after which older ones begin to count less.
	costMemory = 256 << 20
	// fastestGain is about how many times as much CPU the default level takes as the fastest.
	fastestGain = 2
)

// A demand estimates the CPU time that the default level takes for what is produced. It goes by the bytes as they
// arrive, because uploads come in bursts. It is not safe for concurrent use.
type demand struct {
	effort   segment.Effort // of the last sample
	produced int64          // likewise

	nanos, bytes float64 // of recent compression, as if at the default level
	needed       time.Duration
}

// note takes a sample of both counters, and returns the time for all that has been produced so far.
func (d *demand) note(effort segment.Effort, produced int64) time.Duration {
	d.nanos += float64(effort.Default - d.effort.Default + fastestGain*(effort.Fastest-d.effort.Fastest))
	d.bytes += float64(effort.Bytes - d.effort.Bytes)
	d.effort = effort
	if d.bytes > costMemory {
		d.nanos *= costMemory / d.bytes
		d.bytes = costMemory
	}

	cost := (d.nanos + float64(assumedCost*assumedBytes)) / (d.bytes + assumedBytes)
	d.needed += time.Duration(cost * float64(max(produced-d.produced, 0))) // it falls when a partition leaves
	d.produced = produced
	return d.needed
}
