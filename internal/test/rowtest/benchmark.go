package rowtest

import (
	"cmp"
	"io"
	"strconv"
	"syscall"
	"testing"
	"time"

	"varve/internal/table"
	"varve/internal/table/columns"
)

// Benchmark writes compressed files of the payloads, with keys, offsets and timestamps. It reports MB of payloads per
// CPU-second of the process.
func Benchmark(b *testing.B, d columns.Decoder, payloads [][]byte) {
	b.ReportAllocs()
	start, bytes := cpuTime(b), 0
	var digits [20]byte
	for b.Loop() {
		w, plan := Plan(b, d, io.Discard)
		key, offset, timestamp := w.Column(table.FieldKey), w.Column(table.FieldOffset), w.Column(table.FieldTimestamp)
		for i, payload := range payloads {
			key.SetBytes(strconv.AppendInt(digits[:0], int64(i), 10))
			offset.SetLong(int64(i))
			timestamp.SetLong(int64(i) * 1000)
			if err := cmp.Or(plan(payload), w.EndRow()); err != nil {
				b.Fatal(err)
			}
			bytes += len(payload)
		}
		if err := w.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(bytes)/1e6/(cpuTime(b)-start).Seconds(), "MB/CPU-s")
	b.ReportMetric(float64(bytes/b.N/len(payloads)), "B/record")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
