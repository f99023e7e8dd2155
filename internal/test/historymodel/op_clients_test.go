package historymodel

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// write TOPIC KEYS: the idempotent producer writes a batch to each partition.
var _ = register(operation{name: "write", weight: 10, always: true,
	draw: func(d drawer) []string { return []string{d.topic(live), d.keys()} },
	run:  func(w *world, args []string) { w.writeKeys(&w.idempotent, w.topic(args[0], live), args[1]) }})

// transact PRODUCER TOPIC KEYS: as write, in a transaction that stays open.
var _ = register(operation{name: "transact", weight: 8, always: true,
	draw: func(d drawer) []string { return []string{d.producer(), d.topic(live), d.keys()} },
	run:  func(w *world, args []string) { w.writeKeys(w.producer(args[0]), w.topic(args[1], live), args[2]) }})

// commit PRODUCER and abort PRODUCER end its transaction.
var (
	_ = register(endOperation("commit", committed))
	_ = register(endOperation("abort", aborted))
)

func endOperation(name string, how outcome) operation {
	return operation{name: name, weight: 6, always: true,
		draw: func(d drawer) []string { return []string{d.producer()} },
		run: func(w *world, args []string) {
			p := w.producer(args[0])
			need(p.txn != nil)
			w.end(p, how, false)
		}}
}

func (d drawer) producer() string { return d.w.transactional[d.IntN(len(d.w.transactional))].name }

func (w *world) producer(name string) *producer {
	return w.transactional[slices.IndexFunc(w.transactional[:], func(p *producer) bool { return p.name == name })]
}

// writeKeys gives each record a value that no other one has, so that files can be searched for it.
func (w *world) writeKeys(p *producer, t *topic, keys string) {
	for i := range t.partitions {
		var records []record
		for key := range strings.SplitSeq(keys, ",") {
			key, tombstone := strings.CutPrefix(key, "-")
			r := record{key: key}
			if w.values++; !tombstone {
				r.value = fmt.Sprintf("<value %d>", w.values)
			}
			records = append(records, r)
		}
		w.write(p, t, i, records)
	}
}

// plainGroup commits without transactions. Each transactional producer has a group of its name.
const plainGroup = "plain"

// consume TOPIC: a group commits that it has read all. Like many clients it gives no leader epoch.
var _ = register(operation{name: "consume", weight: 4,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		for i, p := range t.partitions {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group = plainGroup
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: t.name,
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{
					{Partition: int32(i), Offset: p.stable(), LeaderEpoch: -1}}}}
			_, err := coordinate(w.cluster, ofGroup, plainGroup, 8, req,
				func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
			if err != nil {
				failf("an offset cannot be committed: %v", err)
			}
			p.groups[plainGroup] = []int64{p.stable()}
		}
	}})

// transact-consume PRODUCER TOPIC: as consume, in a transaction that stays open.
var _ = register(operation{name: "transact-consume", weight: 3,
	draw: func(d drawer) []string { return []string{d.producer(), d.topic(live)} },
	run: func(w *world, args []string) {
		p, t := w.producer(args[0]), w.topic(args[1], live)
		w.begin(p)
		if !p.bumps {
			_, err := coordinate(w.cluster, ofTransaction, p.name, 3, &kmsg.AddOffsetsToTxnRequest{
				TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: p.txn.group},
				func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
			if err != nil {
				failf("a group cannot be added to a transaction: %v", err)
			}
		}

		for i, part := range t.partitions {
			_, err := coordinate(w.cluster, ofGroup, p.txn.group, p.version(3, 5), &kmsg.TxnOffsetCommitRequest{
				TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: p.txn.group, Generation: -1,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: t.name,
					Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
						{Partition: int32(i), Offset: part.stable(), LeaderEpoch: -1}}}}},
				func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
			if err != nil {
				failf("an offset cannot be committed in a transaction: %v", err)
			}
			p.txn.offsets[part] = part.stable()
		}
	}})
