package main

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fetcher reads a topic with Fetch v11 without sessions, as fast as answers come, and counts
// bytes of records only: batches are walked by their headers.
type fetcher struct {
	c     *client
	topic string
	first int32   // the number of the first partition that is read
	next  []int64 // per partition from that on: the next offset
	bytes int64

	maxBytes, partitionMaxBytes int32
	rate                        float64 // bytes per second that readTo takes to handle a response; 0: no time
}

func newFetcher(addr, topic string, from []int64) (*fetcher, error) {
	c, err := dial(addr)
	return &fetcher{c: c, topic: topic, next: from, maxBytes: fetchMax, partitionMaxBytes: fetchPartitionMax}, err
}

const (
	fetchMax          = 16 << 20 // bytes of one answer
	fetchPartitionMax = 4 << 20  // bytes of one partition in it
)

// poll sends one fetch for all partitions and reads the answer. It returns the record bytes that
// came.
func (f *fetcher) poll(maxWait time.Duration) (int64, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 11
	req.ReplicaID = -1
	req.MaxWaitMillis = int32(maxWait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = f.maxBytes
	req.SessionEpoch = -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = f.topic
	for p, offset := range f.next {
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition = f.first + int32(p)
		rp.CurrentLeaderEpoch = -1
		rp.FetchOffset = offset
		rp.LogStartOffset = -1
		rp.PartitionMaxBytes = f.partitionMaxBytes
		t.Partitions = append(t.Partitions, rp)
	}
	req.Topics = append(req.Topics, t)

	if _, err := f.c.conn.Write(frame(req)); err != nil {
		return 0, err
	}
	_, body, err := f.c.receive()
	if err != nil {
		return 0, err
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = 11
	if err := resp.UnsafeReadFrom(body); err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, err
	}

	// Records that came before an error count.
	var got int64
	for _, rt := range resp.Topics {
		for _, p := range rt.Partitions {
			i := p.Partition - f.first
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return got, fmt.Errorf("fetch %s-%d at %d: %w", f.topic, p.Partition, f.next[i], err)
			}
			got += f.countBatches(i, p.RecordBatches)
		}
	}
	f.bytes += got
	return got, nil
}

// countBatches walks whole batches and moves next[i] past them.
func (f *fetcher) countBatches(i int32, b []byte) int64 {
	var got int64

	// The header of a batch has 61 bytes: the base offset at 0, the length of the rest at 8, and
	// the last offset delta at 23.
	for len(b) >= 61 {
		size := 12 + int(binary.BigEndian.Uint32(b[8:]))

		// An answer may end in the middle of a batch. The next fetch asks for it again.
		if len(b) < size {
			break
		}
		base := int64(binary.BigEndian.Uint64(b))
		f.next[i] = base + int64(binary.BigEndian.Uint32(b[23:])) + 1
		got += int64(size)
		b = b[size:]
	}
	return got
}

// readTo polls until every partition has reached its end.
func (f *fetcher) readTo(end []int64) error {
	deadline := time.Now().Add(5 * time.Minute)
	for !f.reached(end) {
		got, err := f.poll(500 * time.Millisecond)
		if err != nil {
			return err
		}
		if f.rate > 0 {
			time.Sleep(time.Duration(float64(got) / f.rate * float64(time.Second)))
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: at %v of %v after five minutes", f.topic, f.next, end)
		}
	}
	return nil
}

func (f *fetcher) reached(end []int64) bool {
	for p, o := range f.next {
		if o < end[p] {
			return false
		}
	}
	return true
}
