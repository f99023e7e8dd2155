package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/registry/avro"
	"varve/internal/registry/schema"
)

const (
	ordersPerBatch  = 1000
	orderPartitions = 8
)

var validationCodecs = []struct {
	name  string
	codec kgo.CompressionCodec
}{{"uncompressed", kgo.NoCompression()}, {"lz4", kgo.Lz4Compression()}}

// validationLevels are the topics that take turns. The others are compared with the first.
var validationLevels = [...]struct{ figure, ids, payloads string }{
	{": records a second, no checks", "false", "false"},
	{": % of that with id checks", "true", "false"},
	{": % of that with payload checks", "true", "true"},
}

func validationFigures() (shown []string) {
	for _, c := range validationCodecs {
		for _, level := range validationLevels {
			shown = append(shown, c.name+level.figure)
		}
	}
	return shown
}

// orderBatch returns a batch of orderSchema(0), framed with id.
func orderBatch(id int32, codec kgo.CompressionCodec) ([]byte, error) {
	parsed, err := avro.Parse(schema.Source{Text: orderSchema(0)})
	if err != nil {
		return nil, err
	}
	compressor, err := kgo.DefaultCompressor(codec)
	random := rand.New(rand.NewPCG(1, 1))
	batch := buildBatch(ordersPerBatch, compressor, func() []byte {
		payload, failed := parsed.Encode(fmt.Appendf(nil, `{"id":%d,"at":%d,"customer":"%016x@example.com",`+
			`"total":%d.99,"paid":true,"items":["article-%06d","article-%06d","article-%06d"],`+
			`"note":"If nobody is at home, please leave the parcel at the back door, and send a message to %010d"}`,
			random.Uint32(), 1.8e12+random.Int64N(1e6), random.Uint64(), random.IntN(500),
			random.IntN(1e6), random.IntN(1e6), random.IntN(1e6), random.Uint32()), nil)
		err = errors.Join(err, failed)
		return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
	})
	return batch, err
}

func (r *registryRun) validation(f figures) error {
	for _, c := range validationCodecs {
		if err := r.validationTurns(f, c.name, c.codec); err != nil {
			return fmt.Errorf("produce %s: %w", c.name, err)
		}
	}
	return nil
}

func (r *registryRun) validationTurns(f figures, name string, codec kgo.CompressionCodec) (err error) {
	const levels = len(validationLevels)
	var topics [levels]string
	var id int32 // the same in each subject
	for i, level := range validationLevels {
		r.serial++
		topics[i] = fmt.Sprint("checked-", r.serial)
		if id, err = r.register(topics[i]+"-value", orderSchema(0)); err != nil {
			return err
		}
		err = createTopic(r.full.addr, topics[i], orderPartitions, map[string]*string{
			"remote.storage.enable": text("false"), "confluent.value.schema.validation": &level.ids,
			"varve.schema.validation.payload": &level.payloads})
		if err != nil {
			return err
		}

		// A topic that checks nothing would meet any aim.
		invalid := buildBatch(1, nil, func() []byte { return []byte("no id") })
		if level.payloads == "true" {
			invalid = buildBatch(1, nil, func() []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(id)) })
		}
		if i > 0 && saturate(alone(r.full.addr, 1), topics[i], 1, 1, invalid, int64(len(invalid))) == nil {
			return fmt.Errorf("topic %s accepts an invalid record", topics[i])
		}
	}
	batch, err := orderBatch(id, codec)
	if err := errors.Join(err, pretouch(r.dir, min(r.pretouchMB, 2048)*1e6)); err != nil {
		return err
	}

	var rates, cpu [levels][]float64
	for turn := range levels * levels {
		i := (turn + turn/levels) % levels // each topic begins one round
		s := begin(r.full.pid)
		n, err := saturateWhile(alone(r.full.addr, orderPartitions), topics[i], 4, 5, batch,
			func() bool { return time.Since(s.start) < min(r.length, 300*time.Millisecond) })
		if err != nil {
			return err
		}
		got := s.rates(n * ordersPerBatch)
		rates[i], cpu[i] = append(rates[i], got[perSecond]), append(cpu[i], got[cpuEach])
	}
	for i, level := range validationLevels {
		f[name+level.figure], f[name+level.figure+cpuSuffix] = medianPercent(rates[i], rates[0]), median(cpu[i])
	}
	f[name+validationLevels[0].figure] = median(rates[0])
	var g errgroup.Group
	for _, topic := range topics {
		g.Go(func() error { return r.full.deleteTopic(topic) })
	}
	return g.Wait()
}
