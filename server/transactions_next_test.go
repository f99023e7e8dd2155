package server

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A rawProducer makes transactions over both partitions of "wire". It repeats no request, so any
// error fails the test. Clients would hide those that are retriable.
type rawProducer struct {
	t      *testing.T
	conn   *peer
	renews bool // it takes an epoch for each transaction

	id       int64
	epoch    int16
	sequence int32
}

func (p *rawProducer) transact(what string, commit bool) {
	if !p.renews {
		p.declare(what)
	}
	p.produce(what)
	p.end(what, commit)
}

func (p *rawProducer) declare(what string) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID = "raw"
	req.ProducerID = p.id
	req.ProducerEpoch = p.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "wire", Partitions: []int32{0, 1}}}
	for _, added := range ask[*kmsg.AddPartitionsToTxnResponse](p.conn, req, 3).Topics[0].Partitions {
		checkCode(p.t, what+": AddPartitionsToTxn", added.ErrorCode, nil, nil)
	}
}

func (p *rawProducer) produce(what string) {
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = new("raw")
	req.Acks = -1
	req.TimeoutMillis = 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "wire", Partitions: []kmsg.ProduceRequestTopicPartition{
		{Partition: 0, Records: transactionalBatch(producerOf(p.id, p.epoch), p.sequence)},
		{Partition: 1, Records: transactionalBatch(producerOf(p.id, p.epoch), p.sequence)}}}}
	p.sequence++

	version := int16(9)
	if p.renews {
		version = 12
	}
	for _, written := range ask[*kmsg.ProduceResponse](p.conn, req, version).Topics[0].Partitions {
		checkCode(p.t, what+": Produce", written.ErrorCode, nil, nil)
	}
}

func (p *rawProducer) end(what string, commit bool) {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = "raw"
	req.ProducerID = p.id
	req.ProducerEpoch = p.epoch
	req.Commit = commit
	if !p.renews {
		checkCode(p.t, what+": EndTxn", ask[*kmsg.EndTxnResponse](p.conn, req, 3).ErrorCode, nil, nil)
		return
	}

	resp := ask[*kmsg.EndTxnResponse](p.conn, req, 5)
	checkCode(p.t, what+": EndTxn", resp.ErrorCode, nil, nil)
	p.epoch = resp.ProducerEpoch
	p.sequence = 0
}

// TestNextTransactionBeginsAtOnce: a producer begins each transaction as soon as the last one is
// decided, in the same partitions. It never hears CONCURRENT_TRANSACTIONS, nor any other error.
func TestNextTransactionBeginsAtOnce(t *testing.T) {
	t.Parallel()
	for name, renews := range map[string]bool{"an epoch for each transaction": true, "the same epoch": false} {
		t.Run(name, func(t *testing.T) {
			s, addr := transactionServerWith(t, func(*Config) {})
			own := initTransactional(t, s, "raw", 60_000, 5)
			p := &rawProducer{t: t, conn: dial(t, addr), renews: renews, id: own.ProducerID, epoch: own.ProducerEpoch}
			for i := 0; i < 50 && !t.Failed(); i++ {
				p.transact(fmt.Sprintf("transaction %d", i), i%4 != 3)
			}
		})
	}
}
