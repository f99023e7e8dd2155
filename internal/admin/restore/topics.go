package restore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// A renamedTopic was made after the backup, under the name of a topic that the backup has.
type renamedTopic struct {
	Was   string `json:"was"`
	Topic string `json:"topic"`
}

// reconcile takes over what was uploaded after the backup, also to deleted topics. Without disks it also
// takes over the topics of the tail objects, which it returns.
func (o Options) reconcile(ctx context.Context, survey *backup.Survey, store *postgres.Store,
	report *Report) (d backup.Differences, shipped *tails, err error) {
	archived, err := store.UnarchiveTopics(ctx)
	if err == nil {
		shipped, err = o.readTails(ctx, store, report)
	}
	if err == nil && o.DisksLost {
		err = shipped.adoptTopics(ctx, report)
	}
	observed := &observedStore{Store: store}
	if err == nil {
		d, err = survey.Reconcile(ctx, observed)
	}
	if err == nil {
		err = report.addLostIndexes(ctx, store, observed.unindexed)
	}
	if err == nil && !o.DisksLost {
		err = store.RearchiveTopics(ctx, archived)
	}
	if err != nil || len(d.Topics) == 0 {
		return d, shipped, err
	}

	im, err := store.Snapshot(ctx)
	if err != nil {
		return d, shipped, err
	}
	for _, t := range metadata.TopicsByName(im.Topics) {
		i := slices.IndexFunc(d.Topics, func(name string) bool {
			return strings.Contains(t.Name, "-restored-") && t.Name == metadata.SpareName(name, t.ID)
		})
		if i < 0 {
			continue
		}
		report.addRenamed(d.Topics[i], t.Name)
		d.Topics[i] = t.Name
	}
	return d, shipped, adoptFormerNames(ctx, store, im, d.FormerNames)
}

// adoptFormerNames names the deleted topics of im that have come back with only their hidden name.
func adoptFormerNames(ctx context.Context, store *postgres.Store, im *metadata.Image,
	uploaded map[metadata.TopicID]string) error {
	known, err := store.FormerNames(ctx, slices.Collect(maps.Keys(uploaded)))
	for id, name := range known {
		if err == nil && metadata.IsHidden(name) && !im.Topics[id].IsVisible() {
			err = store.AdoptDeletion(ctx, id, uploaded[id])
		}
	}
	return err
}

func (report *Report) addRenamed(was, is string) {
	report.Renamed = append(report.Renamed, renamedTopic{was, is})
	report.say("another topic %q was made after that: it comes back as %q, unless a broker's disk remembers "+
		"its name. To give it that name, delete both topics and run `varve topic restore %[2]s --as %[1]s`", was, is)
}

func isNameTaken(err error) bool {
	return errors.Is(err, kerr.TopicAlreadyExists) || errors.Is(err, kerr.InvalidTopicException)
}

func (report *Report) sayNameTaken(name string) {
	report.say("a deleted topic was restored as %q after that, but another topic has this name: find it with "+
		"`varve topic deleted`, and restore it before you accept this restore", name)
}

// adoptUndeletions brings back the topics that are deleted in im, the backup, and whose later leaders
// have uploaded under a visible name last. They would expire otherwise, as no disk remembers them.
func adoptUndeletions(ctx context.Context, store *postgres.Store, im *metadata.Image, d backup.Differences,
	shipped *tails, report *Report) error {
	for _, t := range metadata.TopicsByName(im.Topics) {
		// An upload of the same epoch or an earlier one may have begun before the deletion.
		later := func(s metadata.RemoteSegment) bool {
			return s.TopicPartition.TopicID == t.ID && s.LeaderEpoch > im.Partition(s.TopicPartition).LeaderEpoch &&
				!shipped.isLaterThan(&s)
		}
		names := d.Names[t.ID]
		if t.IsVisible() || len(names) == 0 || metadata.IsHidden(names[0]) || !slices.ContainsFunc(d.Adopted, later) {
			continue
		}

		switch err := store.AdoptUndeletion(ctx, t.ID, names[0]); {
		case isNameTaken(err):
			report.sayNameTaken(names[0])
		case err != nil:
			return err
		default:
			report.say("a deleted topic was restored as %q after that, and comes back", names[0])
		}
	}
	return nil
}

// renameEpochs is by how much leader epochs rise when a topic gets another name: one each for its deletion
// and its return, and two for metadata.Topic.FirstEpochs.
const renameEpochs = 4

// findRenamed returns the topics whose uploads may have batches that were written under another name.
// A segment states only the name at its upload, so its leader epoch has to rule out others before.
// im has the epochs of the backup.
func findRenamed(im *metadata.Image, d backup.Differences) map[metadata.TopicID]bool {
	renamed := map[metadata.TopicID]bool{}
	for id, names := range d.Names {
		if t := im.Topics[id]; t != nil && !slices.Equal(names, []string{t.Name}) {
			renamed[id] = true
		}
	}
	for i := range d.Adopted {
		s := &d.Adopted[i]
		if p := im.Partition(s.TopicPartition); p != nil && s.LeaderEpoch-p.LeaderEpoch >= renameEpochs {
			renamed[s.TopicPartition.TopicID] = true
		}
	}
	return renamed
}

// forgetRenamed is for topics that have had another name since the backup, which no disk remembers.
// Producers number their batches by name, so a new batch might pass for a retry, and be dropped.
func forgetRenamed(ctx context.Context, store *postgres.Store, renamed map[metadata.TopicID]bool) error {
	for id := range renamed {
		if err := store.ForgetSequences(ctx, id); err != nil {
			return err
		}
	}
	return nil
}
