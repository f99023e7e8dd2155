package tiering_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog/record"
	bucketdrain "varve/internal/bucket/drain"
	"varve/metadata"
	tailreplay "varve/tiering/internal/replay"
)

var viaBucket = map[string]string{"varve.replication.path": "bucket"}

// writeObjects ships so many objects, each with a batch of the current partition.
func (s *shippingStack) writeObjects(n, size int) {
	s.t.Helper()
	for range n {
		end := s.write(size)
		eventually(s.t, func() bool {
			s.ship()
			return s.partition.Offsets().HighWatermark == end
		})
	}
}

func TestTheTailOfTheBucketPathIsLimited(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string][2]int64{"bytes": {10_000, 0}, "objects": {0, 10}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startShipping(t, nil)
			s.cfg.TailLimits = func() (bytes, objects int64) { return limits[0], limits[1] }
			s.replaceTier()
			s.writeObjects(12, 1000)
			direct := s.partition

			s.create("clicks", viaBucket)
			s.writeObjects(3, 1000)
			must(t, s.runJob(t.Context(), "tail-limit"))
			if s.partition.Log().Sealed() > 0 {
				t.Fatal("a log within the limits was sealed")
			}

			s.writeObjects(9, 1000)
			must(t, s.runJob(t.Context(), "tail-limit"))
			if live := s.live(); len(live) != 1 || live[0].EndOffset != 120 || direct.Log().Sealed() > 0 {
				t.Errorf("the segments are %+v, and the direct topic has %d", live, direct.Log().Sealed())
			}
		})
	}
}

func TestRemovedRecordsCountForTheLimit(t *testing.T) {
	t.Parallel()
	s := startShipping(t, viaBucket)
	s.undelete.Store(int64(time.Hour))
	s.cfg.TailLimits = func() (bytes, objects int64) { return 1000, 0 }
	s.replaceTier()
	s.writeObjects(1, 2000)
	must(t, s.partition.SetLogStart(10))

	must(t, s.runJob(t.Context(), "tail-limit"))
	if live := s.live(); len(live) != 1 || live[0].BaseOffset != 0 {
		t.Errorf("the segments are %+v", live)
	}
}

func TestAStopUploadsOnlyALargeBacklog(t *testing.T) {
	t.Parallel()
	s := startShipping(t, viaBucket)
	for _, want := range []int{0, 1} {
		s.writeObjects(10, 900_000)
		s.tier.UploadBacklogs(t.Context())
		if live := s.live(); len(live) != want {
			t.Errorf("the segments are %+v, want %d", live, want)
		}
	}
}

func TestAfterAStopAQuietTopicNeedsFewRequests(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.writeObjects(1, 100)
	quiet := s.partition.Key()
	s.create("clicks", viaBucket)
	s.writeObjects(50, 100)

	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	s.tier.RunAndDrain(stopped, &bucketdrain.Hook{Deadline: t.Context(),
		Run: func(ship func() bucketdrain.Results) { ship() }})

	s.tails.gets.Store(0)
	survey, err := tailreplay.NewSurvey(t.Context(), tailreplay.Config{Bucket: &s.tails,
		Rank:   func(uuid.UUID) (int, bool) { return 0, true },
		Wanted: func(metadata.TopicPartition) bool { return true }})
	must(t, err)
	x, err := survey.ReadIndex(t.Context(), map[metadata.TopicPartition]int64{quiet: 0})
	must(t, err)

	// The direct stream has a record and the other topic's description. The other stream ends with a summary.
	if gets := s.tails.gets.Load(); gets > 4 || x.LastLeader(quiet).End != 10 {
		t.Errorf("%d requests have found %+v", gets, x.LastLeader(quiet))
	}
	if objects := survey.Count(s.partition.Key(), 0); objects < 50 {
		t.Errorf("the busy topic needs %d objects", objects)
	}
}

func TestAnOpenTransactionDoesNotLiftTheLimit(t *testing.T) {
	t.Parallel()
	s := startShipping(t, viaBucket)
	s.cfg.TailLimits = func() (bytes, objects int64) { return 1000, 0 }
	s.replaceTier()
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, 0, 0, true
	batch := b.Add(time.Now().UnixMilli(), nil, nil).Build()
	_, err := s.partition.Log().Append(batch, s.partition.LeaderEpoch(), time.Now())
	must(t, err)

	for range 2 {
		s.writeObjects(1, 2000)
		must(t, s.runJob(t.Context(), "tail-limit"))
	}
	if live := s.live(); len(live) != 1 || s.partition.Log().Sealed() != 1 || s.partition.Offsets().LastStable != 0 {
		t.Errorf("the segments are %+v, of %d sealed ones", live, s.partition.Log().Sealed())
	}
}
