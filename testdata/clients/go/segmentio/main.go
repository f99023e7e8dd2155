// Program segmentio is segmentio's kafka-go.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/scram"

	"clients/contract"
)

var (
	ctx     = context.Background()
	brokers = strings.Split(os.Args[1], ",")
	client  = &kafka.Client{Addr: kafka.TCP(brokers...), Transport: &kafka.Transport{TLS: contract.TLS(), SASL: login()}}
	dialer  = &kafka.Dialer{Timeout: 10 * time.Second, DualStack: true, TLS: contract.TLS(), SASLMechanism: login()} // the default but for security
	writers = map[string]*kafka.Writer{}                                                                             // by how they produce
)

// login returns nil if the brokers want to know nobody.
func login() sasl.Mechanism {
	if contract.User == "" {
		return nil
	}
	mechanism, err := scram.Mechanism(scram.SHA512, contract.User, contract.Password)
	if err != nil {
		panic(err)
	}
	return mechanism
}

func main() {
	contract.Serve(contract.Client{
		Version: contract.Version("github.com/segmentio/kafka-go"),
		Create: func(topic string, partitions, replicas int) error {
			resp, err := client.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{{Topic: topic, NumPartitions: partitions, ReplicationFactor: replicas}}})
			if err != nil {
				return err
			}
			return resp.Errors[topic]
		},
		Describe: describe,
		Delete: func(topic string) error {
			resp, err := client.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{topic}})
			if err != nil {
				return err
			}
			return resp.Errors[topic]
		},
		Produce: produce,
		Read:    read,
		Join:    join,
	})
}

func describe(topic string) (map[int][]int32, error) {
	resp, err := client.Metadata(ctx, &kafka.MetadataRequest{Topics: []string{topic}})
	if err != nil {
		return nil, err
	}
	replicas := map[int][]int32{}
	for _, p := range resp.Topics[0].Partitions {
		replicas[p.ID] = nil
		for _, b := range p.Replicas {
			replicas[p.ID] = append(replicas[p.ID], int32(b.ID))
		}
	}
	return replicas, resp.Topics[0].Error
}

var codecs = map[string]kafka.Compression{"none": 0, "gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}

func produce(topic, how string, records []contract.Record) error {
	codec, ok := codecs[how]
	if !ok {
		return contract.ErrMissing
	}
	if writers[how] == nil {
		// The library keeps for six seconds who leads, and ten attempts, its default, take less: they would not outlast the death of a broker. first-kafka-go has the defaults.
		writers[how] = &kafka.Writer{Addr: client.Addr, Transport: client.Transport, Balancer: &kafka.Hash{}, Compression: codec, RequiredAcks: kafka.RequireAll, BatchTimeout: 10 * time.Millisecond, MaxAttempts: 100}
	}
	var all []kafka.Message
	for _, r := range records {
		all = append(all, kafka.Message{Topic: topic, Key: []byte(r.Key), Value: contract.Null(r.Value), Headers: []kafka.Header{{Key: "from", Value: []byte(r.From)}}})
	}
	return writers[how].WriteMessages(ctx, all...)
}

func read(topic string, from time.Time, n int) ([]contract.Record, error) {
	partitions, err := describe(topic)
	if err != nil {
		return nil, err
	}
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	got := make(chan kafka.Message)
	failed := make(chan error, len(partitions))
	for id := range partitions {
		r := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Dialer: dialer, Topic: topic, Partition: id, MaxWait: 500 * time.Millisecond})
		defer r.Close()
		if err := r.SetOffsetAt(ctx, from); err != nil {
			return nil, err
		}
		go func() {
			for {
				m, err := r.ReadMessage(reading)
				if err != nil {
					failed <- err
					return
				}
				select {
				case got <- m:
				case <-reading.Done():
				}
			}
		}()
	}
	var records []contract.Record
	for len(records) < n {
		select {
		case m := <-got:
			records = append(records, ours(m))
		case err := <-failed:
			return records, err
		}
	}
	return records, nil
}

func join(group, topic string, got func([]contract.Record)) (func() error, error) {
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Dialer: dialer, GroupID: group, Topic: topic, StartOffset: kafka.FirstOffset, MaxWait: 500 * time.Millisecond,
		HeartbeatInterval: 500 * time.Millisecond, SessionTimeout: 10 * time.Second, JoinGroupBackoff: 500 * time.Millisecond})
	fetching, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			m, err := r.FetchMessage(fetching)
			if errors.Is(err, context.Canceled) {
				return
			}
			if err == nil {
				got([]contract.Record{ours(m)})
				err = r.CommitMessages(ctx, m)
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}()
	// The loop ends first: a commit that comes while the reader closes may wait for ever.
	return func() error { stop(); <-done; return r.Close() }, nil
}

func ours(m kafka.Message) contract.Record {
	r := contract.Record{Key: string(m.Key), Value: contract.Text(m.Value), From: "-"}
	for _, h := range m.Headers {
		if h.Key == "from" {
			r.From = string(h.Value)
		}
	}
	return r
}
