//go:build e2e && linux

package memory

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// A client is the work of the i-th client of a load. Clients share their requests and drop what
// they read, because thousands of real ones would not fit into the test's own memory.
type client func(ctx context.Context, i int) error

func batchOf(codec record.Codec, value []byte, idempotent bool) record.Batch {
	b := record.NewBuilder()
	b.Codec = codec
	if idempotent {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = 1, 0, 0
	}
	b.Add(time.Now().UnixMilli(), nil, value)
	return b.Build()
}

// randomBatch returns a batch of just under 1 MB.
func randomBatch(idempotent bool) record.Batch {
	value := make([]byte, mb-100)
	_, _ = rand.Read(value) // never fails
	return batchOf(record.None, value, idempotent)
}

// snappyBlock returns a batch of zeros in one block, as librdkafka sends it.
func snappyBlock(t *testing.T, size int) record.Batch {
	var b kmsg.RecordBatch
	must(t, b.ReadFrom(batchOf(record.None, make([]byte, size), false)))
	b.Records = snappy.Encode(nil, b.Records)
	b.Attributes = int16(record.Snappy)
	b.Length = int32(record.HeaderSize - record.LogOverhead + len(b.Records))
	const crcEnd = 21
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

// connected calls use with a connection that ends with ctx.
func (s *scene) connected(ctx context.Context, use func(net.Conn) error) error {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", s.broker.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()

	// Thousands of buffers of the default size would exhaust the kernel's memory for TCP.
	tcp := c.(*net.TCPConn)
	if err := errors.Join(tcp.SetReadBuffer(128<<10), tcp.SetWriteBuffer(64<<10)); err != nil {
		return err
	}
	return use(c)
}

func encode(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

// send writes a request, and returns the size of the response's body, which comes next.
func send(c net.Conn, request []byte) (int, error) {
	if _, err := c.Write(request); err != nil {
		return 0, err
	}
	var header struct{ Size, CorrelationID int32 }
	err := binary.Read(c, binary.BigEndian, &header)
	return int(header.Size) - 4, err
}

// producer sends requests with the batch for each of some partitions, and expects want for all.
func (s *scene) producer(topic string, b record.Batch, partitions int32, requests int, want error) client {
	return s.repeat(produceRequest(topic, b, 0, partitions), requests, want)
}

// produceRequest has the batch for the partitions [first, end).
func produceRequest(topic string, b record.Batch, first, end int32) []byte {
	to := kmsg.ProduceRequestTopic{Topic: topic}
	for p := first; p < end; p++ {
		to.Partitions = append(to.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: b})
	}
	return encode(&kmsg.ProduceRequest{Version: produceVersion, Acks: -1,
		TimeoutMillis: int32(timeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{to}})
}

func (s *scene) repeat(request []byte, requests int, want error) client {
	return func(ctx context.Context, _ int) error {
		return s.connected(ctx, func(c net.Conn) (err error) {
			for n := 0; n < requests && err == nil; n++ {
				err = produce(c, request, want)
			}
			return err
		})
	}
}

const produceVersion = 7

func produce(c net.Conn, request []byte, want error) error {
	size, err := send(c, request)
	if err != nil {
		return err
	}
	body := make([]byte, size)
	_, err = io.ReadFull(c, body)
	resp := kmsg.ProduceResponse{Version: produceVersion}
	if err := cmp.Or(err, resp.ReadFrom(body)); err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if got := kerr.ErrorForCode(p.ErrorCode); !errors.Is(got, want) {
			return fmt.Errorf("partition %d: %w, want %s", p.Partition, got, fmt.Sprint(want))
		}
	}
	return nil
}

// bulkProducer sends batches of 1 MB. Clients beyond writers retry one idempotent batch, which the
// broker reads, validates and acknowledges like any other. That spares the disk 25 GB.
func (s *scene) bulkProducer(writers int, partitions int32, requests int) client {
	write := s.producer("sink", randomBatch(false), partitions, requests, nil)
	retry := s.producer("sink", randomBatch(true), partitions, requests, nil)
	return func(ctx context.Context, i int) error {
		if i < writers {
			return write(ctx, i)
		}
		return retry(ctx, i)
	}
}

// reader fetches at least two batches of history, from a place of its own. A rate of 0 is no limit.
func (s *scene) reader(maxBytes int32, bytesPerSecond int) client {
	const batches = 2
	return func(ctx context.Context, i int) error {
		return s.connected(ctx, func(c net.Conn) error {
			first := i / historyPartitions * 5 % (historyBatches - batches)
			for offset := first; offset < first+batches; {
				size, err := send(c, fetchRequest(int32(i%historyPartitions), int64(offset), maxBytes))
				if err != nil {
					return err
				}
				if err := discard(c, size, bytesPerSecond); err != nil {
					return err
				}
				offset += size / (mb - 100)
			}
			return nil
		})
	}
}

func fetchRequest(partition int32, offset int64, maxBytes int32) []byte {
	return encode(&kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 50 * mb,
		Topics: []kmsg.FetchRequestTopic{{Topic: "history", Partitions: []kmsg.FetchRequestTopicPartition{
			{Partition: partition, FetchOffset: offset, PartitionMaxBytes: maxBytes}}}}})
}

func discard(c net.Conn, size, bytesPerSecond int) error {
	buf := make([]byte, min(size, 128<<10))
	for size > 0 {
		n, err := io.ReadFull(c, buf[:min(size, len(buf))])
		if err != nil {
			return err
		}
		size -= n
		if bytesPerSecond > 0 {
			pause := time.Duration(n) * time.Second / time.Duration(bytesPerSecond)
			time.Sleep(pause) //lint:allow test-sleep the pace of a slow client, not a synchronization
		}
	}
	return nil
}

// browser loads a page below the console's topics, again if the console says that it is busy.
func (s *scene) browser(page string) client {
	return func(ctx context.Context, _ int) error {
		req, err := http.NewRequestWithContext(ctx, "GET", "http://"+s.broker.HTTP+"/console/topics/"+page, nil)
		if err != nil {
			return err
		}
		for {
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			_, err = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return err
			}
			if resp.StatusCode != http.StatusServiceUnavailable {
				return errors.New(resp.Status)
			}
		}
	}
}

func (s *scene) oversized(ctx context.Context, _ int) error {
	return s.connected(ctx, func(c net.Conn) error {
		if _, err := send(c, append(binary.BigEndian.AppendUint32(nil, 200<<20), make([]byte, mb)...)); err == nil {
			return errors.New("a request of 200 MiB got a response")
		}
		return ctx.Err()
	})
}

func (s *scene) millionPartitions(ctx context.Context, i int) error {
	if _, err := s.admin.CreateTopic(ctx, mb, 1, nil, fmt.Sprint("wide-", i)); !errors.Is(err, kerr.PolicyViolation) {
		return errors.Join(errors.New("want POLICY_VIOLATION"), err)
	}
	return nil
}
