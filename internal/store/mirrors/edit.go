package mirrors

import (
	"context"
	"errors"
	"maps"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/losses"
	"varve/internal/store/topics"
	"varve/metadata"
)

// ErrChanged says that an Edit was made for a state that is over.
var ErrChanged = errors.New("the mirror has changed meanwhile: repeat the command")

// An Edit is one transaction on a link and its topics.
type Edit struct {
	// From is the link as it must be, and To as it is to be; nil: absent. If both are nil, the link does not matter.
	From, To *mirrorstate.Link
	Topics   []TopicEdit
	Losses   []losses.Loss // that the edit makes final
	DryRun   bool
}

// A TopicEdit creates or changes a topic.
type TopicEdit struct {
	From    *metadata.Topic // with the settings that it must have; nil: it is new
	Name    string
	Configs map[string]string
	// Starts has the log starts of added partitions, which get that many Replicas.
	Starts   []int64
	Replicas int
	// Stop begins new leader epochs, so that no earlier report counts.
	Stop bool
	// Final has the leaders' reports that they have stopped. Their epochs must not be over. The next ones lie above the
	// source's, and know none of its producers.
	Final mirrorstate.Checkpoints
}

// EditMirror fails with ErrChanged, and as CreateTopics does.
func (s *Store) EditMirror(ctx context.Context, e Edit) error {
	return s.db.Change(ctx, db.AdminOp("change a mirror"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		var ids []metadata.TopicID
		for _, t := range e.Topics {
			if t.From != nil {
				ids = append(ids, t.From.ID)
			}
		}
		if err = topics.Lock(ctx, tx, ids); err == nil {
			err = e.writeLink(ctx, tx)
		}
		for i := 0; i < len(e.Topics) && err == nil; i++ {
			err = e.Topics[i].write(ctx, tx, brokers)
		}
		if err == nil {
			_, err = losses.Record(ctx, tx, e.Losses...)
		}
		if err == nil && e.DryRun {
			err = db.ErrRollback
		}
		return err == nil, err
	})
}

func (e Edit) writeLink(ctx context.Context, tx pgx.Tx) error {
	exec := func(sql string, l *mirrorstate.Link, args ...any) error {
		tag, err := tx.Exec(ctx, sql,
			append([]any{int32(mirrorstate.StoreID), l.Name, mirrorstate.Encode(*l)}, args...)...)
		if err == nil && tag.RowsAffected() == 0 {
			return ErrChanged
		}
		return err
	}
	const isFrom = ` WHERE (broker_id, name, value) = ($1, $2, $3)`
	switch {
	case e.From == nil && e.To == nil:
		return nil
	case e.From == nil:
		return exec(`INSERT INTO broker_config (broker_id, name, value) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`,
			e.To)
	case e.To == nil:
		return exec(`WITH s AS (DELETE FROM mirror_state WHERE link = $4) DELETE FROM broker_config`+isFrom, e.From,
			e.From.ID)
	case e.From == e.To:
		return exec(`SELECT FROM broker_config`+isFrom+` FOR SHARE`, e.From)
	}
	return exec(`UPDATE broker_config SET value = $4`+isFrom, e.From, mirrorstate.Encode(*e.To))
}

func (t TopicEdit) write(ctx context.Context, tx pgx.Tx, brokers image.BrokersByID) (err error) {
	from := t.From
	if from == nil {
		from = &metadata.Topic{ID: uuid.New()}
		err = topics.Insert(ctx, tx, from.ID, t.Name)
	} else {
		err = t.change(ctx, tx)
	}
	if err == nil {
		err = topics.ReplaceConfigs(ctx, tx, from, t.Configs)
	}
	if err != nil || len(t.Starts) == 0 {
		return err
	}
	assignment, err := metadata.Place(brokers, len(from.Partitions), len(t.Starts), t.Replicas, int(from.ID[0]))
	if err != nil {
		return err
	}
	added, err := topics.NewPartitions(from.ID, len(from.Partitions), assignment, brokers)
	if err != nil {
		return err
	}
	for i, p := range added {
		p.LogStartOffset = t.Starts[i]
	}
	if err := topics.InsertPartitions(ctx, tx, added); err != nil {
		return err
	}
	return topics.SavePartitionStates(ctx, tx, added)
}

func (t TopicEdit) change(ctx context.Context, tx pgx.Tx) error {
	var configs map[string]string
	var epochs []int32
	id := t.From.ID
	err := tx.QueryRow(ctx, `SELECT (SELECT jsonb_object_agg(name, value) FROM topic_config WHERE topic_id = $1),
		ARRAY(SELECT leader_epoch FROM partition JOIN topic USING (topic_id) WHERE topic_id = $1 AND name = $2
			ORDER BY partition)`, id, t.From.Name).Scan(&configs, &epochs)
	if err != nil {
		return err
	} else if !maps.Equal(configs, t.From.Configs) || len(epochs) != len(t.From.Partitions) {
		return ErrChanged
	}
	if t.Stop || t.Final != nil {
		for i, p := range t.From.Partitions {
			last := t.Final[p.TopicPartition]
			if t.Final != nil && (!last.Stopped || last.LeaderEpoch != epochs[i]) {
				return ErrChanged
			}
			epochs[i] = max(epochs[i], last.SourceEpoch) + 1
		}
		_, err = tx.Exec(ctx, `UPDATE partition SET leader_epoch = ($2::int[])[partition + 1],
			partition_epoch = partition_epoch + 1 WHERE topic_id = $1`, id, epochs)
	}
	if err == nil && t.Final != nil {
		err = topics.BeginFirstEpochs(ctx, tx, id)
	}
	if err == nil && t.Name != t.From.Name {
		err = topics.Rename(ctx, tx, id, t.Name)
	}
	return err
}

// SetState returns the edit that gives t a state, and its Origin as it is now.
func SetState(t *mirrorstate.Topic, state mirrorstate.State) TopicEdit {
	e := TopicEdit{From: t.Topic, Name: t.Name, Configs: maps.Clone(t.Configs)}
	e.Configs[config.MirrorState], e.Configs[config.MirrorOrigin] = string(state), mirrorstate.Encode(t.Origin)
	return e
}
