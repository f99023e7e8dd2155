package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/audit"
	"varve/backup"
	"varve/commitlog"
	"varve/console"
	"varve/coordinator/group"
	"varve/coordinator/txn"
	"varve/fetch"
	"varve/ingest"
	"varve/internal/config"
	"varve/internal/logging"
	"varve/internal/vfs"
	"varve/membership"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/replica"
	"varve/replica/transport"
	"varve/server"
	"varve/tiering"
	"varve/tiering/cache"
)

// leaveGrace bounds how long a broker that stops takes to hand its leaderships over, and then to
// sign off from the cluster.
const leaveGrace = 5 * time.Second

// cacheDir is the disk cache's directory in the first log directory: the one name that Kafka does
// not take for a partition's.
const cacheDir = "remote-log-index-cache"

// A broker holds all rooms of one process, built from its settings.
type broker struct {
	cfg          *config.Broker
	log          *slog.Logger
	reg          prometheus.Registerer
	store        *postgres.Store
	cluster      uuid.UUID
	owner        tiering.Owner // of the bucket
	clock        *postgres.Clock
	publisher    *membership.Publisher
	node         *membership.Node
	dirs         []*commitlog.Dir
	partitions   *replica.Manager
	groups       *group.Coordinator
	transactions *txn.Coordinator
	peers        *peers // for what is answered at once
	slowPeers    *peers // for what may take long: answers come in the order of the requests
	tier         *tiering.Manager
	reader       *tiering.Reader      // nil without a bucket
	cache        *cache.Disk          // nil: none
	backups      *backup.Writer       // nil: none
	driller      *backup.Driller      // nil: there are no backups
	restorable   *prometheus.GaugeVec // nil without a bucket
	listeners    []*listening
	dialer       transport.Dialer                     // connects to other brokers
	audit        *audit.Log                           // nil: none
	refusals     *console.Refusals                    // nil: the console is switched off
	adminStore   *adminStore                          // nil: the console is switched off
	shortcut     *shortcut                            // nil: the console has no clients
	end          context.CancelCauseFunc              // ends runBroker
	loseDir      atomic.Pointer[func(metadata.DirID)] // tells the cluster of a failed directory; nil before node
	dynamic      atomic.Pointer[configOf]             // what current returned last
}

// configOf is the configuration that belongs to an image.
type configOf struct {
	image  *metadata.Image
	config *config.Broker
}

// runBroker serves until ctx ends. It creates those of topics that do not exist yet, and calls
// ready with the address of the first listener once clients are served. web learns from it who the
// cluster's users are. The metadata schema must be up to date.
func runBroker(ctx context.Context, cfg *config.Broker, log *slog.Logger, reg prometheus.Registerer, topics []newTopic,
	web *door, ready func(addr net.Addr)) (err error) {
	b := &broker{cfg: cfg, log: log, reg: reg}
	ctx, b.end = context.WithCancelCause(ctx)
	defer b.end(nil)
	defer func() { err = errors.Join(err, b.close()) }()

	if err := b.build(ctx); err != nil {
		return unlessTold(ctx, log, err)
	}
	node := b.node

	// The publisher and the clock run longer than the server: while the broker hands its
	// leaderships over, it has to see in the image who leads now.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { b.publisher.Run(background) })
	running.Go(func() { b.clock.Run(background) })

	if err := b.join(ctx, topics); err != nil {
		return unlessTold(ctx, log, err)
	}

	// The audit log comes after join, because its client takes the brokers' addresses from the
	// image.
	if err := b.openAudit(); err != nil {
		return err
	}
	certificates := func() *config.Listener { return b.current().InterBroker }
	// The image has the cluster's users by now.
	web.inside.Store(&inside{b.access, b.audit, certificates, b.publisher.Image, metadata.BrokerID(cfg.NodeID)})
	if err := b.openConsole(web); err != nil {
		return err
	}

	// The node keeps the session up from now on, also while the broker waits for its leaderships.
	// Clients are served after that, so that the first ones find leaders.
	session, end := context.WithCancel(background)
	ended := make(chan struct{})
	go func() { defer close(ended); node.Run(session) }()
	b.awaitLeadership(ctx)
	running.Go(func() { b.tier.Run(session) })
	if b.backups != nil {
		running.Go(func() { b.backups.Run(session) })
		running.Go(func() { b.driller.Run(session) })
	}
	if b.restorable != nil {
		running.Go(func() { b.measureRestorable(session, node.IsController) })
	}
	running.Go(func() { b.sweepTokens(session) })
	running.Go(func() { b.sweepKept(session) })
	running.Go(func() { b.eraser().Run(session) })
	running.Go(b.export(session))

	// The sockets have been open since build. A client that connects before serveAll runs waits
	// for a moment, and is not refused.
	ready(b.listeners[0].socket.Addr())

	// When ctx ends, this broker goes on serving until its leaderships are handed over.
	serving, stopServing := context.WithCancel(background)
	defer stopServing()
	retired := context.AfterFunc(ctx, func() {
		b.retire(background, node)
		stopServing()
	})
	defer retired()
	err = b.serveAll(serving, b.server(node))

	// The node has to have ended before close signs this broker off (see membership.Node.Leave).
	end()
	<-ended
	return errors.Join(endedBy(ctx), err)
}

// build makes all rooms. Nothing of it can be seen from outside but the listeners, which
// answer nobody yet.
func (b *broker) build(ctx context.Context) (err error) {
	if err := b.open(ctx); err != nil {
		return err
	}

	// The node registers the addresses of the listeners. With port 0 they are known only when the
	// sockets are open.
	if err := b.listen(); err != nil {
		return err
	}

	if b.node, err = b.membership(); err != nil {
		return err
	}

	// The log directories are open already. If one fails from here on, the cluster hears of it.
	lose := b.node.LoseDir
	b.loseDir.Store(&lose)
	return b.wire(ctx, b.node)
}

// join makes this broker a member of the cluster, and creates topics. After an error, too, the
// broker may be a member: close signs it off.
func (b *broker) join(ctx context.Context, topics []newTopic) error {
	if err := b.node.Join(ctx); err != nil {
		return fmt.Errorf("joining the cluster as node.id %d: %w", b.cfg.NodeID, err)
	}
	return b.createTopics(ctx, topics)
}

// retire gives up leaderships, and returns when the new leaders know that they lead. Meanwhile this
// broker still serves, so that clients and followers hear from it who leads now.
func (b *broker) retire(ctx context.Context, node *membership.Node) {
	ctx, cancel := context.WithTimeout(ctx, leaveGrace)
	defer cancel()

	led := b.led()
	if err := node.Retire(ctx); err != nil {
		b.log.Warn("leaderships not handed over before the stop", "error", err,
			"hint", "their partitions wait until the others notice that this broker is gone")
		return
	}

	// Clients that still ask this broker hear from it who leads now. A broker that gave nothing
	// up has nothing to tell, and may stop at once.
	b.awaitHandOver(ctx)
	if b.led() < led {
		select {
		case <-time.After(redirectTime):
		case <-ctx.Done():
		}
	}
}

// open waits for Postgres, connects to it, and opens the log directories.
func (b *broker) open(ctx context.Context) error {
	// kafka-configs may change these settings at any time, so the store asks for them when it
	// needs them.
	unclean := func(overrides map[string]string) bool { return b.current().Topic(overrides).UncleanLeaderElection }
	undelete := func() time.Duration { return b.current().Undelete }
	minISR := func(overrides map[string]string) int { return int(b.current().Topic(overrides).MinInsyncReplicas) }

	err := withPostgres(ctx, b.log, func() (err error) {
		// withPostgres repeats this function while Postgres is away. A store that is open already
		// is kept.
		if b.store == nil {
			b.store, err = postgres.Open(ctx, postgres.Config{URL: b.cfg.MetadataURL, Unclean: unclean,
				StandbyLag: b.cfg.MetadataStandbyLag, MinISR: minISR, Undelete: undelete,
				Application: fmt.Sprintf("varve-%d", b.cfg.NodeID), Logger: b.logOf(logging.Metadata)})
		}
		if err == nil {
			err = b.store.CheckRights(ctx)
		}
		if err == nil {
			b.cluster, err = b.store.ClusterID(ctx)
		}
		if err == nil {
			b.owner.Cluster = b.cluster
			b.owner.Restore, err = b.store.RestoreID(ctx)
		}
		if err == nil && b.cfg.BucketURL == "" {
			err = requireNoBucket(ctx, b.store, metadata.BrokerID(b.cfg.NodeID))
		}
		return err
	})
	if err != nil {
		return err
	}

	if err := b.openDirs(); err != nil {
		return err
	}
	b.clock = postgres.NewClock(ctx, b.store, b.logOf(logging.Metadata), b.reg)
	b.publisher = membership.NewPublisher(b.store, b.logOf(logging.Membership), b.reg)
	b.publisher.StandbyLag = b.cfg.MetadataStandbyLag
	b.publisher.Self = metadata.BrokerID(b.cfg.NodeID)

	b.recollect()
	return nil
}

// requireNoBucket returns an error if the cluster has a bucket. A broker without it would take its
// local logs for all there is. As a leader it would begin anew where the history has gone on.
func requireNoBucket(ctx context.Context, store *postgres.Store, self metadata.BrokerID) error {
	may, err := store.DoWithoutBucket(ctx, self)
	if err == nil && !may {
		err = errors.New("varve.bucket.url is not set, but this cluster has a bucket: give this broker the same one")
	}
	return err
}

// membership returns this broker's node, with the address that clients are told.
func (b *broker) membership() (*membership.Node, error) {
	r := metadata.Registration{ID: metadata.BrokerID(b.cfg.NodeID), Incarnation: uuid.New(), Rack: b.cfg.Rack,
		Durable: b.cfg.Durability != "async"}

	for _, l := range b.listeners {
		at, err := l.endpoint()
		if err != nil {
			return nil, err
		}
		r.Endpoints = append(r.Endpoints, at)
		if l.cfg.Name == b.cfg.InterBroker.Name { // brokers of a release that knows one address connect there
			r.Host = at.Host
			r.Port = at.Port
		}
	}

	var disks []membership.Disk
	for _, d := range b.dirs {
		disks = append(disks, d)
	}

	return membership.NewNode(membership.NodeConfig{Registration: r, Disks: disks, Registry: b.store, LogDirs: b.store,
		Controllers: b.store, Publisher: b.publisher,
		HeartbeatInterval: b.cfg.BrokerHeartbeatInterval, SessionTimeout: b.cfg.BrokerSessionTimeout,
		LagTimeMax: func() time.Duration { return b.current().ReplicaLagTimeMax }, Probe: b.probe,
		Listed:  b.listsThis,
		Balance: membership.Balance{Interval: b.cfg.ImbalanceCheckInterval, Percentage: int(b.cfg.ImbalancePercentage)},
		Logger:  b.logOf(logging.Membership), Registerer: b.reg}), nil
}

// wire builds the tier and the rooms that follow the image.
func (b *broker) wire(ctx context.Context, node *membership.Node) error {
	self := metadata.BrokerID(b.cfg.NodeID)
	if err := b.wireTier(ctx, self, node); err != nil {
		return err
	}

	partitions := replica.Config{
		Self:       self,
		Dirs:       b.dirs,
		Broker:     b.current,
		Store:      b.store,
		ISR:        remembered{b.store, b.publisher},
		Dialer:     b.dialer,
		Epoch:      node.Epoch,
		Replaced:   node.Replaced,
		Now:        b.clock.Now,
		OnLead:     b.tier.Led,
		Suspect:    node.Suspect,
		Logger:     b.logOf(logging.Replica),
		Registerer: b.reg,
	}
	if b.reader != nil { // without a bucket there is nothing to restore a partition from
		partitions.Restorer = b.tier
	}
	b.partitions = replica.NewManager(partitions)

	// The partitions tell the tier what this broker leads, and the tier uploads from the
	// partitions. Each needs the other, so the tier gets to know the partitions here.
	b.tier.SetPartitions(b.partitions)

	b.wireGroups(node)
	b.wireTransactions(node)

	// Images come to the rooms only now that all of them exist.
	b.publisher.OnImage(func(im *metadata.Image) { b.applyImage(node, im) })
	return nil
}

// applyImage brings all rooms that follow the metadata to what im says.
func (b *broker) applyImage(node *membership.Node, im *metadata.Image) {
	// Another process has registered as this broker since. Both must not lead the same
	// partitions.
	usurped := node.Usurped(im)
	if s := b.peers.server.Load(); s != nil {
		s.StepAside(usurped)
	}
	if usurped {
		b.partitions.Deposed()
		return
	}

	// An image from before this process registered is about an earlier process, and perhaps about
	// another disk. So it is skipped. A later one is sure to come: it shows this broker live.
	own := im.Brokers[metadata.BrokerID(b.cfg.NodeID)]
	if own == nil || node.Epoch() == 0 || own.Epoch < node.Epoch() {
		return
	}

	b.partitions.Apply(im)
	b.groups.Apply(im)
	b.transactions.Apply(im)
}

// wireGroups builds the coordinator of groups.
func (b *broker) wireGroups(node *membership.Node) {
	b.groups = group.New(group.Config{
		Self:                   metadata.BrokerID(b.cfg.NodeID),
		Store:                  b.store,
		Image:                  b.publisher.Image,
		Now:                    b.clock.Now,
		Replaced:               func() bool { return node.Replaced() || node.Usurped(b.publisher.Image()) },
		MinSession:             time.Duration(b.cfg.GroupMinSessionTimeoutMs) * time.Millisecond,
		MaxSession:             time.Duration(b.cfg.GroupMaxSessionTimeoutMs) * time.Millisecond,
		InitialRebalanceDelay:  b.cfg.GroupInitialRebalanceDelay,
		MaxSize:                int(b.cfg.GroupMaxSize),
		OffsetMetadataMax:      int(b.cfg.OffsetMetadataMaxBytes),
		ClassicOnly:            !slices.Contains(b.cfg.GroupProtocols, "consumer"),
		ConsumerSession:        b.cfg.GroupConsumerSessionTimeout,
		ConsumerInterval:       b.cfg.GroupConsumerHeartbeatInterval,
		ConsumerMaxSize:        int(b.cfg.GroupConsumerMaxSize),
		ConsumerAssignors:      b.cfg.GroupConsumerAssignors,
		MigrationPolicy:        b.cfg.GroupConsumerMigration,
		CommitTimeout:          time.Duration(b.cfg.OffsetsCommitTimeoutMs) * time.Millisecond,
		OffsetsRetention:       b.cfg.OffsetsRetention,
		RetentionCheckInterval: b.cfg.OffsetsRetentionCheck,
		Logger:                 b.logOf(logging.Coordinator),
		Registerer:             b.reg,
	})
}

// wireTransactions builds the coordinator of transactions, and how it reaches the leaders.
func (b *broker) wireTransactions(node *membership.Node) {
	self := metadata.BrokerID(b.cfg.NodeID)
	clientID := fmt.Sprintf("varve-%d-transactions", self)
	b.peers = &peers{self: self, others: transport.NewPeers(b.dialer, clientID, b.publisher.Image)}
	b.slowPeers = &peers{self: self, others: transport.NewPeers(b.dialer, clientID+"-slow", b.publisher.Image)}
	b.transactions = txn.New(txn.Config{
		Self:       self,
		Store:      b.store,
		Peers:      b.peers,
		SlowPeers:  b.slowPeers,
		Image:      b.publisher.Image,
		MaxTimeout: time.Duration(b.cfg.TransactionMaxTimeoutMs) * time.Millisecond,
		Expiry:     b.cfg.TransactionalIDExpiration,
		Now:        b.clock.Now,
		Replaced:   func() bool { return node.Replaced() || node.Usurped(b.publisher.Image()) },
		Logger:     b.logOf(logging.Coordinator),
		Registerer: b.reg,
	})
}

// wireTier opens the bucket, makes sure that it is this cluster's, and builds what uploads, retains
// and reads.
func (b *broker) wireTier(ctx context.Context, self metadata.BrokerID, node *membership.Node) error {
	var bucket tiering.Bucket
	var err error
	if b.cfg.BucketURL != "" {
		if bucket, err = openSoon(ctx, b.log, b.ownBucket); err != nil {
			return err
		}
		bucket = tiering.Counted(bucket, b.reg)
	}

	var dirs []string
	for _, d := range b.dirs {
		dirs = append(dirs, d.Path())
	}

	// A cluster without a bucket has retention all the same.
	b.tier = tiering.New(tiering.Config{Self: self, ClusterID: b.cluster, Owner: b.owner, Bucket: bucket,
		Manifest: b.store, Ledger: b.store, Now: b.clock.Now,
		TaskInterval: b.cfg.TierTaskInterval, RetentionInterval: b.cfg.RetentionCheckInterval,
		MinFree: b.cfg.LogDirFreeMinBytes, DropKept: b.dropKept, Dirs: dirs,
		StandbyLag: b.cfg.MetadataStandbyLag, Refused: b.publisher.Refused, Image: b.publisher.Image,
		MergeRate: func() int64 { return b.current().TierMergeBytesPerSecond },
		Undelete:  func() time.Duration { return b.current().Undelete },
		Logger:    b.logOf(logging.Tiering), Registerer: b.reg,
		WithheldPercent: func() int64 { return b.current().UndeleteDiskMaxPercent }})
	if bucket == nil {
		return nil
	}
	b.restorable = newRestorableGauge(b.reg)

	if b.cfg.BackupInterval > 0 {
		// After a restore, backups of the database of before would be taken for the newest.
		onDuty := func(ctx context.Context) bool {
			return node.IsController() && !b.publisher.Refused() && b.tier.ConfirmOwnership(ctx)
		}
		b.backups = backup.New(backup.Config{Bucket: bucket, Source: b.store, Interval: b.cfg.BackupInterval,
			OnDuty: onDuty, ProveOwnership: b.tier.ProveOwnership, Now: b.clock.Now,
			Logger: b.logOf(logging.Backup), Registerer: b.reg})
		b.driller = b.drills(bucket, onDuty)
	}

	// A cache of no bytes drops what an earlier one has left on the disk.
	b.cache, err = cache.Open(filepath.Join(b.cfg.LogDirs[0], cacheDir),
		cache.Options{Capacity: b.cfg.TierCacheBytes, Logger: b.logOf(logging.Tiering)})
	if err != nil { // its directory may be one that has failed
		b.log.Warn("disk cache of the tier not opened", "error", err,
			"hint", "nothing to do: reads of old records come from the bucket")
	}
	b.reader = tiering.NewReader(b.tier, tiering.ReaderConfig{Bucket: bucket, MemoryBytes: b.cfg.TierCacheMemoryBytes,
		Disk: b.cache, Logger: b.logOf(logging.Tiering), Registerer: b.reg})
	return nil
}

// ownBucket opens the bucket and makes sure that it is this cluster's.
func (b *broker) ownBucket(ctx context.Context) (tiering.Bucket, error) {
	bucket, err := openBucket(ctx, b.cfg.BucketURL)
	if err != nil {
		return nil, err
	}

	// An empty place belongs to nobody yet. Postgres decides which broker may claim one, so that
	// brokers with different settings do not claim two.
	choose := func(ctx context.Context) (chosen, claimed bool, err error) {
		err = withPostgres(ctx, b.log, func() error {
			chosen, claimed, err = b.store.ChooseBucket(ctx, metadata.BrokerID(b.cfg.NodeID))
			return err
		})
		return chosen, claimed, err
	}

	if err := tiering.Claim(ctx, bucket, b.owner, choose); err != nil {
		return nil, fmt.Errorf("varve.bucket.url: %w", err)
	}

	// From now on a broker can choose another place only if it is the only live one.
	if err := withPostgres(ctx, b.log, func() error { return b.store.ClaimBucket(ctx) }); err != nil {
		return nil, err
	}
	return bucket, nil
}

// server builds the server, which hands the requests of clients and brokers to the rooms.
func (b *broker) server(node *membership.Node) *server.Server {
	// Without a bucket both interfaces have to be nil. A nil *Reader in one would make it another
	// value than nil.
	var remote fetch.RemoteReader
	var sizes server.RemoteSizes
	if b.reader != nil {
		remote = b.reader
		sizes = b.tier
	}

	s := server.New(server.Config{
		Self:           metadata.BrokerID(b.cfg.NodeID),
		Broker:         b.current,
		Image:          b.publisher.Image,
		Refresh:        b.publisher.Refresh,
		Replaced:       node.Replaced,
		Store:          b.store,
		Partitions:     b.partitions,
		Dirs:           b.dirs,
		Producer:       ingest.New(b.partitions, b.transactions, b.logOf(logging.Ingest)),
		Fetcher:        fetch.New(b.partitions, remote),
		Followers:      fetch.NewFollowers(b.partitions, node.Suspect),
		Groups:         b.groups,
		Transactions:   b.transactions,
		Remote:         sizes,
		Dialer:         b.dialer,
		Authorizer:     b.authorizer(),
		Access:         b.store,
		Tokens:         b.tokens(),
		Quotas:         b.store,
		Auditor:        b.auditor(),
		MaxConnections: vfs.MaxOpenFiles() / 2,
		Logger:         b.logOf(logging.Server),
		Levels:         logging.LevelsOf(b.log),
		Registerer:     b.reg,

		CheckCertificates: b.checkCertificates,
	})
	b.peers.server.Store(s)
	b.slowPeers.server.Store(s)
	return s
}

// current is the configuration with what was set dynamically.
func (b *broker) current() *config.Broker {
	im := b.publisher.Image()

	// Requests ask for the configuration all the time, so it is made once for each image.
	if c := b.dynamic.Load(); c != nil && c.image == im {
		return c.config
	}

	next := b.cfg
	all := im.BrokerConfigs[metadata.NoBroker]
	own := im.BrokerConfigs[metadata.BrokerID(b.cfg.NodeID)]
	if len(all) > 0 || len(own) > 0 {
		next = b.cfg.WithDynamic(all, own)
	}

	b.dynamic.Store(&configOf{im, next})
	return next
}

// close ends what was built, in reverse. Then it signs this broker off from the cluster. That tells
// the others that the broker's logs hold all that it acknowledged.
func (b *broker) close() error {
	b.closeListeners()
	if b.adminStore != nil { // calls of the API write to the audit log
		b.adminStore.close()
	}
	if b.audit != nil {
		b.audit.Close()
	}

	// All rooms end before the logs are closed, which some of them use.
	if b.groups != nil {
		b.groups.Close()
	}
	if b.transactions != nil {
		b.transactions.Close()
		b.peers.others.Close()
		b.slowPeers.others.Close()
	}
	if b.partitions != nil {
		b.partitions.Close()
	}
	if b.reader != nil {
		b.reader.Close()
	}

	b.cache.Close()
	errs, clean := b.closeDirs()

	// Signing off needs Postgres, so the store closes last.
	if b.node != nil && b.node.Epoch() != 0 && clean {
		ctx, cancel := context.WithTimeout(context.Background(), leaveGrace)
		defer cancel()
		if err := b.node.Leave(ctx); err != nil {
			b.log.Warn("clean end not registered", "error", err,
				"hint", "the broker counts as killed, and its logs are checked at the next start")
		}
	}
	if b.store != nil {
		b.store.Close()
	}
	return errors.Join(errs...)
}

// closeDirs closes the log directories. clean is true if at least one of them worked until now, and
// all that did were closed without an error. Then they hold all that this broker acknowledged.
func (b *broker) closeDirs() (errs []error, clean bool) {
	complete := true
	works := false
	for _, d := range b.dirs {
		// Another process is this broker by now, and may have a copy of the directory. This copy
		// must not pass for the newer one.
		if b.node != nil && b.node.Usurped(b.publisher.Image()) {
			d.Superseded()
		}

		// The cluster has been told of a directory that failed, unless it was the last one.
		failed := d.Failure() != nil
		err := d.Close()
		complete = complete && (err == nil || failed)
		works = works || !failed
		errs = append(errs, err)
	}
	return errs, complete && works
}
