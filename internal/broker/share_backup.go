package broker

import (
	"context"
	"maps"
	"time"

	"golang.org/x/time/rate"

	"varve/internal/base/jobs"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/store/shares"
	"varve/metadata"
)

// A shareBackups asks for a backup when a share group gets a start offset or a setting. A restore that lacked these
// would skip records, whereas one that lacks acknowledgements only repeats some. It also asks after a fork or an
// import, whose segments only Postgres can name, and when a mirror changes.
type shareBackups struct {
	*broker
	limiter *rate.Limiter // all backups of the last hour are kept

	checked  *metadata.Image
	starts   shares.Starts
	settings map[[2]string]string // by group and name
	copies   map[metadata.TopicID]bool
}

func (b *broker) shareBackupJob() jobs.Job {
	s := &shareBackups{broker: b, limiter: rate.NewLimiter(rate.Every(10*time.Second), 20)}
	return jobs.Job{Name: "share-backup", Every: 200 * time.Millisecond, MaxBackoff: 5 * time.Second,
		Scope: jobs.Controller, RunOnce: s.runOnce}
}

// runOnce reads Postgres only after a change of the metadata, which a new start offset is.
func (s *shareBackups) runOnce(ctx context.Context) error {
	im := s.publisher.Image()
	if im == s.checked || s.limiter.Tokens() < 1 {
		return nil
	}
	starts, err := s.store.ShareStarts(ctx)
	if err != nil {
		return err
	}

	settings := map[[2]string]string{}
	for group, own := range im.GroupConfigs {
		for name, value := range own {
			if config.IsShareSetting(name) {
				settings[[2]string{group, name}] = value
			}
		}
	}
	for name, link := range im.BrokerConfigs[mirrorstate.StoreID] {
		settings[[2]string{"", name}] = link
	}
	copies := map[metadata.TopicID]bool{}
	for id, t := range im.Topics {
		if t.FirstEpochs != nil {
			copies[id] = true
		}
	}
	if starts != s.starts || !maps.Equal(copies, s.copies) || !maps.Equal(settings, s.settings) {
		s.limiter.Reserve()
		s.backups.Wake()
	}
	s.checked, s.starts, s.settings, s.copies = im, starts, settings, copies
	return nil
}
