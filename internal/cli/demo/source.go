package demo

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"varve/testdata/flights"
)

// A source remembers what went in: the timestamp and checksum of every record, by partition and
// offset.
type source struct {
	mu         sync.Mutex // guards partitions while producing
	partitions [demoPartitions][]sent
	records    int
	bytes      int64 // of keys and values
}

type sent struct {
	timestamp int64 // ms
	sum       uint32
}

// sumOf is a checksum over all that a record carries.
func sumOf(r *kgo.Record) sent {
	h := crc32.NewIEEE()
	fmt.Fprintf(h, "%d %d %d ", r.Timestamp.UnixMilli(), len(r.Key), len(r.Value))
	h.Write(r.Key)
	h.Write(r.Value)
	return sent{r.Timestamp.UnixMilli(), h.Sum32()}
}

// note remembers a record at its offset. It returns an error if offsets have a gap.
func (s *source) note(r *kgo.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.partitions[r.Partition]
	if r.Offset != int64(len(p)) {
		return fmt.Errorf("partition %d: offset %d was given after %d records", r.Partition, r.Offset, len(p))
	}
	s.partitions[r.Partition] = append(p, sumOf(r))
	s.records++
	s.bytes += int64(len(r.Key) + len(r.Value))
	return nil
}

// produce sends d.records events, and notes where each went. It returns the first error of any of
// them.
func (d *demo) produce(ctx context.Context) error {
	bar := d.bar(d.records, "producing")
	defer bar.Finish()

	// The client calls back on goroutines of its own, so the first failure is kept by once.
	var once sync.Once
	var failed error
	n := 0
	for e, err := range flights.All() {
		if err != nil {
			return err
		}
		if n++; n > d.records || ctx.Err() != nil {
			break
		}
		d.cl.Produce(ctx, &kgo.Record{Key: []byte(e.Key), Value: d.value(e), Timestamp: e.Time},
			func(r *kgo.Record, err error) {
				if err == nil {
					err = d.source.note(r)
				}
				if err != nil {
					once.Do(func() { failed = err })
				}
				_ = bar.Add(1)
			})
	}

	if err := d.cl.Flush(ctx); err != nil {
		return err
	}
	once.Do(func() {}) // a callback that writes failed has returned by now, and none will write it later
	return failed
}

// bar returns a progress bar. If standard error is no terminal, it only prints what is being done.
func (d *demo) bar(total int, what string) *progressbar.ProgressBar {
	out := io.Writer(os.Stderr)
	if !term.IsTerminal(int(os.Stderr.Fd())) {
		fmt.Fprintf(d.out, "%s %d records\n", what, total)
		out = io.Discard
	}
	return progressbar.NewOptions(total, progressbar.OptionSetWriter(out), progressbar.OptionSetDescription(what),
		progressbar.OptionShowCount(), progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionSetRenderBlankState(true), progressbar.OptionOnCompletion(func() { fmt.Fprintln(out) }))
}
