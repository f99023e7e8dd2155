package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/shares"
	"varve/metadata"
)

// shareProtocol marks a GroupState whose Consumer has the members of a share group.
const shareProtocol = "share"

// LoadShard reads the groups of a shard for its new owner. NOT_COORDINATOR when epoch is stale.
func (s *Store) LoadShard(ctx context.Context, shard, epoch int32) ([]metadata.GroupState, error) {
	var out []metadata.GroupState
	err := LoadOwned(ctx, s.db, db.GroupOp("load group shard"), shard, epoch, func(batch *pgx.Batch) {
		queueGroups(batch, shard, &out)
	})
	return out, err
}

// queueGroups has batch read the groups of a shard.
func queueGroups(batch *pgx.Batch, shard int32, out *[]metadata.GroupState) {
	batch.Queue(
		`SELECT group_id, shard, generation, protocol_type, protocol, leader, members, state_since, consumer, share
		FROM grp WHERE shard = $1 ORDER BY group_id`, shard).Query(func(rows pgx.Rows) (err error) {
		*out, err = pgx.CollectRows(rows, scanGroup)
		return err
	})
}

func scanGroup(row pgx.CollectableRow) (metadata.GroupState, error) {
	var g metadata.GroupState
	var id, protocolType, protocol, leader, members, consumer, share []byte
	err := row.Scan(&id, &g.Shard, &g.Generation, &protocolType, &protocol, &leader, &members, &g.StateSince, &consumer,
		&share)
	if err != nil {
		return g, err
	}

	g.GroupID = string(id)
	g.ProtocolType = string(protocolType)
	g.Protocol = string(protocol)
	g.Leader = string(leader)
	if len(share) > 0 {
		g.ProtocolType, members, consumer = shareProtocol, nil, share
	}

	if g.Members, err = decodeMembers(members); err != nil {
		return g, fmt.Errorf("members of group %q: %w", g.GroupID, err)
	}
	if g.Consumer, err = decodeConsumerGroup(consumer); err != nil {
		return g, fmt.Errorf("consumer group %q: %w", g.GroupID, err)
	}

	// A broker of the version before does not know the column consumer. If it made this a classic
	// group, what the column says is out of date.
	if len(g.Members) > 0 {
		g.Consumer = nil
	}
	return g, nil
}

// SaveGroup stores a group's state. It fails with NOT_COORDINATOR if epoch is not that of g.Shard.
func (s *Store) SaveGroup(ctx context.Context, epoch int32, g metadata.GroupState) error {
	members, err := encodeMembers(g.Members)
	if err != nil {
		return err
	}
	consumer, err := encodeConsumerGroup(g.Consumer)
	if err != nil {
		return err
	}
	share := []byte{}
	if g.ProtocolType == shareProtocol {
		consumer, share = share, consumer
	}

	return s.db.Update(ctx, db.GroupOp("save group"), func(ctx context.Context, tx pgx.Tx) error {
		if err := fenceShard(ctx, tx, g.Shard, epoch); err != nil {
			return err
		}

		_, err := tx.Exec(ctx,
			`INSERT INTO grp (group_id, shard, generation, protocol_type, protocol, leader, members, state_since,
				consumer, share)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
			ON CONFLICT (group_id) DO UPDATE SET generation = $3, protocol_type = $4, protocol = $5, leader = $6,
				members = $7, state_since = $8, consumer = $9, share = $10`,
			[]byte(g.GroupID), g.Shard, g.Generation, []byte(g.ProtocolType), []byte(g.Protocol), []byte(g.Leader),
			members, g.StateSince, consumer, share)
		return err
	})
}

// DeleteGroups deletes groups of a shard with their offsets; absent ones are no error.
// NOT_COORDINATOR when epoch is stale; POLICY_VIOLATION if dead letters are unwritten.
func (s *Store) DeleteGroups(ctx context.Context, epoch int32, shard int32, groups []string) error {
	ids := make([][]byte, len(groups))
	for i, g := range groups {
		ids[i] = []byte(g)
	}

	return s.changeShares(ctx, "delete groups", shard, epoch,
		func(ctx context.Context, tx pgx.Tx) (shares.Change, error) {
			return shares.DeleteGroups(ctx, tx, shard, ids)
		})
}

// memberRecord is a member as stored: clients choose these strings, and JSON would alter what is
// not UTF-8.
type memberRecord struct {
	MemberID, ClientID, ClientHost   []byte
	InstanceID                       *[]byte `json:",omitempty"`
	SessionTimeout, RebalanceTimeout time.Duration
	Metadata, Assignment             []byte
}

func encodeMembers(members []metadata.GroupMember) ([]byte, error) {
	records := make([]memberRecord, len(members))
	for i, m := range members {
		records[i] = memberRecord{
			MemberID: []byte(m.MemberID), ClientID: []byte(m.ClientID), ClientHost: []byte(m.ClientHost),
			InstanceID:     optionalBytes(m.InstanceID),
			SessionTimeout: m.SessionTimeout, RebalanceTimeout: m.RebalanceTimeout,
			Metadata: m.Metadata, Assignment: m.Assignment,
		}
	}
	return json.Marshal(records)
}

func decodeMembers(data []byte) ([]metadata.GroupMember, error) {
	if len(data) == 0 {
		return nil, nil
	}
	var records []memberRecord
	if err := json.Unmarshal(data, &records); err != nil {
		return nil, err
	}

	var members []metadata.GroupMember
	for _, r := range records {
		members = append(members, metadata.GroupMember{
			MemberID: string(r.MemberID), ClientID: string(r.ClientID), ClientHost: string(r.ClientHost),
			InstanceID:     optionalString(r.InstanceID),
			SessionTimeout: r.SessionTimeout, RebalanceTimeout: r.RebalanceTimeout,
			Metadata: r.Metadata, Assignment: r.Assignment,
		})
	}
	return members, nil
}
