//go:build unix

package convert

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"varve/commitlog/record"
)

// order has 12 leaf fields in about 320 bytes.
func order(r *rand.Rand, at time.Time) []byte {
	words := strings.Fields("please deliver before noon leave parcel with neighbour fragile gift wrapped urgent")
	word := func() string { return words[r.IntN(len(words))] }
	return fmt.Appendf(nil, `{"order_id":"%016x%016x","customer_id":%d,"created_at":%q,"status":%q,"amount":%.2f,`+
		`"quantity":%d,"express":%t,"note":"%s %s %s %s %s %s","address":{"city":%q,"zip":"%05d","country":"NO"},`+
		`"tags":[%q,%q,%q]}`, r.Uint64(), r.Uint64(), r.IntN(1e6), at.Format(time.RFC3339Nano), word(),
		r.Float64()*1000, r.IntN(10), r.IntN(2) == 0, word(), word(), word(), word(), word(), word(), word(),
		r.IntN(1e5), word(), word(), word())
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkOrders(b *testing.B) {
	r, at := rand.New(rand.NewPCG(1, 2)), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	batches := make([]record.Batch, 2000)
	for i := range batches {
		builder := record.NewBuilder()
		for range 100 {
			at = at.Add(7 * time.Millisecond)
			builder.Add(at.UnixMilli(), fmt.Append(nil, r.IntN(1e6)), order(r, at))
		}
		batches[i] = builder.Build()
		batches[i].SetBaseOffset(int64(100 * i))
	}
	for _, infer := range []bool{true, false} {
		b.Run(fmt.Sprint("infer=", infer), func(b *testing.B) {
			b.ReportAllocs()
			f, start, bytes := newFixture(b, infer), cpuTime(), int64(0)
			for b.Loop() {
				c := New(f.Config)
				for _, batch := range batches {
					must(0, c.Add(b.Context(), everything, batch))
				}
				result := must(c.Finish(b.Context()))
				if bytes += result.ValueBytes; result.BadRows > 0 {
					b.Fatal("bad rows")
				}
				c.Close()
			}
			b.ReportMetric(float64(bytes)/1e6/(cpuTime()-start).Seconds(), "MB/cpu-s")
		})
	}
}
