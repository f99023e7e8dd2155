package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	tablePartitions = 4
	tableYear       = 365 * 24 * time.Hour
	tableSchema     = `{"type":"record","name":"Order","fields":[{"name":"order_id","type":"string"},
		{"name":"created_at","type":"long"},{"name":"customer_id","type":"long"},{"name":"status","type":"string"},
		{"name":"total","type":"double"},{"name":"paid","type":"boolean"},{"name":"note","type":"string"},
		{"name":"address","type":{"type":"record","name":"Address","fields":[
			{"name":"city","type":"string"},{"name":"zip","type":"string"}]}},
		{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
			{"name":"sku","type":"string"},{"name":"quantity","type":"int"},{"name":"price","type":"double"}]}}}]}`
)

var tableYearStart = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

type tableOrder struct {
	ID       string  `json:"order_id" avro:"order_id"`
	Created  int64   `json:"created_at" avro:"created_at"`
	Customer int64   `json:"customer_id" avro:"customer_id"`
	Status   string  `json:"status" avro:"status"`
	Total    float64 `json:"total" avro:"total"`
	Paid     bool    `json:"paid" avro:"paid"`
	Note     string  `json:"note" avro:"note"`
	Address  struct {
		City string `json:"city" avro:"city"`
		Zip  string `json:"zip" avro:"zip"`
	} `json:"address" avro:"address"`
	Items []tableItem `json:"items" avro:"items"`
}

type tableItem struct {
	SKU      string  `json:"sku" avro:"sku"`
	Quantity int32   `json:"quantity" avro:"quantity"`
	Price    float64 `json:"price" avro:"price"`
}

func newTableOrder(random *rand.Rand, at time.Time) *tableOrder {
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	o := &tableOrder{ID: fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()), Created: at.UnixMilli(),
		Customer: random.Int64N(1e6), Status: pick("placed", "packed", "shipped", "delivered"),
		Total: float64(random.IntN(1e5)) / 100, Paid: random.IntN(4) > 0}
	for range 6 {
		o.Note += pick("please ", "leave ", "parcel ", "door ", "ring ", "twice ", "neighbor ", "gift ", "fragile ")
	}
	o.Address.City = pick("Lisbon", "Osaka", "Nairobi", "Toronto", "Hamburg", "Lima", "Perth", "Tallinn")
	o.Address.Zip = fmt.Sprint(10000 + random.IntN(90000))
	for range 1 + random.IntN(3) {
		o.Items = append(o.Items,
			tableItem{fmt.Sprint("sku-", random.IntN(1e5)), 1 + random.Int32N(5), float64(random.IntN(1e4)) / 100})
	}
	return o
}

// An orderHistory is a topic with a year of orders, and a file with the same values for DuckDB.
type orderHistory struct {
	topic   string
	format  string // json or avro
	records int
	file    string
	mb      float64 // of the values
}

// fill creates h's topic and file, and returns when the records are only in the bucket.
func (r *tablesRun) fill(h *orderHistory) error {
	err := createTopic(r.addr, h.topic, tablePartitions, map[string]*string{"retention.ms": text("-1"),
		"local.retention.bytes": text("1"), "segment.ms": text(fmt.Sprint(100 * tableYear.Milliseconds())),
		"varve.table.json.infer": text("true")})
	if err != nil {
		return err
	}
	h.file = filepath.Join(r.dir, h.topic+"."+h.format)
	file, err := os.Create(h.file)
	if err != nil {
		return err
	}
	defer file.Close()
	out := bufio.NewWriter(file)
	if h.format == "avro" {
		err = r.produceAvro(h, out)
	} else {
		err = r.produce(h, func(o *tableOrder) ([]byte, error) {
			value, err := json.Marshal(o)
			_, _ = out.Write(append(value, '\n')) // Flush returns the error
			return value, err
		})
	}
	if err := errors.Join(err, out.Flush(), r.setTopic(h.topic, "varve.upload.max.age.ms", "1000")); err != nil {
		return err
	}
	return r.awaitOffset(h.topic, tablePartitions, earliestLocal, int64(h.records/tablePartitions))
}

func (r *tablesRun) produceAvro(h *orderHistory, out *bufio.Writer) error {
	schema := avro.MustParse(tableSchema)
	container, err := ocf.NewWriter(out, schema)
	if err != nil {
		return err
	}
	id, err := (&registryRun{full: r.broker, client: http.DefaultClient}).register(h.topic+"-value", tableSchema)
	if err != nil {
		return err
	}
	return errors.Join(r.produce(h, func(o *tableOrder) ([]byte, error) {
		value, err := schema.AppendEncode(binary.BigEndian.AppendUint32(make([]byte, 1, 200), uint32(id)), o)
		return value, errors.Join(err, container.Encode(o))
	}), container.Close())
}

func (r *tablesRun) produce(h *orderHistory, encode func(*tableOrder) ([]byte, error)) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerBatchMaxBytes(256<<10))
	if err != nil {
		return err
	}
	defer client.Close()
	random, result := rand.New(rand.NewPCG(1, 1)), kgo.AbortingFirstErrPromise(client)
	for i := range h.records {
		at := tableYearStart.Add(tableYear / time.Duration(h.records) * time.Duration(i))
		order := newTableOrder(random, at)
		value, err := encode(order)
		if err != nil {
			return err
		}
		h.mb += float64(len(value)) / 1e6
		client.Produce(context.Background(), &kgo.Record{Topic: h.topic, Partition: int32(i % tablePartitions),
			Timestamp: at, Key: fmt.Append(nil, order.Customer), Value: value}, result.Promise())
	}
	return result.Err()
}
