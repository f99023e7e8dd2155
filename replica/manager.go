package replica

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/base/memory"
	"varve/internal/base/purgatory"
	"varve/internal/base/reserve"
	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/replication/bucketpath"
	"varve/internal/table"
	"varve/metadata"
)

// Store is what the manager writes to the metadata. Implemented by internal/store/postgres. What is said
// of this broker's own logs fails with STALE_BROKER_EPOCH if another process has registered as this
// broker since epoch.
type Store interface {
	// AssignDirs records where replicas are kept; index i of the result belongs to assignment i.
	AssignDirs(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
		assignments []metadata.DirAssignment) ([]error, error)
	SetRecovered(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32) error
	// RaiseLeaderEpoch begins a leader epoch above known, which the leader's log has, with the same
	// leader.
	RaiseLeaderEpoch(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch,
		known int32) error
	// LogLost records that the replica's log is gone although its directory is online.
	LogLost(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, epoch metadata.BrokerEpoch) error
}

// LackStore is what a Store has to be as well when partitions have more than one replica.
// Implemented by internal/store/postgres.
type LackStore interface {
	// LogLacks records that the replica's log lacks records that it had acknowledged. It leaves the
	// in-sync and the eligible replicas, unless it is the only one that counts, and leads no more.
	LogLacks(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, epoch metadata.BrokerEpoch) error
}

// YieldStore is a Store that can give a single partition to another broker. Implemented by
// internal/store/postgres.
type YieldStore interface {
	// YieldPartition has another broker lead tp, if one is in sync. It changes nothing unless self
	// leads tp in leaderEpoch.
	YieldPartition(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32) error
}

// Restorer rebuilds a partition from the bucket after an unclean election. Implemented by tiering.
type Restorer interface {
	// Restored returns where the live segments of tp end and the producer snapshot and leader
	// epochs at that point. end is 0 with no error when nothing is live.
	Restored(ctx context.Context, tp metadata.TopicPartition) (end int64, epochs []commitlog.EpochEntry,
		producerSnapshot []byte, err error)
	// StateAt returns the first offset at or above offset at which a live segment ends, and the
	// leader epochs and the producer snapshot there. If no live segment has the record before
	// offset, it returns offset and nothing else.
	StateAt(ctx context.Context, tp metadata.TopicPartition, offset int64) (at int64, epochs []commitlog.EpochEntry,
		producerSnapshot []byte, err error)
}

// Config of a Manager. Dialer, ISR and Epoch are needed as soon as a partition has a second
// replica.
type Config struct {
	Self   metadata.BrokerID
	Dirs   []*commitlog.Dir
	Broker func() *config.Broker // current, dynamic settings included
	// Topic resolves a topic's overrides; nil: Broker().Topic.
	Topic  func(overrides map[string]string) *config.Topic
	Store  Store
	ISR    ISRStore
	Dialer Dialer
	Epoch  func() metadata.BrokerEpoch // of this broker's registration
	// Replaced returns true while the cluster goes on without this broker, which cannot renew its
	// image. Nil: that never happens.
	Replaced func() bool
	// Now is Postgres' time, by which compaction tells the age of records. sure is false while that
	// clock or this broker's may be wrong. Nil: this broker's clock is right.
	Now func() (now time.Time, sure bool)
	// OnLead is called before a partition leads in a new epoch. It may be nil, and must not block.
	OnLead func(metadata.TopicPartition)
	// EndOrphans sets the Outcome of the transactions that are open in a log which may have missed
	// markers. idle is for how long that was not written. Undecided leaves one open. Nil: all stay so.
	EndOrphans func(ctx context.Context, open []metadata.CutTransaction, idle time.Duration) error
	// Suspect is called with brokers that refuse or break a connection, or do not answer. It may be
	// nil, and must not block.
	Suspect    func(metadata.BrokerID)
	Restorer   Restorer // nil without a bucket
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// Memory bounds the fetches of followers, and compaction. Nil: only their settings do.
	Memory *memory.Budget
	// Disk makes room for compaction, and for logs that move. Nil: they have what is free.
	Disk *reserve.Ledger
	// Hub is shared with the tier, for replication through the bucket. Nil: followers read nothing from there.
	Hub *bucketpath.Hub
	// Converted tells compaction which tombstones a latest-value table still needs. Nil: none.
	Converted func(context.Context, metadata.TopicPartition) (table.Converted, error)
}

// openers is how many logs are opened in one directory at a time.
const openers = 8

// opening is for the logs of one directory that are being opened: a disk that hangs holds up its
// own logs only.
type opening struct {
	logs  atomic.Int32 // how many are being opened, or wait for a slot
	slots slots
}

// Pauses before a log that cannot be opened is tried again: it may have to be recovered each time.
const (
	leastOpenPause = 100 * time.Millisecond
	mostOpenPause  = 30 * time.Second
)

// Manager owns every Partition of this broker and follows the metadata image.
type Manager struct {
	cfg       Config
	metrics   *metrics
	store     completeStore  // cfg.Store
	restorer  TieredRestorer // cfg.Restorer; nil without a bucket
	rebuilder rebuilder      // cfg.Restorer; nil without a bucket
	waiters   purgatory.Purgatory[metadata.TopicPartition]

	elsewhere Traffic // of requests for partitions that are not here

	image      atomic.Pointer[metadata.Image]
	partitions atomic.Pointer[map[metadata.TopicPartition]*Partition] // replaced by Apply only

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	opening map[*commitlog.Dir]*opening // of each directory

	restoring, rewriting slots // for followers' logs: to read from the bucket, and to be cut or begun anew

	leaderQuota, followerQuota quota // of throttled replication
	moveQuota                  quota // of moves between log directories
	balanceOut, balanceIn      quota // of the planner's moves

	tierFailed atomic.Pointer[time.Time] // when askTier has failed last

	wishes        wishes
	stopping      atomic.Bool // by the image: the next leaders must have what is acknowledged from now on
	bucketMayJoin atomic.Bool // by the image: see facts

	isr      *isrWriter
	writers  writers
	fetchers struct {
		sync.Mutex
		byID map[fetcherID]*fetcher
	}
	applied bool // the first image was applied; of Apply's goroutine, as the next one
	deposed bool // another process is registered as this broker
	cleaner *cleaner
	marks   *checkpointer
	// dropping has the logs that are being removed, by name and by partition. A channel is closed
	// when the log is gone. Of Apply's goroutine.
	dropping map[string]chan struct{}
}

// NewManager returns a manager without partitions.
func NewManager(cfg Config) *Manager {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Epoch == nil {
		cfg.Epoch = func() metadata.BrokerEpoch { return 0 }
	}
	if cfg.Now == nil {
		cfg.Now = func() (time.Time, bool) { return time.Now(), true }
	}
	if cfg.Topic == nil {
		cfg.Topic = func(o map[string]string) *config.Topic { return cfg.Broker().Topic(o) }
	}
	if cfg.Memory == nil {
		cfg.Memory = &memory.Budget{}
	}
	if cfg.Hub == nil {
		cfg.Hub = &bucketpath.Hub{Changed: jobs.NewSignal()}
	}

	m := &Manager{cfg: cfg, metrics: newMetrics(cfg.Registerer), opening: map[*commitlog.Dir]*opening{},
		restoring: newSlots(), rewriting: newSlots(), dropping: map[string]chan struct{}{},
		store: adaptStore(cfg.Store), restorer: adaptRestorer(cfg.Restorer), rebuilder: adaptRebuilder(cfg.Restorer)}
	m.adaptISR()
	for _, d := range cfg.Dirs {
		m.opening[d] = &opening{slots: make(slots, openers)}
		d.AroundPublish(m.waiters.Batch)
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.image.Store(&metadata.Image{})
	m.partitions.Store(&map[metadata.TopicPartition]*Partition{})

	transactions := newOpenTransactions(m)
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(newCollector(m), transactions)
	}
	m.running.Go(transactions.run)

	m.fetchers.byID = map[fetcherID]*fetcher{}

	// Each task has its own goroutine: one that waits for Postgres or a disk holds up no other.
	m.isr = newISRWriter(m)
	m.running.Go(m.isr.run)
	m.running.Go(m.isr.keepAdvancing)
	m.writers = newWriters(m)
	m.marks = newCheckpointer(m)
	for _, d := range cfg.Dirs {
		m.running.Go(func() { m.marks.run(d) })
	}
	m.cleaner = newCleaner(m)
	m.running.Go(m.cleaner.run)
	m.running.Go(scrubber{m}.run)
	return m
}

// Apply brings the partitions to what im says: opens, starts leading, stops, deletes. Called by one
// goroutine, in version order, which ends before Close. Slow work (opening, restoring, Postgres)
// runs behind it.
func (m *Manager) Apply(im *metadata.Image) {
	was := m.image.Load()
	d := m.compare(was, im)
	m.adopt(d)
	forgotten := m.applied && im.Regressions != was.Regressions // the database has lost commits since was

	if !m.applied {
		// The broker has just started. Its disks may have logs whose replicas were taken
		// away while it was down, and copies that a move had not finished.
		m.applied = true
		m.setAside(im)
		m.resumeMoves(im)
	}

	m.bucketMayJoin.Store(im.CheckLevel(feature.BucketInSync) == nil)
	m.image.Store(im)
	own := im.Brokers[m.cfg.Self]
	m.stopping.Store(own != nil && own.InShutdown)
	if m.deposed {
		d.changed = m.reinstate()
	}
	if !slices.EqualFunc(liveBrokers(was), liveBrokers(im), func(a, b metadata.Broker) bool {
		return a.ID == b.ID && a.Epoch == b.Epoch
	}) || !reflect.DeepEqual(unwritable.In(was), unwritable.In(im)) {
		m.isr.enqueueShort() // a replica may have caught up before its broker was live, or could write
	}

	// Partitions that are gone come first. A topic that was deleted and made again waits
	// below until the directory of its old log is free.
	for _, p := range d.gone {
		m.startDrop(p, forgotten)
	}
	for _, p := range d.changed {
		// A deleted topic of the same name may still have the directory. And a restored topic gets
		// its log back, perhaps under another name.
		namesake := m.dropping[p.name()]
		itself := m.dropping[p.key.String()]
		m.running.Go(func() {
			await(namesake, itself)
			m.reconcile(p)
		})
	}
}

// Deposed gives up all leaderships at once: the metadata shows another process registered as this
// broker, with a later broker epoch. From now on nothing is acknowledged, and producers that wait
// get NOT_LEADER_OR_FOLLOWER, which sends them to the right one. The next Apply ends it: it is to
// be called only with images that show this process's own registration. Called on the goroutine of
// Apply. It does not block, and may be repeated.
func (m *Manager) Deposed() {
	if m.deposed {
		return
	}

	m.deposed = true
	m.cfg.Logger.Error("another process is registered as this broker",
		"hint", "give each broker a node.id of its own")

	for _, p := range *m.partitions.Load() {
		p.depose()
	}
}

// reinstate ends what Deposed began. It returns all partitions: each may lead again.
func (m *Manager) reinstate() []*Partition {
	m.deposed = false
	var all []*Partition
	for _, p := range *m.partitions.Load() {
		p.reinstate()
		all = append(all, p)
	}
	return all
}

// shownEpoch returns the broker epoch that the latest image shows for this broker. A process that
// has just registered again has a later one, and still follows whom an old image says. It must not
// count as in sync there: another process was this broker meanwhile, perhaps on a copy of the disk
// that has less. Nor must it tell Postgres of its logs before it has seen what that one has told.
func (m *Manager) shownEpoch() metadata.BrokerEpoch {
	if own := m.image.Load().Brokers[m.cfg.Self]; own != nil {
		return own.Epoch
	}
	return m.cfg.Epoch()
}

// difference is what a new image changes for this broker's replicas.
type difference struct{ come, changed, gone []*Partition }

// compare returns the replicas that come, change or go between the images was and im. It also
// stores in each replica that stays or comes what im wants of it (see compareTopic).
//
// compare skips the topics that both images share, unless the brokers' settings have changed:
// every topic may depend on these.
func (m *Manager) compare(was, im *metadata.Image) (d difference) {
	here := *m.partitions.Load()
	all := !reflect.DeepEqual(was.BrokerConfigs, im.BrokerConfigs)
	for id, t := range im.Topics {
		if old := was.Topics[id]; old != t || all {
			m.compareTopic(&d, here, old, t)
		}
	}

	// Some settings of a log are only the broker's. compareTopic does not see them change, so every
	// open log gets its settings again here.
	if all {
		for _, p := range here {
			if l := p.log.Load(); l != nil {
				l.SetConfig(m.logConfig(p.want.Load().config))
			}
		}
	}

	for id, old := range was.Topics {
		if im.Topics[id] == nil {
			for _, state := range old.Partitions {
				if p := here[state.TopicPartition]; p != nil {
					d.gone = append(d.gone, p)
				}
			}
		}
	}
	return d
}

// compareTopic adds to d what t changes. old is the same topic in the image before, nil: it was not
// there.
func (m *Manager) compareTopic(d *difference, here map[metadata.TopicPartition]*Partition, old, t *metadata.Topic) {
	cfg := m.cfg.Topic(t.Configs)
	for i, state := range t.Partitions {
		p := here[state.TopicPartition]
		placed := slices.Contains(state.Replicas, m.cfg.Self)
		if p != nil && (!placed || p.topic != t.Name) {
			d.gone = append(d.gone, p)
			p = nil // with another name, the topic was deleted and restored
		}
		if !placed {
			continue
		}

		if p == nil {
			p = m.newPartition(t.Name, state.TopicPartition)
			d.come = append(d.come, p)
		} else if w := p.want.Load(); old != nil && i < len(old.Partitions) && old.Partitions[i] == state &&
			*w.config == *cfg {
			continue // neither the partition nor the topic's configuration has changed
		}

		// Each changed partition costs a goroutine that reconciles it. So a change that
		// does not concern this replica is only remembered.
		if w := p.want.Swap(&wanted{state, cfg, t.FirstEpoch(state.Partition)}); w == nil || !same(w, state, cfg) {
			p.cfg.Store(cfg)
			d.changed = append(d.changed, p)
		}
	}
}

// adopt publishes the partitions that are here from now on.
func (m *Manager) adopt(d difference) {
	if len(d.come)+len(d.gone) == 0 {
		return
	}

	// Requests read the map without a lock, so Apply replaces it and never changes it.
	next := maps.Clone(*m.partitions.Load())
	for _, p := range d.gone {
		delete(next, p.key)
	}
	for _, p := range d.come {
		next[p.key] = p
	}
	m.partitions.Store(&next)
}

// setAside moves logs away that belong to no replica of this broker, and second copies of those
// that do. They are left over from a time when their directory was missing.
func (m *Manager) setAside(im *metadata.Image) {
	homes := map[string]*commitlog.Dir{}
	homeless := map[metadata.TopicPartition]bool{}
	incomplete := false // a log is not where it was
	for _, p := range *m.partitions.Load() {
		state := p.want.Load().state
		home := m.home(p.name(), state)
		homes[p.name()] = home
		homeless[p.key] = home == nil
		assigned, counts := m.assigned(state)
		incomplete = incomplete || home == nil && counts && m.has(assigned)
	}

	// A topic was restored under another name, perhaps, and its log still has the old one, which is
	// that of another topic by now.
	if incomplete {
		for _, p := range *m.partitions.Load() {
			if err := m.makeWay(p.name(), p.key.TopicID); err != nil {
				m.cfg.Logger.Error("stray logs could not be moved aside", "log", p.name(), "error", err)
			}
		}
	}

	// A topic that does not exist may be restored, or was restored already under another name. Then
	// its log is needed.
	orphan := func(log commitlog.KeptLog) bool {
		tp := metadata.TopicPartition{TopicID: log.TopicID, Partition: log.Partition}
		return im.Partition(tp) == nil || homeless[tp]
	}

	takeovers := sync.OnceValue(m.takeoverEpochs)
	for _, d := range m.cfg.Dirs {
		belongs := func(name string) bool {
			home, ours := homes[name]
			// Without a home the log that counts is lost, and this one may be all that is left.
			return ours && (home == d || home == nil)
		}
		notRemoved := d.RemoveUnopened(belongs,
			func(log commitlog.KeptLog, epoch int32) bool { return m.isReplaced(im, log, epoch, takeovers()) })
		_, notMoved := d.SetAside(belongs, orphan)
		if err := errors.Join(notRemoved, notMoved); err != nil {
			m.cfg.Logger.Error("stray logs could not be moved aside", "dir", d.Path(), "error", err)
		}
	}
}

// isReplaced reports whether a log that ends in leader epoch epoch can go, as it would have on a
// running broker. Where the controller replaces replicas unasked, no operator knows of such logs.
func (m *Manager) isReplaced(im *metadata.Image, log commitlog.KeptLog, epoch int32,
	takeovers map[metadata.TopicPartition]int32) bool {
	p := im.Partition(metadata.TopicPartition{TopicID: log.TopicID, Partition: log.Partition})
	if p == nil || slices.Contains(p.Replicas, m.cfg.Self) {
		return false
	}

	// A database that has lost commits may have forgotten this replica. Its epochs are lower then,
	// or have jumped.
	sameHistory := epoch < p.LeaderEpoch && p.LeaderEpoch-epoch < metadata.EpochGap/2 &&
		!im.History.Unsettled && im.PendingRestore == nil
	// An only replica had nobody to be copied from.
	copied := len(p.ISR) >= max(p.ReplicationFactor(), 2) &&
		!m.cfg.Topic(im.Topics[log.TopicID].Configs).UncleanLeaderElection &&
		cmp.Or(m.cfg.Broker().Balance.Mode, im.DefaultBalance()) != "off"
	takeover, takenOver := takeovers[p.TopicPartition]
	return sameHistory && (copied || takenOver && epoch < takeover)
}

// liveBrokers lists the live brokers by id.
func liveBrokers(im *metadata.Image) (live []metadata.Broker) {
	for id, b := range im.Brokers {
		if im.Live(id) {
			live = append(live, *b)
		}
	}
	slices.SortFunc(live, func(a, b metadata.Broker) int { return int(a.ID - b.ID) })
	return live
}

// await waits until logs are gone. nil stands for one that is gone already.
func await(dropped ...chan struct{}) {
	for _, gone := range dropped {
		if gone != nil {
			<-gone
		}
	}
}

// startDrop begins to end p, on a goroutine of its own (drop). Logs of the same name are opened
// when that is done.
func (m *Manager) startDrop(p *Partition, forgotten bool) {
	// Removals that have ended leave the map, or it would grow with every deleted topic.
	for name, done := range m.dropping {
		select {
		case <-done:
			delete(m.dropping, name)
		default:
		}
	}

	// Those who wait for this one wait for the earlier ones, too: of the same name, or of the same
	// partition when its topic had another name.
	p.removed.Store(true)
	namesake := m.dropping[p.name()]
	itself := m.dropping[p.key.String()]
	done := make(chan struct{})
	m.dropping[p.name()] = done
	m.dropping[p.key.String()] = done

	// The topic may exist again when its log is dropped, or already, under another name.
	im := m.image.Load()
	deleted := im.Partition(p.key) == nil || im.Topics[p.key.TopicID].Name != p.topic
	m.running.Go(func() {
		defer close(done)
		await(namesake, itself)
		m.drop(p, deleted, forgotten)
	})
}

func (m *Manager) newPartition(topic string, key metadata.TopicPartition) *Partition {
	p := &Partition{key: key, topic: topic, manager: m}
	p.machine.machine = newMachine(m.cfg.Self)
	first := p.machine.role
	p.role.Store(&first)
	return p
}

// same reports whether s and cfg ask the same of the replica as was did. It need not compare the
// other lists of replicas: PartitionEpoch grows when they change. LogStartOffset and CompactedOffset
// change without a new epoch.
func same(was *wanted, s *metadata.Partition, cfg *config.Topic) bool {
	o := was.state
	return o.LeaderEpoch == s.LeaderEpoch && o.PartitionEpoch == s.PartitionEpoch && o.Leader == s.Leader &&
		o.Recovery == s.Recovery && o.LogStartOffset == s.LogStartOffset && o.CompactedOffset == s.CompactedOffset &&
		slices.Equal(o.Dirs, s.Dirs) && slices.Equal(o.ISR, s.ISR) && *was.config == *cfg
}

// Close stops background work, and saves the high watermarks. It does not close the Dirs.
func (m *Manager) Close() {
	m.cancel()
	m.running.Wait()
	m.marks.saveAll()
}

// Partition returns the partition: UNKNOWN_TOPIC_OR_PARTITION when the image has none,
// NOT_LEADER_OR_FOLLOWER when this broker has no replica or it is not ready, KAFKA_STORAGE_ERROR
// when its directory failed.
func (m *Manager) Partition(tp metadata.TopicPartition) (*Partition, error) {
	p := (*m.partitions.Load())[tp]
	switch {
	case p == nil && m.image.Load().Partition(tp) == nil:
		return nil, kerr.UnknownTopicOrPartition
	case p == nil:
		return nil, kerr.NotLeaderForPartition
	}

	if failure := p.failed.Load(); failure != nil {
		return nil, *failure
	}

	if p.log.Load() == nil {
		// The log is not open yet. After this error clients ask for the leader, and try again.
		return nil, kerr.NotLeaderForPartition
	}
	return p, nil
}

// HandedOver reports whether this broker leads nothing that others are to lead.
func (m *Manager) HandedOver() bool {
	im := m.image.Load()
	done := true
	m.Each(func(p *Partition) {
		s := im.Partition(p.key)
		done = done && (s == nil || s.Leader == m.cfg.Self || s.Leader == metadata.NoBroker)
	})
	return done
}

// TopicName returns the name of a topic as the newest image has it, "" when it has none.
func (m *Manager) TopicName(id metadata.TopicID) string {
	if t := m.image.Load().Topics[id]; t != nil {
		return t.Name
	}
	return ""
}

// Each calls f for every partition that this broker leads.
func (m *Manager) Each(f func(*Partition)) {
	for _, p := range *m.partitions.Load() {
		if p.Leading() {
			f(p)
		}
	}
}

// All calls f for every partition whose log is open here and works.
func (m *Manager) All(f func(*Partition)) {
	for _, p := range *m.partitions.Load() {
		if p.log.Load() != nil && p.failed.Load() == nil {
			f(p)
		}
	}
}

// Waiters is touched with a partition's key whenever its durable end, high watermark, log start or
// leadership changes.
func (m *Manager) Waiters() *purgatory.Purgatory[metadata.TopicPartition] { return &m.waiters }

// Fail takes the partitions of a failed log directory out of service. It is what
// commitlog.DirOptions.Failed is to call.
func (m *Manager) Fail(dir metadata.DirID, reason error) {
	var there []*Partition
	for _, p := range *m.partitions.Load() {
		if l := p.log.Load(); l != nil && p.dir().ID() == dir {
			there = append(there, p)
			p.failed.CompareAndSwap(nil, &reason)
		}
	}

	// This waits for writes that are under way, and the disk may never end them.
	for _, p := range there {
		p.fail(reason)
	}
}

// retry calls f until it succeeds, with growing pauses. It returns false if it gives up: the
// manager closes, or the partition's leader epoch is no longer epoch, and f may never succeed.
func (m *Manager) retry(p *Partition, epoch int32, doing string, f func() error) bool {
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		err := f()
		if err == nil {
			return true
		}
		if p.removed.Load() || m.ctx.Err() != nil || p.want.Load().state.LeaderEpoch != epoch {
			return false
		}

		m.cfg.Logger.Warn("not done yet, will be tried again", "step", doing, "topic", p.topic,
			"partition", p.key.Partition, "error", err)

		select {
		case <-time.After(pause):
		case <-m.ctx.Done():
			return false
		}
	}
}
