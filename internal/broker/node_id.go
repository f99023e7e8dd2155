package broker

import (
	"context"
	"errors"
	"fmt"

	"varve/commitlog"
	"varve/internal/broker/preflight"
	"varve/internal/config"
	"varve/metadata"
)

// WithStoredNodeID returns cfg with the id that its log directories have, if it has none itself. If
// all of them are new, and after an error, the result is cfg. It works beside a running broker.
func WithStoredNodeID(cfg *config.Broker) (*config.Broker, error) {
	if cfg.NodeID != config.NoNodeID {
		return cfg, nil
	}

	found, first := cfg, ""
	var unreadable error
	for _, path := range cfg.LogDirs {
		switch id, ok, err := commitlog.ReadNodeID(path); {
		case !ok:
			unreadable = errors.Join(unreadable, err)
		case found == cfg:
			found, first = cfg.WithNodeID(id), path
		case id != found.NodeID:
			return cfg, fmt.Errorf("log.dirs: %s belongs to node %d, but %s to node %d: list the directories of "+
				"one broker", first, found.NodeID, path, id)
		}
	}

	// With a new id, the broker could never use that directory again.
	if found == cfg && unreadable != nil {
		return cfg, fmt.Errorf("log.dirs: cannot tell this broker's id: %w; repair the directory, or set node.id",
			unreadable)
	}
	return found, nil
}

// identifySelf puts this broker's id into b.cfg: from the settings, the log directories, or Postgres.
// A crash before a directory has a new id leaves that id unused for ever, and nothing else.
func (b *broker) identifySelf(ctx context.Context) (err error) {
	b.autoID = b.cfg.NodeID == config.NoNodeID
	if b.cfg, err = WithStoredNodeID(b.cfg); err != nil {
		return err
	}
	id := metadata.BrokerID(b.cfg.NodeID)
	if id == config.NoNodeID {
		if id, err = b.allocateNodeID(ctx); err != nil {
			return err
		}
		b.log.Info("node id allocated: the log directories are new", "broker", id)
	}
	b.cfg = b.cfg.WithNodeID(int32(id))
	return nil
}

func (b *broker) allocateNodeID(ctx context.Context) (id metadata.BrokerID, err error) {
	if err := b.connect(ctx, "varve-new"); err != nil {
		return 0, err
	}
	defer func() { // the broker's sessions are named after its id
		b.store.Close()
		b.store = nil
	}()

	b.firstDir = commitlog.NewDirID()
	err = preflight.WithPostgres(ctx, b.log, func() error {
		// If all brokers are new, nobody else ends the hearing after a failover or a restore.
		_, err := b.store.Testify(ctx, metadata.Testimony{By: metadata.NoBroker})
		if err == nil {
			id, err = b.store.AllocateNodeID(ctx, b.firstDir)
		}
		return err
	})
	return id, err
}
