package group

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/metadata"
)

// Transactions says whether a producer's transaction runs. Implemented by coordinator/txn.
type Transactions interface {
	// JoinOffsets returns nil if offsets of a group may be a part of the transaction. implied makes
	// them one, and begins a transaction if none runs: the client has not told the coordinator of
	// transactions about them (KIP-890).
	JoinOffsets(ctx context.Context, id string, p metadata.Producer, group string, implied bool) error
}

// Versions of TxnOffsetCommit.
const (
	// abortableCommits is the first one whose clients know TRANSACTION_ABORTABLE.
	abortableCommits = 4
	// impliedCommits is the first one whose clients do not declare offsets (AddOffsetsToTxn).
	impliedCommits = 5
)

// TxnOffsetCommit takes offsets that groups see when the transaction is committed.
func (c *Coordinator) TxnOffsetCommit(ctx context.Context, req *kmsg.TxnOffsetCommitRequest,
	transactions Transactions) *kmsg.TxnOffsetCommitResponse {
	resp, accepted, large := c.sortTransactional(req)
	setCodes(large, kerr.OffsetMetadataTooLarge)
	if len(accepted.codes) == 0 {
		return resp
	}
	if checkGroupID(req.Group) != nil {
		setCodes(accepted.codes, kerr.InvalidGroupID)
		return resp
	}

	// The coordinator of the transaction has to know of the offsets. Otherwise late ones could be
	// committed with the next transaction.
	producer := metadata.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	err := transactions.JoinOffsets(ctx, req.TransactionalID, producer, req.Group, req.Version >= impliedCommits)
	if errors.Is(err, kerr.TransactionAbortable) && req.Version < abortableCommits {
		err = kerr.InvalidTxnState
	}

	if err != nil {
		setCodes(accepted.codes, c.shell.Code(err))
		return resp
	}

	reply := coordinator.NewReply[goneTopics]()
	c.shell.Send(req.Group, commitEvent{reply: reply, memberID: req.MemberID, instanceID: req.InstanceID,
		generation: req.Generation, newer: true, offsets: accepted.offsets, producer: &producer}, reply)

	_, refusal := reply.Wait(ctx)
	if refusal == kerr.GroupIDNotFound || refusal == kerr.StaleMemberEpoch {
		refusal = kerr.IllegalGeneration // the client knows no other name for it
	}

	setCodes(accepted.codes, refusal)
	return resp
}

// sortTransactional is sortOffsets for a transaction.
func (c *Coordinator) sortTransactional(req *kmsg.TxnOffsetCommitRequest) (resp *kmsg.TxnOffsetCommitResponse,
	accepted committable, large []*int16) {
	image := c.cfg.Image()
	resp = kmsg.NewPtrTxnOffsetCommitResponse()
	for _, t := range req.Topics {
		answer := kmsg.NewTxnOffsetCommitResponseTopic()
		answer.Topic = t.Topic

		// accepted and large point into this slice, so it must not grow.
		answer.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		topic := image.ByName[t.Topic]

		for i, p := range t.Partitions {
			answer.Partitions[i].Partition = p.Partition
			code := &answer.Partitions[i].ErrorCode
			switch {
			case !topic.IsVisible(), p.Partition < 0, int(p.Partition) >= len(topic.Partitions):
				*code = kerr.UnknownTopicOrPartition.Code
			case c.isTooLarge(p.Metadata):
				large = append(large, code)
			default:
				accepted.codes = append(accepted.codes, code)
				accepted.offsets = append(accepted.offsets, metadata.OffsetCommit{GroupID: req.Group,
					Offset: metadata.Offset{
						TopicPartition: metadata.TopicPartition{TopicID: topic.ID, Partition: p.Partition},
						Offset:         p.Offset,
						LeaderEpoch:    p.LeaderEpoch,
						Metadata:       valueOf(p.Metadata),
					}})
			}
		}
		resp.Topics = append(resp.Topics, answer)
	}
	return resp, accepted, large
}

// A transactionEffect writes offsets that the group allows beside its own ones, where they wait for
// the end of the transaction, and then answers. Of two offsets of one partition the later one
// counts, also if the connection of the earlier one's client broke while it was on its way.
type transactionEffect struct {
	reply    *coordinator.Reply[goneTopics]
	producer metadata.Producer
	offsets  []metadata.OffsetCommit
}

func (e transactionEffect) carryOut(c *Coordinator, s *shard, group string) {
	open := &c.commits.open[s.Index]
	earlier := coordinator.NewReply[nothing]()
	receipt, waits := open.addBeside(s, group, e.producer.ID, earlier)
	if waits {
		c.commits.hurry(s)
	}

	// Of two offsets of a partition the one must stay that was sent last. Otherwise the group
	// would process again what it has committed.
	s.Go(func(ctx context.Context) {
		var err *kerr.Error
		if waits {
			_, err = earlier.Wait(ctx)
		}
		if err == nil {
			err = c.tryWrite(func(ctx context.Context) error {
				return c.cfg.Store.CommitTransactionOffsets(ctx, s.Index, s.Epoch, e.producer, e.offsets)
			})
		}
		if err == kerr.CoordinatorNotAvailable && ctx.Err() == nil {
			err = kerr.CoordinatorLoadInProgress // see refuseLate
		}
		answered[goneTopics]{to: e.reply}.giveUnless(err)
		open.markAnswered(receipt)
	})
}

// undecided returns the partitions for which the group has offsets in transactions that are not
// decided.
func (c *Coordinator) undecided(ctx context.Context, group string) (map[metadata.TopicPartition]bool, error) {
	pending, err := c.cfg.Store.PendingOffsets(ctx, group)
	if err != nil {
		return nil, err
	}
	set := map[metadata.TopicPartition]bool{}
	for _, tp := range pending {
		set[tp] = true
	}
	return set, nil
}

// refuseUndecided takes back the offsets of partitions that a transaction is about to change
// (KIP-447).
func refuseUndecided(image *metadata.Image, topics []kmsg.OffsetFetchResponseGroupTopic,
	undecided map[metadata.TopicPartition]bool) {
	if len(undecided) == 0 {
		return
	}
	for _, t := range topics {
		// An answer names topics by id or by name, as the request did.
		id := t.TopicID
		if named := image.ByName[t.Topic]; named != nil {
			id = named.ID
		}

		for i, p := range t.Partitions {
			if undecided[metadata.TopicPartition{TopicID: id, Partition: p.Partition}] {
				// Kafka's answer shows nothing of an offset that is about to change.
				t.Partitions[i].Offset = -1
				t.Partitions[i].LeaderEpoch = -1
				t.Partitions[i].Metadata = new("")
				t.Partitions[i].ErrorCode = kerr.UnstableOffsetCommit.Code
			}
		}
	}
}
