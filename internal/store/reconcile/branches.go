package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// A database that was put back may make commits before a broker notices. Then it and the broker's memory are two
// branches, and versions do not tell which is later. What the database has stays, the memory adds what is missing, and
// the longer retention counts (docs/internals/design/0007-forgetful-postgres.md).

// retentionSettings are the limits beyond which records are deleted.
var retentionSettings = []string{"retention.ms", "retention.bytes", "log.retention.ms", "log.retention.bytes"}

// unlimited is the value of such a setting that deletes nothing.
const unlimited = "-1"

// hear is metadata.Hearing.Hear for a database that may have been put back.
func hear(h metadata.Hearing, t metadata.Testimony, now time.Time) metadata.Hearing {
	next := h.Hear(t, now)
	switch {
	case t.Reopens:
		// The brokers that ran on the database meanwhile have to be heard, too.
		next.Awaited = slices.Concat(h.Awaited, next.Awaited)
		slices.Sort(next.Awaited)
		next.Awaited = slices.Compact(next.Awaited)
	case next.Known <= h.Found:
		// The memory is of the database's own branch, and must not hide those of the lost one.
		next.Known = h.Known
		next.Awaited = h.Awaited
	}
	return next
}

// hasBranched returns true if found, which lacks commits of memory, has made others. version is what it had when the
// hearing began.
func hasBranched(found, memory *metadata.Image, version int64) bool {
	restarted := !found.ServerStart.Equal(memory.ServerStart)
	return version >= memory.Version || restarted && version > found.StartVersion
}

// mergeBranches returns a memory that the database can take over as a later one, and logs each conflict.
func (s *Store) mergeBranches(ctx context.Context, tx pgx.Tx, found *metadata.Image,
	t metadata.Testimony) (*metadata.Image, error) {
	deleted, err := db.CollectIDs(ctx, tx, `SELECT topic_id FROM deleted_topic
			WHERE deleted_at >= pg_postmaster_start_time()
		UNION SELECT topic_id FROM removal WHERE partition = -1 AND last_at >= pg_postmaster_start_time()
		UNION SELECT topic_id FROM kept_topic WHERE deleted_at >= pg_postmaster_start_time()`)
	if err != nil {
		return nil, err
	}

	m := merger{found: found, db: s.db, conflicts: &s.conflicts}
	merged := *t.Memory
	merged.Topics = m.topics(t, deleted)
	merged.BrokerConfigs = m.brokerConfigs(t.Memory.BrokerConfigs)
	merged.GroupConfigs = map[string]map[string]string{}
	maps.Copy(merged.GroupConfigs, found.GroupConfigs)
	for group, remembered := range t.Memory.GroupConfigs {
		merged.GroupConfigs[group] = m.configs("group "+group, found.GroupConfigs[group], remembered)
	}
	return &merged, nil
}

// recallBranch is recall for a database that has branched.
func (s *Store) recallBranch(ctx context.Context, tx pgx.Tx, found *metadata.Image, t metadata.Testimony,
	known int64) (err error) {
	memory := t.Memory
	if memory.Version > known {
		if t.Memory, err = s.mergeBranches(ctx, tx, found, t); err != nil {
			return err
		}
	}

	// Producers may have written to these topics since the database was put back.
	t.Deleted = nil
	if err := s.takeOver(ctx, tx, found, t, known); err != nil {
		return err
	}
	_, err = cluster.RecoverLevel(ctx, tx, memory)
	return err
}

// HasFoundConflicts reports whether a testimony through this Store has met a database that was put back and changed
// in another way than the broker remembers. The log has the conflicts. It is safe for concurrent use.
func (s *Store) HasFoundConflicts() bool { return s.conflicts.Load() }

// A merger decides between what the database has found and what a broker remembers.
type merger struct {
	found     *metadata.Image
	db        *db.DB
	conflicts *atomic.Bool // is set by the first one
}

func (m merger) conflict(format string, args ...any) {
	m.conflicts.Store(true)
	m.db.Logger.Error("metadata database was put back, and conflicts with a broker's memory",
		"reason", fmt.Sprintf(format, args...), "hint", "check that this is what you want, and change it otherwise")
}

// topics returns the remembered topics, without those that the database has deleted since it was put back.
func (m merger) topics(t metadata.Testimony, deleted []metadata.TopicID) map[metadata.TopicID]*metadata.Topic {
	taken := map[string]bool{}
	for id, here := range m.found.Topics {
		taken[normalName(here.Name)] = true
		if t.Memory.Topics[id] == nil && slices.Contains(t.Deleted, id) {
			m.conflict("topic %s stays, although the broker saw it deleted", here.Name)
		}
	}

	merged := map[metadata.TopicID]*metadata.Topic{}
	for id, remembered := range t.Memory.Topics {
		topic := *remembered
		switch here := m.found.Topics[id]; {
		case here != nil:
			topic.Name = here.Name
			topic.Configs = m.configs("topic "+here.Name, here.Configs, remembered.Configs)
		case slices.Contains(deleted, id):
			m.conflict("topic %s stays deleted", topic.Name)
			continue
		case taken[normalName(topic.Name)]:
			topic.Name = metadata.SpareName(topic.Name, id)
		}

		if topic.Name != remembered.Name {
			m.conflict("the topic that the broker knows as %s is named %s", remembered.Name, topic.Name)
		}
		merged[id] = &topic
	}
	return merged
}

func normalName(name string) string { return strings.ReplaceAll(name, ".", "_") }

func (m merger) brokerConfigs(
	remembered map[metadata.BrokerID]map[string]string) map[metadata.BrokerID]map[string]string {
	found := m.found.BrokerConfigs
	merged := map[metadata.BrokerID]map[string]string{}
	maps.Copy(merged, found)

	for id, configs := range remembered {
		switch {
		case id == metadata.NoBroker:
			merged[id] = m.configs("the cluster", found[id], configs)
		case id > metadata.NoBroker:
			merged[id] = m.configs(fmt.Sprint("broker ", id), found[id], configs)
		case found[id] == nil: // internal state, whose entries belong together
			merged[id] = configs
		}
	}

	// What those starts did not find is being written back.
	delete(merged, image.UncomparedID)
	return merged
}

// configs merges the settings of owner. It logs no values, since some are secret.
func (m merger) configs(owner string, found, remembered map[string]string) map[string]string {
	merged := map[string]string{}
	maps.Copy(merged, remembered)
	maps.Copy(merged, found)

	for name := range merged {
		here, isHere := found[name]
		old, isRemembered := remembered[name]
		switch {
		case isHere && isRemembered && here == old:
		case isRemembered && slices.Contains(retentionSettings, name):
			merged[name] = longerRetention(here, old)
			m.conflict("%s of %s is %s: the database had %q, the broker %q", name, owner, merged[name], here, old)
		case isHere:
			m.conflict("%s of %s stays as the database has it", name, owner)
		default:
			m.conflict("%s of %s is set as the broker remembers it", name, owner)
		}
	}
	return merged
}

// longerRetention returns the limit that keeps more. An empty one stands for a default that only brokers know.
func longerRetention(a, b string) string {
	x, errA := strconv.ParseInt(a, 10, 64)
	y, errB := strconv.ParseInt(b, 10, 64)
	if errA != nil || errB != nil || x < 0 || y < 0 {
		return unlimited
	}
	return strconv.FormatInt(max(x, y), 10)
}
