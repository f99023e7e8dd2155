package demo

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"
)

// A DemoResult has the numbers of a demo in which no byte differed.
type DemoResult struct {
	Topic         string                `json:"topic"`
	Records       int                   `json:"records"`
	Bytes         int64                 `json:"bytes"` // of keys and values
	LocalBytes    int64                 `json:"local_bytes"`
	LocalFrom     [demoPartitions]int64 `json:"local_first_offsets"`
	BucketBytes   int64                 `json:"bucket_bytes"`
	BucketUpTo    [demoPartitions]int64 `json:"bucket_last_offsets"`
	UploadSeconds float64               `json:"produce_to_live_seconds"`
	ReplaySeconds float64               `json:"replay_seconds"`
	TableBytes    int64                 `json:"table_bytes,omitempty"`
	Counted       *demoCounts           `json:"counted"` // nil: the broker's metrics did not respond
}

// demoCounts are what the broker has counted during the demo: uploaded segments, and its requests
// to the object store.
type demoCounts struct {
	Segments int64 `json:"segments"`
	Put      int64 `json:"put"`
	Stat     int64 `json:"stat"`
	Get      int64 `json:"get"`
}

// result asks the broker for the last numbers of the demo.
func (d *demo) result(ctx context.Context, tier tierState, uploaded, replayed time.Duration,
	before requestCounts) *DemoResult {
	r := &DemoResult{Topic: d.topic, Records: d.source.records, Bytes: d.source.bytes, LocalFrom: tier.local,
		BucketUpTo: tier.tiered, UploadSeconds: uploaded.Seconds(), ReplaySeconds: replayed.Seconds()}
	r.LocalBytes, r.BucketBytes = d.sizes(ctx)

	// The broker counts from its own start, so what it had counted before the demo is taken off.
	if after := d.requests(ctx); after != nil {
		added := func(name string) int64 { return int64(after[name] - before[name]) }
		r.Counted = &demoCounts{Segments: added("segments"), Put: added("put"), Stat: added("stat"), Get: added("get")}
	}
	return r
}

// text returns the table for people.
func (r *DemoResult) text() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 4, 2, ' ', 0)
	mb := float64(r.Bytes) / 1e6
	fmt.Fprintf(w, "\nrecords\t%d, all as they went in\n", r.Records)
	fmt.Fprintf(w, "bytes\t%.1f MB in keys and values\n", mb)
	fmt.Fprintf(w, "on local disk\t%.1f MB, from offsets %v\n", float64(r.LocalBytes)/1e6, r.LocalFrom)
	fmt.Fprintf(w, "in the bucket\t%.1f MB, up to offsets %v\n", float64(r.BucketBytes)/1e6, r.BucketUpTo)
	fmt.Fprintf(w, "produce to live\t%.2f s, %.1f MB/s\n", r.UploadSeconds, mb/r.UploadSeconds)
	fmt.Fprintf(w, "replay\t%.2f s, %.1f MB/s\n", r.ReplaySeconds, mb/r.ReplaySeconds)

	if c := r.Counted; c != nil {
		fmt.Fprintf(w, "segments uploaded\t%d\n", c.Segments)
		fmt.Fprintf(w, "object-store requests\tput %d, stat %d, get %d\n", c.Put, c.Stat, c.Get)
	} else {
		fmt.Fprintf(w, "object-store requests\tunknown: give the broker's --http address, if it needs no login\n")
	}
	if r.TableBytes > 0 {
		fmt.Fprintf(w, "table\tvarve.topics.%s, %.1f MB: see varve table connect\n", r.Topic, float64(r.TableBytes)/1e6)
	}
	_ = w.Flush() // a Builder takes everything
	return text.String()
}
