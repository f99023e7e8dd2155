package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/coordinator/group"
	"varve/coordinator/txn"
	"varve/fetch"
	"varve/ingest"
	"varve/internal/base/batcher"
	"varve/internal/base/jobs"
	"varve/internal/base/logging"
	"varve/internal/base/memory"
	"varve/internal/base/vfs"
	"varve/internal/broker/disks"
	"varve/internal/cluster/offsetsfeed"
	"varve/internal/cluster/takeover"
	"varve/internal/config/feature"
	"varve/internal/registry/validation"
	"varve/internal/replication/commits"
	"varve/membership"
	"varve/metadata"
	"varve/replica"
	"varve/replica/transport"
	"varve/server"
)

// membership returns this broker's node, with the address that clients are told.
func (b *broker) membership() (*membership.Node, error) {
	r := metadata.Registration{ID: metadata.BrokerID(b.cfg.NodeID), Incarnation: uuid.New(), Rack: b.cfg.Rack,
		Durable: b.cfg.Durability != "async", AutoID: b.autoID}

	for _, l := range b.listeners {
		at, err := l.endpoint()
		if err != nil {
			return nil, err
		}
		r.Endpoints = append(r.Endpoints, at)
		if l.Cfg.Name == b.cfg.InterBroker.Name { // brokers of a release that knows one address connect there
			r.Host = at.Host
			r.Port = at.Port
		}
	}

	var all []membership.Disk
	for _, d := range b.dirs {
		all = append(all, d)
	}

	return membership.NewNode(membership.NodeConfig{Registration: r, Disks: all, Registry: b.store,
		LogDirs: b.store, DirStates: b.disks.States, Controllers: b.store, Publisher: b.publisher,
		HeartbeatInterval: b.cfg.BrokerHeartbeatInterval, SessionTimeout: b.cfg.BrokerSessionTimeout,
		LagTimeMax: func() time.Duration { return b.current().ReplicaLagTimeMax }, Probe: b.probe,
		Listed: b.listsThis, Cordoned: b.cordonedDirs, BucketAccess: b.bucketAccess.Get,
		Balance: membership.Balance{Interval: b.cfg.ImbalanceCheckInterval, Percentage: int(b.cfg.ImbalancePercentage)},
		Logger:  b.logOf(logging.Membership), Registerer: b.reg}), nil
}

// wire builds the tier and the components that follow the image.
func (b *broker) wire(ctx context.Context, node *membership.Node) error {
	self := metadata.BrokerID(b.cfg.NodeID)
	b.replication.Changed = jobs.NewSignal()
	b.commits = &commits.Queue{Interval: b.tailInterval, MaxBytes: int(min(memory.Limit()/64, 16<<20))}
	if err := b.wireTier(ctx, self, node); err != nil {
		return err
	}
	if err := b.wireSchemaLog(ctx); err != nil {
		return err
	}
	b.wireRegistry()
	b.wireDeadLetters(self)

	b.producerLookups = batcher.NewQueue(context.WithoutCancel(ctx), b.lookUpProducers)
	partitions := replica.Config{
		Self:       self,
		Dirs:       b.dirs,
		Broker:     b.current,
		Store:      b.store,
		ISR:        snapshotISR{b.store, b.publisher},
		Dialer:     b.dialer,
		Epoch:      node.Epoch,
		Replaced:   node.Replaced,
		Now:        b.clock.Now,
		OnLead:     func(tp metadata.TopicPartition) { b.tier.Led(tp); b.shares.OnLead() },
		EndOrphans: b.endOrphans,
		Suspect:    node.Suspect,
		Memory:     &b.memory,
		Hub:        &b.replication,
		Converted:  b.store.Tables().ConvertedOffsets,
		Logger:     b.logOf(logging.Replica),
		Registerer: b.reg,
	}
	if b.reader != nil { // without a bucket there is nothing to restore a partition from
		partitions.Restorer = replica.TieredRestorer(b.tier)
	}
	partitions.Disk = b.disks.Ledger()
	b.partitions = replica.NewManager(partitions)

	// The partitions tell the tier what this broker leads, and the tier uploads from the
	// partitions. Each needs the other, so the tier gets to know the partitions here.
	b.tier.SetPartitions(b.partitions)

	b.sweeper = disks.NewSweeper(disks.SweeperConfig{Dirs: b.dirs, Store: b.store, Partitions: b.partitions,
		Image: b.publisher.Image, Visible: b.visible.Image, Refused: b.publisher.Refused, Logger: b.log})
	b.wireConsumers(self)
	b.wireGroups(node)
	b.wireTransactions(node)
	b.wireBalancer(node)
	b.wireLosses()
	b.peerLost = jobs.NewSignal()
	b.publisher.OnImage(takeover.WakeOnLoss(b.peerLost))
	b.reg.MustRegister(pathMetrics{b})
	b.wireTables()
	if err := b.wireGlue(ctx); err != nil {
		return err
	}
	if err := b.wireMirrors(); err != nil {
		return err
	}
	b.offsetsFeed = offsetsfeed.New(offsetsfeed.Config{Store: b.store, Image: b.publisher.Image,
		Partitions: b.partitions, CacheBytes: b.memory.OffsetsTopicBytes, Now: time.Now})

	// Images come to the components only now that all of them exist.
	b.publisher.OnImage(func(im *metadata.Image) { b.applyImage(node, im) })
	return nil
}

// applyImage brings all components that follow the metadata to what im says.
func (b *broker) applyImage(node *membership.Node, im *metadata.Image) {
	// Another process has registered as this broker since. Both must not lead the same
	// partitions.
	usurped := node.Usurped(im)
	if s := b.peers.server.Load(); s != nil {
		s.StepAside(usurped)
		s.CloseLocked()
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

	if im.CheckLevel(feature.Journal) == nil {
		for _, d := range b.dirs {
			d.EnableJournal()
		}
	}
	b.partitions.Apply(im)
	b.groups.Apply(b.visible.Image(im))
	b.transactions.Apply(im)
	b.persister.OnImage(im)
	b.shares.OnImage(im)
}

// wireGroups builds the coordinator of groups.
func (b *broker) wireGroups(node *membership.Node) {
	b.groups = group.New(group.Config{
		Self:                   metadata.BrokerID(b.cfg.NodeID),
		Store:                  b.store,
		Image:                  b.clientImage,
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
		Broker:                 b.current,
		EndOffsets:             b.endOffsets,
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
	b.bucketPeers = &peers{self: self, others: transport.NewPeers(b.dialer, clientID+"-bucket", b.publisher.Image)}
	b.transactions = txn.New(txn.Config{
		Self:        self,
		Store:       b.store,
		Peers:       b.peers,
		SlowPeers:   b.slowPeers,
		BucketPeers: b.bucketPeers,
		Image:       b.publisher.Image,
		MaxTimeout:  time.Duration(b.cfg.TransactionMaxTimeoutMs) * time.Millisecond,
		Expiry:      b.cfg.TransactionalIDExpiration,
		Now:         b.clock.Now,
		Replaced:    func() bool { return node.Replaced() || node.Usurped(b.publisher.Image()) },
		Logger:      b.logOf(logging.Coordinator),
		Registerer:  b.reg,
	})
}

// server builds the server, which hands the requests of clients and brokers to the components.
func (b *broker) server(node *membership.Node) *server.Server {
	// Without a bucket the interface has to be nil.
	var sizes server.RemoteSizes
	if b.reader != nil {
		sizes = b.tier
	}

	producer := ingest.New(b.partitions, b.transactions, b.logOf(logging.Ingest))
	producer.Decompression = b.memory.Decompression
	producer.Schemas = validation.New(b.registry.ForValidation(), b.reg)
	producer.Schemas.ContextOf = b.mirrorContext

	s := server.New(server.Config{
		Self:           metadata.BrokerID(b.cfg.NodeID),
		Broker:         b.current,
		Image:          b.publisher.Image,
		Refresh:        b.publisher.Refresh,
		Replaced:       node.Replaced,
		Store:          b.store,
		Partitions:     b.partitions,
		Dirs:           b.dirs,
		Producer:       producer,
		Fetcher:        b.fetcher,
		Shares:         b.shares,
		Followers:      fetch.NewFollowers(b.partitions, node.Suspect),
		Groups:         b.groups,
		Transactions:   b.transactions,
		OffsetsFeed:    b.offsetsFeed,
		Health:         assessor{b},
		Reach:          b.prober,
		ShareStats:     b.shareStats,
		Erasures:       b.store.SummarizeErasures,
		RegistryURL:    b.registryURL,
		HTTPURL:        b.httpURL,
		Remote:         sizes,
		Dialer:         b.dialer,
		Authorizer:     b.authorizer(),
		Access:         b.store,
		Tokens:         b.tokens(),
		Quotas:         b.store,
		Auditor:        b.auditor(),
		MaxConnections: vfs.MaxOpenFiles() / 2,
		Memory:         b.memory,
		Hub:            &b.replication,
		Commits:        b.commits,
		ProbeSource:    b.probeSource,
		Logger:         b.logOf(logging.Server),
		Levels:         logging.LevelsOf(b.log),
		Registerer:     b.reg,

		CheckCertificates: b.checkCertificates,
		OwnPrincipal:      b.ownPrincipal,
		OwnPassword:       func() string { return b.ownLoginOptions()["password"] },
	})
	b.peers.server.Store(s)
	b.slowPeers.server.Store(s)
	b.bucketPeers.server.Store(s)
	b.letterPeers.server.Store(s)
	return s
}
