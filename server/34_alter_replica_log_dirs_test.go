package server

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
)

// twoDisks is a broker with two log directories that work and one that was left out. Of its topic
// "wire" the metadata knows where the first partition is.
type twoDisks struct {
	p     *peer
	dirs  []*commitlog.Dir
	out   string
	homes []*commitlog.Dir // of the partitions
}

func startTwoDisks(t *testing.T) *twoDisks {
	t.Helper()
	x := &twoDisks{out: t.TempDir()}
	for range 2 {
		d, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { d.Close() })
		x.dirs = append(x.dirs, d)
	}
	b := newBroker(t, map[string]string{"log.dirs": x.dirs[0].Path() + "," + x.dirs[1].Path() + "," + x.out})
	broker := func() *config.Broker { return b }
	im := imageOf()
	addTopic(im, "other", 1, 2).Partitions[0].Replicas[0] = 2

	parts := replica.NewManager(replica.Config{Self: 1, Dirs: x.dirs, Broker: broker, Store: &miniature{}})
	t.Cleanup(parts.Close)
	parts.Apply(im)
	wire := *im.ByName["wire"]
	for _, state := range wire.Partitions {
		eventually(t, "a log", func() bool {
			p, err := parts.Partition(state.TopicPartition)
			if err == nil {
				x.homes = append(x.homes, p.Log().Dir())
			}
			return err == nil
		})
	}

	known := *wire.Partitions[0]
	known.Dirs = []metadata.DirID{x.homes[0].ID()}
	known.PartitionEpoch = 1
	wire.Partitions = []*metadata.Partition{&known, wire.Partitions[1]}
	told := *im
	told.Topics = maps.Clone(im.Topics)
	told.ByName = maps.Clone(im.ByName)
	told.Topics[wire.ID] = &wire
	told.ByName["wire"] = &wire
	parts.Apply(&told)
	_, addr := startServer(t, Config{Image: func() *metadata.Image { return &told }, Partitions: parts, Broker: broker,
		Dirs: x.dirs})
	x.p = dial(t, addr)
	return x
}

// awayFrom returns the path of the other directory.
func (x *twoDisks) awayFrom(home *commitlog.Dir) string {
	return x.dirs[1-slices.Index(x.dirs, home)].Path()
}

// move asks for one move and returns the error code.
func (x *twoDisks) move(version int16, dir, topic string, partition int32) int16 {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	d := kmsg.NewAlterReplicaLogDirsRequestDir()
	rt := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
	rt.Topic = topic
	rt.Partitions = []int32{partition}
	d.Dir = dir
	d.Topics = []kmsg.AlterReplicaLogDirsRequestDirTopic{rt}
	req.Dirs = append(req.Dirs, d)
	return ask[*kmsg.AlterReplicaLogDirsResponse](x.p, req, version).Topics[0].Partitions[0].ErrorCode
}

// TestAlterReplicaLogDirs: a replica is moved, and what cannot be done has Kafka's error codes.
func TestAlterReplicaLogDirs(t *testing.T) {
	x := startTwoDisks(t)
	other := x.awayFrom(x.homes[0])
	for _, test := range []struct {
		dir       string
		topic     string
		partition int32
		want      error
	}{
		{x.homes[0].Path(), "wire", 0, nil},
		{x.awayFrom(x.homes[1]), "wire", 1, kerr.ReplicaNotAvailable}, // nobody knows yet where it is
		{other, "other", 0, kerr.ReplicaNotAvailable},
		{other, "wire", 9, kerr.UnknownTopicOrPartition},
		{other, "nope", 0, kerr.UnknownTopicOrPartition},
		{x.out, "wire", 0, kerr.KafkaStorageError},
		{"/nowhere", "nope", 0, kerr.LogDirNotFound},
		{other, "wire", 0, nil},
	} {
		for version := int16(1); version <= 2; version++ {
			checkCode(t, fmt.Sprint(test), x.move(version, test.dir, test.topic, test.partition), test.want, nil)
		}
	}

	eventually(t, "the log in the other directory", func() bool {
		for _, d := range ask[*kmsg.DescribeLogDirsResponse](x.p, kmsg.NewPtrDescribeLogDirsRequest(), 4).Dirs {
			if d.Dir == other && len(d.Topics) == 1 {
				return d.Topics[0].Partitions[0].Partition == 0 && !d.Topics[0].Partitions[0].IsFuture
			}
		}
		return false
	})
}
