package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"varve/commitlog/record"
	"varve/testdata/flights"
	"varve/tiering"
)

var compressionCopies = flag.Int("compression-copies", 8, "how often the measure compression writes the demo's records")

// Figures of the measure compression.
const (
	timesSmaller     = "raw bytes in the bucket for each compressed one"
	rawReplay        = "replay of raw chunks, MB/s"
	compressedReplay = "replay of compressed chunks, MB/s"
	replayPercent    = "compressed against raw replay, %"
)

func compressionOperation() operation {
	return operation{name: "compression", about: "the demo's records as uncompressed JSON", run: measureCompression,
		method: fmt.Sprintf("One broker and one partition. The flights are written %d times in batches of 50; the "+
			"copies are too far apart for zstd to notice. Bytes are what the store lists, indexes included. The "+
			"broker restarts before each replay, and MB are those that the consumer gets. All other measures run with "+
			"`varve.tier.compression=none`, because they repeat one batch.", *compressionCopies),
		shown: []string{timesSmaller, rawReplay, compressedReplay, replayPercent}}
}

// flightJSON returns a record of the demo as a JSON object, with the names of the data set's columns.
func flightJSON(line string) []byte {
	f := strings.Split(line, ",")
	return fmt.Appendf(nil, `{"scheduled_hour_utc":%q,"minute":%s,"carrier":%q,"flight":%s,"tailnum":%q,"origin":%q,`+
		`"dest":%q,"dep_delay_min":%s,"arr_delay_min":%s}`,
		f[0], f[1], f[2], f[3], f[4], f[5], f[6], cmp.Or(f[7], "null"), cmp.Or(f[8], "null"))
}

// flightBatches returns the demo's records as JSON.
func flightBatches() (batches [][]byte, _ error) {
	b, n := record.NewBuilder(), 0
	for e, err := range flights.All() {
		if err != nil {
			return nil, err
		}
		b.Add(e.Time.UnixMilli(), []byte(e.Key), flightJSON(e.Line))
		if n++; n%50 == 0 || n == flights.Count {
			batches, b = append(batches, b.Build()), record.NewBuilder()
		}
	}
	return batches, nil
}

func measureCompression(o options, dir string, report func(figures)) (err error) {
	batches, err := flightBatches()
	if err != nil {
		return err
	}
	store := newSlowStore()
	store.failing = true
	defer store.proxy.Close()
	b, err := startVarveOnMinIOAt(o.varve, dir, store.serve, "varve.tier.cache.bytes=0")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()

	// Each topic is named after its varve.tier.compression.
	r, topics := &run{broker: b}, []string{"none", "zstd"}
	var total, rates [2]float64
	for i, topic := range topics {
		if err := r.fillWithFlights(topic, batches); err != nil {
			return err
		}
		if total[i], err = store.bytesOfSegments(); err != nil {
			return err
		}
	}

	store.slow.Store(true)
	for range o.pairs {
		for i, topic := range topics {
			if rates[i], err = r.replayFlights(topic); err != nil {
				return err
			}
		}
		report(figures{timesSmaller: total[0] / (total[1] - total[0]), rawReplay: rates[0], compressedReplay: rates[1],
			replayPercent: 100 * rates[1] / rates[0]})
	}
	return nil
}

func endOfFlights() int64 { return int64(*compressionCopies) * flights.Count }

// fillWithFlights makes a topic, and returns when only the bucket has its records.
func (r *run) fillWithFlights(topic string, batches [][]byte) error {
	err := createTopic(r.addr, topic, 1, map[string]*string{"varve.tier.compression": &topic,
		"local.retention.bytes": text("0"), "retention.ms": text("-1"), "varve.upload.max.age.ms": text("5000"),
		"segment.bytes": text(fmt.Sprint(replaySegmentBytes)),
		"segment.ms":    text("1000000000000")}) // the timestamps span a year
	if err != nil {
		return err
	}
	next := func(i int) []byte { return produceFrame(topic, 0, batches[i%len(batches)]) }
	if err := pipeline(r.addr, 100, *compressionCopies*len(batches), next, nil); err != nil {
		return err
	}
	return r.awaitOffset(topic, 1, earliestLocal, endOfFlights())
}

// replayFlights returns the MB/s of a consumer for which nothing is cached.
func (r *run) replayFlights(topic string) (float64, error) {
	if err := r.restart(); err != nil {
		return 0, err
	}
	if err := r.awaitOffset(topic, 1, earliestLocal, endOfFlights()); err != nil {
		return 0, err
	}
	f, err := newFetcher(r.addr, topic, []int64{0})
	if err != nil {
		return 0, err
	}
	defer f.c.Close()
	f.partitionMaxBytes = 1 << 20 // the default of Java's consumer
	began := time.Now()
	err = f.readTo([]int64{endOfFlights()})
	return float64(f.bytes) / 1e6 / time.Since(began).Seconds(), err
}

// bytesOfSegments sums both objects of all segments in the bucket.
func (s *slowStore) bytesOfSegments() (bytes float64, _ error) {
	c, err := minio.New(s.minio.Endpoint,
		&minio.Options{Creds: credentials.NewStaticV4(s.minio.AccessKey, s.minio.SecretKey, "")})
	if err != nil {
		return 0, err
	}
	for o := range c.ListObjectsIter(context.Background(), "varve", minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			return 0, o.Err
		}
		if _, _, ok := tiering.ParseKey(o.Key); ok {
			bytes += float64(o.Size)
		}
	}
	return bytes, nil
}
