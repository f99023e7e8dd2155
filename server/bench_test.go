package server

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// BenchmarkRoundTrip is what the server itself costs for one small produce of 1 KiB: a frame from a
// pool, decoding, an answer that comes at once or later.
func BenchmarkRoundTrip(b *testing.B) {
	resp := kmsg.NewPtrProduceResponse()
	rt := kmsg.NewProduceResponseTopic()
	rt.Topic = "wire"
	rt.Partitions = append(rt.Partitions, kmsg.NewProduceResponseTopicPartition())
	resp.Topics = append(resp.Topics, rt)

	for name, r := range map[string]reply{
		"now":   answer(resp),
		"later": later(func(context.Context) reply { return answer(resp) }),
	} {
		b.Run(name, func(b *testing.B) {
			swapProduce(b, func(context.Context, *Server, *request) reply { return r })
			_, addr := startServer(b, Config{})
			repeatRequest(b, addr, produceOf("wire", 1<<10))
		})
	}
}

// BenchmarkRecords is what producing and fetching 1 KiB of records costs a broker, from socket to
// log and back.
func BenchmarkRecords(b *testing.B) {
	m := newMiniature(b, 1, nil)
	id := m.create("t", 1, nil, 1)
	value := make([]byte, 1<<10)
	p := m.leader(id, 0)
	acked(b, p, produce(b, p, string(value)))

	appending := produceOf("t", 0)
	appending.Acks = 1
	appending.Topics[0].Partitions[0].Records = record.NewBuilder().Add(time.Now().UnixMilli(), nil, value).Build()
	reading := fetchOne(id, 0)
	reading.Version = 13
	reading.Topics[0].Partitions[0].PartitionMaxBytes = 1 << 10
	for name, req := range map[string]kmsg.Request{"produce": appending, "fetch": reading} {
		b.Run(name, func(b *testing.B) { repeatRequest(b, m.addr(1), req) })
	}
}

// repeatRequest sends a request again and again. The client does not allocate.
func repeatRequest(b *testing.B, addr string, req kmsg.Request) {
	frame := encode(req, 1)
	c, err := net.Dial("tcp", addr)
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()

	buf := make([]byte, 4<<10)
	b.ReportAllocs()
	b.SetBytes(int64(len(frame)))
	for b.Loop() {
		if _, err := c.Write(frame); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(c, buf[:4]); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(c, buf[:binary.BigEndian.Uint32(buf)]); err != nil {
			b.Fatal(err)
		}
	}
}

// swapProduce serves Produce with handle, whether or not its own file is there.
func swapProduce(b testing.TB, handle func(context.Context, *Server, *request) reply) {
	key := int16(kmsg.Produce)
	old := registry[key]
	registry[key] = &api{key: kmsg.Produce, min: 0, max: 12, served: 3, alias: true, handle: handle}
	b.Cleanup(func() {
		registry[key] = old
		if old == nil {
			delete(registry, key)
		}
	})
}

func produceOf(topic string, size int) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version = 9
	req.Acks = -1
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Records = make([]byte, size)
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}
