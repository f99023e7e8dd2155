package replica

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// Partition is one replica: the shell around its machine. Its mutex is held by everyone who writes
// to the log or has the replica change its role, and nothing slow happens under it. Readers need no
// lock: role and high watermark are published after every event.
type Partition struct {
	key     metadata.TopicPartition
	topic   string
	manager *Manager
	acks    leaderAcks

	want    atomic.Pointer[wanted]
	work    sync.Mutex              // held by the goroutine that brings the partition to what is wanted
	fetcher *fetcher                // copies the partition from its leader, nil: none does; guarded by work
	pause   time.Duration           // before the log is tried again, 0: it is in order; guarded by work
	refused map[*commitlog.Dir]bool // directories in which the log could not be made; guarded by work
	moved   bool                    // the log is in another directory than Postgres was told; guarded by work
	waiting atomic.Bool             // a goroutine waits for the end of the pause, to try it again
	yields  atomic.Bool             // a goroutine has another broker lead the partition

	log     atomic.Pointer[commitlog.Log] // nil until it is open; replaced when a move ends
	left    atomic.Pointer[commitlog.Log] // the old log while a move ends, nil: none does
	moving  moving
	cfg     atomic.Pointer[config.Topic]
	role    atomic.Pointer[role] // the machine's; tell writes it
	hw      atomic.Int64         // the machine's, too; unlockMachine writes it
	failed  atomic.Pointer[error]
	removed atomic.Bool
	traffic Traffic
	watch   watchers
	hold    *removedHold // of the isrWriter's goroutine; nil: no move has waited

	inherited    atomic.Pointer[inherited]
	bucketInSync atomic.Bool // as the last leader here had it; unlockMachine writes it

	mu sync.Mutex

	machine struct {
		sync.Mutex // a leaf: nothing that waits is called under it
		machine
	}
}

// wanted is what the image says of a partition.
type wanted struct {
	state      *metadata.Partition
	config     *config.Topic
	firstEpoch int32 // see metadata.Topic.FirstEpochs
}

// Key returns the partition's identity.
func (p *Partition) Key() metadata.TopicPartition { return p.key }

// Topic returns the topic's name.
func (p *Partition) Topic() string { return p.topic }

// Config returns the topic's effective configuration.
func (p *Partition) Config() *config.Topic { return p.cfg.Load() }

// Log returns the log; only its reader methods may be called.
func (p *Partition) Log() *commitlog.Log { return p.log.Load() }

// dir is the log directory that the log is in. REQUIRES: the log was opened.
func (p *Partition) dir() *commitlog.Dir { return p.log.Load().Dir() }

// name is that of the log's directory.
func (p *Partition) name() string { return fmt.Sprintf("%s-%d", p.topic, p.key.Partition) }

// LeaderEpoch returns the leader epoch that this replica has taken up, -1 before the first.
func (p *Partition) LeaderEpoch() int32 { return p.role.Load().epoch }

// Leading reports whether this replica leads.
func (p *Partition) Leading() bool { return p.role.Load().serves() }

// OthersCount reports whether replicas on other brokers are in sync or eligible, too: they have all
// that was committed, whether their brokers live or not.
func (p *Partition) OthersCount() bool {
	return metadata.Dispensable(p.want.Load().state, p.manager.cfg.Self)
}

// Replaced reports whether another broker leads by now although no image has said so (see
// Config.Replaced). Nobody would acknowledge what this replica takes, so producers had better look
// for the other one. A replica that alone has all records stays the leader: nobody can take over.
func (p *Partition) Replaced() bool {
	replaced := p.manager.cfg.Replaced
	return replaced != nil && replaced() && p.OthersCount()
}

// CheckLeader is Kafka's order of epoch checks on a read: FENCED_LEADER_EPOCH,
// UNKNOWN_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER. A negative epoch stands for "not given".
func (p *Partition) CheckLeader(currentLeaderEpoch int32) error {
	r := p.role.Load()
	switch {
	case currentLeaderEpoch >= 0 && currentLeaderEpoch < r.epoch:
		return kerr.FencedLeaderEpoch
	case currentLeaderEpoch >= 0 && currentLeaderEpoch > r.epoch:
		return kerr.UnknownLeaderEpoch
	case !r.serves():
		return kerr.NotLeaderForPartition
	}
	return nil
}

// CheckReader is CheckLeader for a reader that may be content with a follower (KIP-392).
func (p *Partition) CheckReader(currentLeaderEpoch int32, follower bool) error {
	err := p.CheckLeader(currentLeaderEpoch)
	r := p.role.Load()
	if follower && errors.Is(err, kerr.NotLeaderForPartition) && r.leader != metadata.NoBroker && !r.isPartial {
		return nil
	}
	return err
}

// Caught reports whether the high watermark of a new leader has reached the beginning of its leader
// epoch. Until then it may lie below the one that clients know from the leader before (KIP-207).
func (p *Partition) Caught() bool { return p.hw.Load() >= p.role.Load().epochStart }

// Offsets are read one after another, while the log goes on. They are in order all the same:
// LogStart <= LastStable <= HighWatermark <= End.
type Offsets struct {
	LogStart, LocalStart, LastStable, HighWatermark, End int64
}

// Offsets samples the partition's offsets.
func (p *Partition) Offsets() Offsets {
	l := p.log.Load()
	o := Offsets{LogStart: l.LogStart(), LocalStart: l.LocalStart()}
	o.HighWatermark = max(p.hw.Load(), o.LogStart)
	o.LastStable = max(l.LastStable(o.HighWatermark), o.LogStart)
	o.End = max(l.End(), o.HighWatermark)
	return o
}

// Append appends a validated batch as the leader. b is stamped in place and not retained. Errors
// are NOT_LEADER_OR_FOLLOWER, with acks -1 NOT_ENOUGH_REPLICAS, KAFKA_STORAGE_ERROR, and what the
// log says of the batch's sequence.
func (p *Partition) Append(b record.Batch, acks int16, now time.Time) (commitlog.Appended, error) {
	return p.AppendScanned(b, -1, acks, now)
}

// AppendScanned is Append with the minTimestamp of commitlog.Log.AppendScanned.
func (p *Partition) AppendScanned(b record.Batch, minTimestamp int64, acks int16,
	now time.Time) (commitlog.Appended, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.appendLocked(b, minTimestamp, acks, now)
}

// appendLocked is AppendScanned. REQUIRES: p.mu.
func (p *Partition) appendLocked(b record.Batch, minTimestamp int64, acks int16,
	now time.Time) (commitlog.Appended, error) {
	r := p.role.Load()
	if !r.leads() {
		return commitlog.Appended{}, kerr.NotLeaderForPartition
	}

	if err := cmp.Or(p.checkWritable(r.epoch), p.checkPath()); err != nil {
		return commitlog.Appended{}, err
	}

	// The check comes before the append. So a producer can send a refused batch again
	// without leaving a duplicate.
	if need, have := p.minISR(); (acks == -1 || acks == 1 && p.viaBucket()) && have < need {
		return commitlog.Appended{}, kafkaerr.New(kerr.NotEnoughReplicas, "%s-%d has %d in-sync replicas of %d",
			p.topic, p.key.Partition, have, need)
	}

	done, err := p.log.Load().AppendScanned(b, minTimestamp, r.epoch, now)
	// With a duplicate the log has not grown. Followers that have it all do not ask again for that,
	// and would count as behind.
	if err == nil && !done.Duplicate && !r.alone {
		p.notifyAppended(now)
	}
	return done, err
}

// Acked reports whether everything below end, which was appended in leaderEpoch, is acknowledged.
// With acks 1 that takes this broker's disk, unless it is stopping or has to wait for the bucket,
// and else the high watermark. An error says why it never will be: when another broker has led since
// then, other records may be at those offsets.
func (p *Partition) Acked(end int64, acks int16, leaderEpoch int32) (bool, error) {
	reached := p.hw.Load() >= end
	if acks == 1 && !p.awaitsBucket() && !p.manager.stopping.Load() && p.acks.try(end) {
		reached = p.log.Load().Durable() >= end
	}

	r := p.role.Load() // after the offsets, which were reached in this role or in an earlier one
	leads := r.leads() && r.since <= leaderEpoch
	failure := p.failed.Load()
	switch {
	case reached && leads:
		return true, nil
	case failure != nil:
		return false, *failure
	case !leads:
		return false, kerr.NotLeaderForPartition
	}
	return false, nil
}

// ClientError gives every error a Kafka code: KAFKA_STORAGE_ERROR if it has none.
func ClientError(err error) error {
	var k *kerr.Error
	if err == nil || errors.As(err, &k) {
		return err
	}
	return kafkaerr.New(kerr.KafkaStorageError, "%w", err)
}

// SetLogStart raises the log start after Postgres has it.
func (p *Partition) SetLogStart(offset int64) error {
	p.mu.Lock()
	err := p.log.Load().SetLogStart(offset)
	p.mu.Unlock()
	p.manager.waiters.Touch(p.key)
	return err
}

// Trim drops sealed local segments that end at or below offset (and at or below the high
// watermark). Appends go on meanwhile.
func (p *Partition) Trim(offset int64) (segments int, bytes int64, err error) {
	return p.log.Load().DeleteBefore(min(offset, p.hw.Load()))
}

// RollIfDue seals a quiet active segment (varve.upload.max.age.ms).
func (p *Partition) RollIfDue(now time.Time, maxAge time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := p.log.Load().RollIfDue(now, maxAge)
	return err
}

// fail takes the partition out of service; err is what clients get.
func (p *Partition) fail(err error) {
	p.failed.CompareAndSwap(nil, &err)
	_, _ = p.step(failedEvent{}) // which changes no log
	p.manager.waiters.Touch(p.key)
}
