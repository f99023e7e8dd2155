package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"varve/backup"
	"varve/metadata"
	"varve/tiering"
)

// adoptTopics applies what the tails say of topics since the backup, and notes the changes in report.
//
// It comes before uploads are adopted, which do not tell settings. A fork or an import that has shipped
// no records is left to them: without segments it would come back as an empty topic.
func (t *tails) adoptTopics(ctx context.Context, report *Report) error {
	im, err := t.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	later := slices.DeleteFunc(t.index.Topics(), func(s *tiering.ReplayTopic) bool {
		return !s.Version.After(t.backup) || im.Topics[s.ID] == nil && s.FirstEpochs != nil && !s.HasRecords
	})

	// All names are given up before any is taken.
	for _, s := range later {
		if was := im.Topics[s.ID]; was.IsVisible() && was.Name != s.Name && !t.undo {
			if err := t.store.AdoptDeletion(ctx, s.ID, cmp.Or(s.VisibleName, was.Name)); err != nil {
				return err
			}
		}
	}
	for _, s := range later {
		if err := t.adoptTopic(ctx, im, s); err != nil {
			return err
		}
	}

	now, err := t.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	for _, s := range later {
		report.addShippedTopic(im.Topics[s.ID], now.Topics[s.ID], s)
		report.addFewerReplicas(now.Topics[s.ID], s)
	}
	return nil
}

// adoptTopic gives a topic the state s. im is the backup.
func (t *tails) adoptTopic(ctx context.Context, im *metadata.Image, s *tiering.ReplayTopic) (err error) {
	was, deleted := im.Topics[s.ID], metadata.IsHidden(s.Name)
	if was == nil || len(was.Partitions) < int(s.Partitions) {
		made, err := t.store.AdoptReplicated(ctx, im.ClusterID, s.ID, s.Name, int(s.Partitions),
			int(s.ReplicationFactor))
		if err != nil || was == nil && !made {
			return err
		}
	}

	switch {
	case deleted && was == nil && s.VisibleName != "":
		err = t.store.AdoptDeletion(ctx, s.ID, s.VisibleName)
	case !deleted && was != nil && was.Name != s.Name && (!t.undo || !was.IsVisible()):
		if err = t.store.AdoptUndeletion(ctx, s.ID, s.Name); isNameTaken(err) {
			err = nil // it stays deleted, and the report says so
		}
	}
	if err == nil && s.Partitions > 0 && (was == nil || !t.undo && !maps.Equal(was.Configs, s.Configs)) {
		err = t.store.AdoptConfigs(ctx, s.ID, s.Configs)
	}
	return err
}

// isLaterThan reports whether the tails know the state of a segment's topic after its upload.
func (t *tails) isLaterThan(s *metadata.RemoteSegment) bool {
	last := t.index.LastLeader(s.TopicPartition)
	return last != nil && last.Epoch >= s.LeaderEpoch
}

// settleRenamed corrects which topics may have batches that were written under another name. If the tails state from
// which epochs on a topic has its name, it keeps the sequences since. im has the epochs of the backup.
func (t *tails) settleRenamed(ctx context.Context, im *metadata.Image, d backup.Differences,
	renamed map[metadata.TopicID]bool) error {
	outdated := map[metadata.TopicID]bool{}
	for i := range d.Adopted {
		if !t.isLaterThan(&d.Adopted[i]) {
			outdated[d.Adopted[i].TopicPartition.TopicID] = true
		}
	}
	var stated []*metadata.Topic
	for _, s := range t.index.Topics() {
		switch topic := im.Topics[s.ID]; {
		case topic == nil || !s.Version.After(t.backup):
		case topic.IsVisible() && topic.Name == s.Name && s.Partitions > 0 && !outdated[s.ID]:
			stated = append(stated, &metadata.Topic{ID: s.ID, FirstEpochs: s.FirstEpochs})
			delete(renamed, s.ID)
		case topic.Name != s.Name || !slices.Equal(topic.FirstEpochs, s.FirstEpochs):
			renamed[s.ID] = true
		}
	}
	return t.store.AdoptFirstEpochs(ctx, stated)
}
