package main

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"varve/commitlog/record"
	"varve/testdata/flights"
	"varve/tiering"
)

// codecRecords is how many records each topic of the measure bucket-codecs gets.
const codecRecords = 6000

var (
	codecBatchSizes = []int{1, 5, 50, 1000}
	producerCodecs  = []record.Codec{record.LZ4, record.Zstd}
	codecNames      = map[record.Codec]string{record.LZ4: "lz4", record.Zstd: "zstd"}
)

// A dataRecord is a record of a data set.
type dataRecord struct {
	time       int64 // ms
	key, value []byte
}

// A dataSet returns codecRecords samples.
type dataSet struct {
	name string
	load func() ([]dataRecord, error)
}

var dataSets = []dataSet{{"flights", flightSamples}, {"orders", orderSamples}}

func (d dataSet) plainRow() string {
	return d.name + ": bytes for each record, uncompressed batches of 50"
}

func (d dataSet) row(codec record.Codec, batchSize int) string {
	return fmt.Sprintf("%s, batches of %d: %s against none", d.name, batchSize, codecNames[codec])
}

func bucketCodecsOperation() operation {
	var shown []string
	for _, d := range dataSets {
		shown = append(shown, d.plainRow())
		for _, codec := range producerCodecs {
			for _, size := range codecBatchSizes {
				shown = append(shown, d.row(codec, size))
			}
		}
	}
	return operation{name: "bucket-codecs", about: "bytes in the bucket, by the producer's codec", shown: shown,
		run: measureBucketCodecs,
		method: fmt.Sprintf("Each topic gets the same %d records, which the bucket compresses as by default. "+
			"*Flights* are the demo's records as JSON, about 170 bytes each. *Orders* are generated JSON of about 900 "+
			"bytes, with random ids and amounts. Batches are compressed by Varve's own encoders. Bytes are those of "+
			"the segments' `.log` objects in a directory.", codecRecords)}
}

func flightSamples() (samples []dataRecord, _ error) {
	for e, err := range flights.All() {
		if err != nil || len(samples) == codecRecords {
			return samples, err
		}
		samples = append(samples, dataRecord{e.Time.UnixMilli(), []byte(e.Key), flightJSON(e.Line)})
	}
	return samples, nil
}

// orderSamples are larger and less regular than flights.
func orderSamples() (samples []dataRecord, _ error) {
	random := rand.New(rand.NewPCG(1, 0))
	id := func() string { return fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()) }
	for i := range int64(codecRecords) {
		at, customer := 1_700_000_000_000+10*i, random.IntN(100_000)
		value := fmt.Appendf(nil, `{"order_id":%q,"session_id":%q,"trace_id":%q,"customer_id":%d,`+
			`"placed_at":%d,"lines":[`, id(), id(), id(), customer, at)
		for range 1 + random.IntN(11) {
			value = fmt.Appendf(value, `{"line_id":%q,"sku":"SKU-%05d","quantity":%d,"unit_price":%.2f,`+
				`"warehouse":"W%d"},`, id(), random.IntN(20_000), 1+random.IntN(5), 200*random.Float64(),
				random.IntN(12))
		}
		value = append(value[:len(value)-1], "]}"...)
		samples = append(samples, dataRecord{at, fmt.Append(nil, customer), value})
	}
	return samples, nil
}

func measureBucketCodecs(o options, dir string, report func(figures)) (err error) {
	bucket := filepath.Join(dir, "bucket")
	if err := os.MkdirAll(bucket, 0o755); err != nil {
		return err
	}
	b, err := startVarve(o.varve, dir, []string{"listeners=PLAINTEXT://127.0.0.1:0",
		"varve.bucket.url=file://" + bucket, "remote.log.manager.task.interval.ms=200"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()

	// One run is enough: only where segments end, and their level of compression, vary.
	r, f := &codecRun{run: run{broker: b}, bucket: bucket}, figures{}
	for _, d := range dataSets {
		if err := r.measure(d, f); err != nil {
			return err
		}
	}
	report(f)
	return nil
}

// A codecRun writes one topic after the other.
type codecRun struct {
	run
	bucket string // a directory
	topics int
	stored float64 // bytes of all of them
}

func (r *codecRun) measure(d dataSet, f figures) error {
	samples, err := d.load()
	if err != nil {
		return err
	}

	for _, size := range codecBatchSizes {
		plain, err := r.store(samples, size, record.None)
		if err != nil {
			return err
		}
		if size == 50 {
			f[d.plainRow()] = plain / codecRecords
		}

		for _, codec := range producerCodecs {
			compressed, err := r.store(samples, size, codec)
			if err != nil {
				return err
			}
			f[d.row(codec, size)] = compressed / plain
		}
	}
	return nil
}

// store writes samples to a new topic, and returns by how many bytes the bucket's records grow.
func (r *codecRun) store(samples []dataRecord, batchSize int, codec record.Codec) (float64, error) {
	r.topics++
	topic := fmt.Sprint("codecs-", r.topics)
	err := createTopic(r.addr, topic, 1, map[string]*string{"retention.ms": text("-1"),
		"varve.upload.max.age.ms": text("1000"), "max.message.bytes": text("4194304"),
		"segment.ms": text("1000000000000"), "varve.tier.compression": text("zstd")})
	if err != nil {
		return 0, err
	}

	var frames [][]byte
	for first := 0; first < len(samples); first += batchSize {
		builder := record.NewBuilder()
		for _, s := range samples[first : first+batchSize] {
			builder.Add(s.time, s.key, s.value)
		}
		batch, err := record.Rewrite(builder.Build(), codec)
		if err != nil {
			return 0, err
		}
		frames = append(frames, produceFrame(topic, 0, batch))
	}
	if err := pipeline(r.addr, 100, len(frames), func(i int) []byte { return frames[i] }, nil); err != nil {
		return 0, err
	}
	if err := r.awaitOffset(topic, 1, latestTiered, codecRecords-1); err != nil {
		return 0, err
	}

	before := r.stored
	r.stored, err = bytesOfRecords(r.bucket)
	return r.stored - before, err
}

// bytesOfRecords sums the .log objects of a bucket that is a directory.
func bytesOfRecords(dir string) (bytes float64, _ error) {
	err := fs.WalkDir(os.DirFS(dir), ".", func(key string, entry fs.DirEntry, err error) error {
		if _, isLog, _ := tiering.ParseKey(key); err != nil || !isLog {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			bytes += float64(info.Size())
		}
		return err
	})
	return bytes, err
}
