package replay

import (
	"testing"

	"github.com/google/uuid"

	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

func TestTheLatestStatementSaysWhetherTheBucketHasAll(t *testing.T) {
	t.Parallel()
	const backupVersion = 10
	tp := metadata.TopicPartition{TopicID: uuid.New()}
	described := func(version int64, fallback string) *tail.Object {
		configs := map[string]string{config.ReplicationPath: "bucket", config.ReplicationFallback: fallback}
		return &tail.Object{MetadataVersion: version,
			Topics: []tail.Topic{{ID: tp.TopicID, Name: "flights", Partitions: 1, Configs: configs}}}
	}
	sliced := func(version int64, fallback string, inSync bool) *tail.Object {
		o := described(version, fallback)
		o.Slices = []tail.Slice{{TopicID: tp.TopicID, InSync: inSync}}
		return o
	}

	for name, c := range map[string]struct {
		inBackup bool
		objects  []*tail.Object
		want     bool
	}{
		"only the backup":        {true, nil, true},
		"a later slice":          {false, []*tail.Object{sliced(11, "none", true)}, true},
		"a later backup":         {false, []*tail.Object{sliced(9, "none", true)}, false},
		"joined before a backup": {true, []*tail.Object{sliced(9, "none", false)}, true},
		"an earlier release":     {true, []*tail.Object{sliced(11, "none", false)}, false},
		"a fallback":             {true, []*tail.Object{sliced(11, "direct", true)}, false},
		"switched and back": {true,
			[]*tail.Object{sliced(11, "none", true), described(12, "direct"), described(13, "none")}, false},
	} {
		x := newIndex(Config{Rank: func(uuid.UUID) (int, bool) { return 0, true }})
		for _, o := range c.objects {
			x.add(tail.Info{}, o)
		}
		if _, isAll := x.AcknowledgedEnd(tp, Version{Metadata: backupVersion}, c.inBackup); isAll != c.want {
			t.Errorf("%s: %t", name, isAll)
		}
	}
}
