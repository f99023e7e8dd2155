package broker

import (
	"varve/fetch"
	"varve/internal/base/logging"
	"varve/internal/config"
	"varve/internal/share"
	"varve/internal/share/persister"
	"varve/metadata"
)

// wireConsumers builds the read path, and on top of it the delivery to share groups.
func (b *broker) wireConsumers(self metadata.BrokerID) {
	var remote fetch.RemoteReader // without a bucket it has to be nil, and not a nil *Reader
	if b.reader != nil {
		remote = b.reader
	}
	b.fetcher = fetch.New(b.partitions, remote)
	b.fetcher.Unsent = b.memory.Responses

	b.persister = persister.New(b.store)
	b.shares = share.NewManager(share.Config{
		Self:  self,
		Image: b.clientImage,
		Settings: func(group string) config.ShareGroup {
			return b.current().ShareGroup(b.publisher.Image().GroupConfigs[group])
		},
		MaxSessions:      func() int { return b.current().ShareMaxSessions },
		Partitions:       b.partitions,
		Fetcher:          b.fetcher,
		Store:            b.persister,
		WriteDeadLetters: b.deadLetters.Write,
		Memory:           b.memory,
		Logger:           b.logOf(logging.Server),
		Registerer:       b.reg,
	})
	b.persister.OnChange(b.shares.Unload)
}
