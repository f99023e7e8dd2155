package mirror

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/protocol"
	"varve/internal/store/losses"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// A lateCopy is what varve topic copy has done for a promoted topic. The link remembers it, because that command's
// checkpoints expire, and the status would then advise to append the same records again.
type lateCopy struct {
	Source   uuid.UUID       `json:"source"`   // the id of the source's topic
	Ends     map[int32]int64 `json:"ends"`     // up to which the source's records are here
	Returned bool            `json:"returned"` // records were copied back, so the source is in use again
}

// watched returns the topics whose sources must get no more records.
func watched(topics []*mirrorstate.Topic) []*mirrorstate.Topic {
	return slices.DeleteFunc(slices.Clone(topics),
		func(t *mirrorstate.Topic) bool { return t.State != mirrorstate.Promoted || !t.Watched })
}

// Address returns how a user's command reaches the source.
func (v *View) Address() kafkasource.Address {
	security := strings.TrimSpace(v.conn.file["security.protocol"])
	if security == "" || strings.EqualFold(security, "PLAINTEXT") {
		return v.Source.Address("")
	}

	path, _ := SourceFile(v.conn.dir, v.conn.name) // the view has read it
	return v.Source.Address(path)
}

// lateWrites looks for records that the sources of promoted topics have, and that are not here.
func (v *View) lateWrites(ctx context.Context) []error {
	// A renamed old copy has a successor, which gets the source's records.
	topics := slices.DeleteFunc(watched(v.Local),
		func(t *mirrorstate.Topic) bool { return t.Cluster != v.SourceID || t.Name != v.Link.Prefix+t.Source })
	if len(topics) == 0 {
		return nil
	}

	checkpoints, err := v.Store.Checkpoints(ctx, IDsOf(topics))
	if err != nil {
		return []error{err}
	}
	stored := map[metadata.TopicID]lateCopy{}
	if err := v.Store.LoadMirrorState(ctx, v.Link.ID, mirrors.LateCopies, &stored); err != nil {
		return []error{err}
	}

	problems := []error{kafkasource.UpdateBounds(ctx, v.Source, kafkasource.PartitionsOf(v.SourcesOf(topics)))}
	copies := maps.Clone(stored)
	for _, t := range topics {
		source := v.SourceOf(t)
		ends := checkpoints.Ends(t.Topic)
		if source.ID != t.TopicID && t.TopicID != uuid.Nil { // a producer has created it again
			clear(ends)
		} else if !checkpoints[t.Partitions[0].TopicPartition].Stopped { // a failover of Postgres has lost the ends
			continue
		}

		done := lateCopy{Source: source.ID, Ends: ends}
		if before, found := stored[t.ID]; found && before.Source == source.ID {
			done = before
		}
		if done.Returned || source.LateWrites(v.Address(), t.Name, done.Ends) == nil {
			continue
		}

		done, err := v.findCopies(ctx, t, done, checkpoints)
		copies[t.ID] = done
		if err == nil && !done.Returned {
			err = source.LateWrites(v.Address(), t.Name, done.Ends)
		}
		problems = append(problems, err)
	}

	if !reflect.DeepEqual(copies, stored) {
		problems = append(problems, v.Store.SaveMirrorState(ctx, v.Link.ID, mirrors.LateCopies, copies))
	}
	return problems
}

// findCopies returns done with what the checkpoints of varve topic copy say, in both clusters.
// It withdraws the loss of a failover once its records are appended.
func (v *View) findCopies(ctx context.Context, t *mirrorstate.Topic, done lateCopy,
	checkpoints mirrorstate.Checkpoints) (lateCopy, error) {
	offsets, err := v.Store.OffsetsIn(ctx, []metadata.TopicID{t.ID})
	if err != nil {
		return done, err
	}

	source := v.SourceOf(t)
	there := topiccopy.Origin{Cluster: v.SourceID, Topic: t.Source, TopicID: source.ID}
	group := topiccopy.CheckpointGroup(there, t.Name)
	done.Ends = maps.Clone(done.Ends)
	appended := map[int32]topiccopy.Range{}
	for _, o := range offsets {
		copied, ok := topiccopy.ParseCheckpoint(o.Metadata)
		if !ok || o.GroupID != group || int(o.Partition) >= len(source.Partitions) {
			continue
		}

		// Nobody can append what the source has deleted.
		next := max(done.Ends[o.Partition], source.Partitions[o.Partition].Start)
		done.Ends[o.Partition] = copied.Advance(next)
		appended[o.Partition] = copied
	}

	isLacking := func(p *metadata.Partition) bool {
		c := checkpoints[p.TopicPartition]
		return appended[p.TopicPartition.Partition].Advance(c.CopiedEnd()) < c.SourceEnd
	}
	if len(appended) > 0 && source.ID == t.TopicID && !slices.ContainsFunc(t.Partitions, isLacking) {
		if err := v.Store.WithdrawLosses(ctx, t.ID, losses.MirrorFailover); err != nil {
			return done, err
		}
	}

	// If the source's user may not read that group, the copies count as late writes.
	here := topiccopy.Origin{Cluster: protocol.ClusterID(v.Image.ClusterID), Topic: t.Name, TopicID: t.ID}
	returned, err := topiccopy.Progress(ctx, v.Source.Client, here, t.Source)
	done.Returned = err == nil && len(returned) > 0
	return done, nil
}
