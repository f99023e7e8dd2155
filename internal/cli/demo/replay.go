package demo

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tierPoll is how often the demo asks how far the uploads are.
const tierPoll = 200 * time.Millisecond

// tierState says where local disk and bucket meet in each partition.
type tierState struct {
	tiered [demoPartitions]int64 // last offset in the bucket, -1: none
	local  [demoPartitions]int64 // first offset on local disk
}

// awaitTier waits until the bucket holds all but the active segments, and the local copies of what
// it holds are gone. It returns where local disk and bucket meet then.
func (d *demo) awaitTier(ctx context.Context) (tierState, error) {
	fmt.Fprintln(d.out, "waiting for the sealed segments to be live in the bucket and their local copies to go")
	tick := time.NewTicker(tierPoll)
	defer tick.Stop()

	for {
		s, done, err := d.tiers(ctx)
		if err != nil || done {
			return s, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return s, fmt.Errorf("the bucket has offsets up to %v and local disk from %v on: does the broker have a "+
				"bucket (varve.bucket.url)? %w", s.tiered, s.local, ctx.Err())
		}
	}
}

// tiers asks the broker where local disk and bucket meet. done is true if every partition has
// something in the bucket, and its local log begins right behind that.
func (d *demo) tiers(ctx context.Context) (s tierState, done bool, err error) {
	done = true
	for p := range int32(demoPartitions) {
		if s.tiered[p], err = d.offset(ctx, p, latestTiered); err != nil {
			return s, false, err
		}
		if s.local[p], err = d.offset(ctx, p, earliestLocal); err != nil {
			return s, false, err
		}
		done = done && s.tiered[p] >= 0 && s.local[p] == s.tiered[p]+1
	}
	return s, done, nil
}

// These timestamps ask ListOffsets where the local log begins and where the bucket ends
// (ListOffsetsRequest in Kafka).
const (
	earliestLocal = -4
	latestTiered  = -5
)

// offset asks ListOffsets for the first offset at or after timestamp, in ms, or for that of
// earliestLocal or latestTiered. It returns -1 if there is none.
func (d *demo) offset(ctx context.Context, partition int32, timestamp int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1

	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = d.topic
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition = partition
	p.Timestamp = timestamp
	p.CurrentLeaderEpoch = -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)

	resp, err := req.RequestWith(ctx, d.cl)
	if err != nil {
		return 0, err
	}
	return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// replay reads everything from offset 0 and compares it.
func (d *demo) replay(ctx context.Context) error {
	var from [demoPartitions]int64
	return d.readFrom(ctx, from, "replaying from offset 0")
}

// replayByTime finds the middle event's time in every partition, checks the offsets that the broker
// gives for it, and reads on from there.
func (d *demo) replayByTime(ctx context.Context) error {
	var from [demoPartitions]int64
	middle := d.source.partitions[0][len(d.source.partitions[0])/2].timestamp
	for p := range from {
		got, err := d.offset(ctx, int32(p), middle)
		if err != nil {
			return err
		}

		// Kafka's response is the first record, by offset, that is not older than the timestamp.
		want := int64(-1)
		for o, s := range d.source.partitions[p] {
			if s.timestamp >= middle {
				want = int64(o)
				break
			}
		}

		if got != want {
			return fmt.Errorf("partition %d: offset %d for %s, want %d", p, got, time.UnixMilli(middle).UTC(), want)
		}

		// A partition whose events are all older has no such record. Its replay begins at its
		// end.
		from[p] = got
		if got < 0 {
			from[p] = int64(len(d.source.partitions[p]))
		}
	}
	return d.readFrom(ctx, from, "replaying from "+time.UnixMilli(middle).UTC().Format(time.RFC3339))
}

// readFrom reads each partition from an offset to its end, and compares every record with its
// source. what names the reading for the progress bar.
func (d *demo) readFrom(ctx context.Context, from [demoPartitions]int64, what string) error {
	at := map[int32]kgo.Offset{}
	left := 0
	for p, o := range from {
		at[int32(p)] = kgo.NewOffset().At(o)
		left += len(d.source.partitions[p]) - int(o)
	}

	cl, err := d.Open(ctx, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{d.topic: at}),
		kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()

	bar := d.bar(left, what)
	defer bar.Finish()

	for left > 0 {
		fetches := cl.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%d records did not come: %w", left, err)
		}
		if err := fetches.Err(); err != nil {
			return err
		}

		// from has the offset that each partition has to deliver next, so a gap or a repetition
		// shows.
		for it := fetches.RecordIter(); !it.Done(); {
			r := it.Next()
			if err := d.compare(r, from[r.Partition]); err != nil {
				return err
			}
			from[r.Partition]++
			left--
			_ = bar.Add(1)
		}
	}
	return nil
}

// compare returns an error if r is not at the offset that was due in its partition, or is not the
// record that went in there.
func (d *demo) compare(r *kgo.Record, due int64) error {
	if r.Offset != due {
		return fmt.Errorf("partition %d: offset %d came where %d was due", r.Partition, r.Offset, due)
	}
	if want := d.source.partitions[r.Partition][r.Offset]; sumOf(r) != want {
		return fmt.Errorf("partition %d: the record at offset %d is not the one that went in", r.Partition, r.Offset)
	}
	return nil
}

// requestCounts are counters of the broker by name; nil: unknown.
type requestCounts map[string]float64

// requests reads the broker's counters of segments and of object-store requests.
func (d *demo) requests(ctx context.Context) requestCounts {
	if d.http == "" {
		return nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+d.http+"/metrics", nil)
	if err != nil {
		return nil
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil
	}

	// Prometheus's text format has a line for each series: the name with its labels, a space, and
	// the value.
	counts := requestCounts{}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), " ")
		n, err := strconv.ParseFloat(value, 64)
		switch op, ok := strings.CutPrefix(name, `varve_bucket_requests_total{op="`); {
		case err != nil:
		case ok:
			counts[strings.TrimSuffix(op, `"}`)] = n
		case name == "varve_tier_copy_segments_total":
			counts["segments"] = n
		}
	}
	return counts
}
