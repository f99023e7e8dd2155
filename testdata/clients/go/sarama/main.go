// Program sarama is IBM's sarama.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"clients/contract"
)

var (
	brokers   = strings.Split(os.Args[1], ",")
	producers = map[string]sarama.SyncProducer{} // by how they produce
)

func main() {
	admin, err := sarama.NewClusterAdmin(brokers, config())
	if err != nil {
		panic(err)
	}
	contract.Serve(contract.Client{
		Version: contract.Version("github.com/IBM/sarama"),
		Create: func(topic string, partitions, replicas int) error {
			return admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: int32(partitions), ReplicationFactor: int16(replicas)}, false)
		},
		Describe: func(topic string) (map[int][]int32, error) {
			topics, err := admin.DescribeTopics([]string{topic})
			if err != nil {
				return nil, err
			}
			replicas := map[int][]int32{}
			for _, p := range topics[0].Partitions {
				replicas[int(p.ID)] = p.Replicas
			}
			return replicas, nil
		},
		Delete:  admin.DeleteTopic,
		Produce: produce,
		Read:    read,
		Copy:    copyCommitted,
		Join:    join,
	})
}

func config() *sarama.Config {
	c := sarama.NewConfig()
	c.Version = sarama.MaxVersion
	c.Producer.Return.Successes = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Producer.Retry.Max = 300
	c.Producer.Retry.Backoff = 100 * time.Millisecond
	c.Metadata.Retry.Max = 100
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	c.Consumer.Offsets.AutoCommit.Enable = false
	c.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	secure(c)
	return c
}

var codecs = map[string]sarama.CompressionCodec{"gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD}

func produce(topic, how string, records []contract.Record) error {
	if how == "commit" || how == "abort" {
		return transact(topic, how == "commit", records)
	}
	if producers[how] == nil {
		c := config()
		c.Producer.Compression = codecs[how]
		if how == "idempotent" {
			c.Producer.Idempotent = true
			c.Net.MaxOpenRequests = 1
		}
		p, err := sarama.NewSyncProducer(brokers, c)
		if err != nil {
			return err
		}
		producers[how] = p
	}
	return send(producers[how], topic, records)
}

func send(p sarama.SyncProducer, topic string, records []contract.Record) error {
	var all []*sarama.ProducerMessage
	for _, r := range records {
		m := &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(r.Key), Headers: []sarama.RecordHeader{{Key: []byte("from"), Value: []byte(r.From)}}}
		if value := contract.Null(r.Value); value != nil {
			m.Value = sarama.ByteEncoder(value)
		}
		all = append(all, m)
	}
	return p.SendMessages(all)
}

func transactional(id string) (sarama.SyncProducer, error) {
	c := config()
	c.Producer.Idempotent = true
	c.Producer.Transaction.ID = id
	c.Net.MaxOpenRequests = 1
	return sarama.NewSyncProducer(brokers, c)
}

func transact(topic string, commit bool, records []contract.Record) error {
	if producers["transactional"] == nil {
		p, err := transactional("sarama")
		if err != nil {
			return err
		}
		producers["transactional"] = p
	}
	p := producers["transactional"]
	if err := p.BeginTxn(); err != nil {
		return err
	}
	if err := send(p, topic, records); err != nil {
		return err
	}
	if commit {
		return p.CommitTxn()
	}
	return p.AbortTxn()
}

func read(topic string, from time.Time, n int) ([]contract.Record, error) {
	client, err := sarama.NewClient(brokers, config())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	consumer, err := sarama.NewConsumerFromClient(client)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	partitions, err := client.Partitions(topic)
	if err != nil {
		return nil, err
	}
	got := make(chan *sarama.ConsumerMessage)
	done := make(chan struct{})
	defer close(done)
	for _, id := range partitions {
		offset, err := client.GetOffset(topic, id, from.UnixMilli())
		if err != nil {
			return nil, err
		}
		p, err := consumer.ConsumePartition(topic, id, offset) // -1, no such record, is the end
		if err != nil {
			return nil, err
		}
		defer p.AsyncClose()
		go func() {
			for m := range p.Messages() {
				select {
				case got <- m:
				case <-done:
				}
			}
		}()
	}
	var records []contract.Record
	for len(records) < n {
		records = append(records, ours(<-got))
	}
	return records, nil
}

func copyCommitted(group, from, to string, n int) ([]contract.Record, error) {
	c := config()
	c.Consumer.IsolationLevel = sarama.ReadCommitted
	g, err := sarama.NewConsumerGroup(brokers, group, c)
	if err != nil {
		return nil, err
	}
	defer g.Close()
	p, err := transactional(group)
	if err != nil {
		return nil, err
	}
	defer p.Close()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	all := &copier{producer: p, group: group, to: to, want: n, done: cancel}
	for ctx.Err() == nil && all.err == nil { // each call is one generation of the group
		if err := g.Consume(ctx, []string{from}, all); err != nil {
			return all.copied, err
		}
	}
	return all.copied, all.err
}

// A copier copies each record in a transaction of its own, from several partitions in turns.
type copier struct {
	producer  sarama.SyncProducer
	group, to string
	done      func()

	mu     sync.Mutex
	want   int
	copied []contract.Record
	err    error
}

// Setup does nothing.
func (*copier) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup does nothing.
func (*copier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim runs until the partition is taken away, or a transaction fails.
func (c *copier) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		if err := c.copy(s, m); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) copy(s sarama.ConsumerGroupSession, m *sarama.ConsumerMessage) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	r := ours(m)
	if c.err = c.producer.BeginTxn(); c.err != nil {
		return c.err
	}
	if c.err = send(c.producer, c.to, []contract.Record{r}); c.err != nil {
		return c.err
	}
	if c.err = c.producer.AddMessageToTxnWithGroupMetadata(m, sarama.NewConsumerGroupMetadataFromSession(s, c.group, nil), nil); c.err != nil {
		return c.err
	}
	if c.err = c.producer.CommitTxn(); c.err != nil {
		return c.err
	}
	c.copied = append(c.copied, r)
	if len(c.copied) == c.want {
		c.done()
	}
	return nil
}

func join(group, topic string, got func([]contract.Record)) (func() error, error) {
	g, err := sarama.NewConsumerGroup(brokers, group, config())
	if err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for { // each call is one generation of the group
			err := g.Consume(context.Background(), []string{topic}, member(got))
			if errors.Is(err, sarama.ErrClosedConsumerGroup) {
				return
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}()
	return func() error { err := g.Close(); <-done; return err }, nil
}

// A member hands over what it gets, from several partitions at the same time.
type member func([]contract.Record)

// Setup does nothing.
func (member) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup does nothing.
func (member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim runs until the partition is taken away.
func (got member) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		got([]contract.Record{ours(m)})
		s.MarkMessage(m, "")
		s.Commit()
	}
	return nil
}

func ours(m *sarama.ConsumerMessage) contract.Record {
	r := contract.Record{Key: string(m.Key), Value: contract.Text(m.Value), From: "-"}
	for _, h := range m.Headers {
		if string(h.Key) == "from" {
			r.From = string(h.Value)
		}
	}
	return r
}
