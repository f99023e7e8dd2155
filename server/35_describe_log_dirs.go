package server

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/base/diskspace"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DescribeLogDirs, min: 1, max: 5, needs: rights{{toDescribe, onCluster}},
	handle: handleDescribeLogDirs})

// handleDescribeLogDirs reports each log directory. If the request asks for all topics, it also
// reports the bucket as one more directory, "remote://BUCKET/PREFIX", as Redpanda does. Only a
// partition's leader reports what the bucket has of it. A segment that is both on disk and in the
// bucket counts twice: in its log directory, and in the bucket's directory.
func handleDescribeLogDirs(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeLogDirsRequest)
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	wanted := wantedPartitions(s.cfg.Image(), req)

	works := map[string]bool{}
	for _, d := range s.cfg.Dirs {
		if d.Failure() == nil {
			works[d.Path()] = true
			resp.Dirs = append(resp.Dirs, s.localDir(wanted, d))
		}
	}

	// The loop above has reported the directories that work. Any other configured directory has
	// failed, at the broker's start or since. If s.cfg.Dirs is empty, which happens only in tests,
	// no directory is reported as failed.
	for _, path := range s.cfg.Broker().LogDirs {
		if !works[path] && len(s.cfg.Dirs) > 0 {
			rd := kmsg.NewDescribeLogDirsResponseDir()
			rd.Dir = path
			rd.ErrorCode = kerr.KafkaStorageError.Code
			rd.TotalBytes = -1
			rd.UsableBytes = -1
			resp.Dirs = append(resp.Dirs, rd)
		}
	}

	// A client that names partitions wants to know in which directory each of them is. If the
	// answer lists a partition in several directories, the client takes the last one, which would
	// be the bucket. So the answer leaves the bucket out if the request names partitions.
	if s.cfg.Remote != nil && req.Topics == nil {
		resp.Dirs = append(resp.Dirs, s.remoteDir(wanted))
	}
	return answer(resp)
}

// A wantedTopic is a topic that the request asks for. It has the requested partitions, in ascending
// order.
type wantedTopic struct {
	topic      *metadata.Topic
	partitions []*metadata.Partition
}

// wantedPartitions lists the topics that the request names, or all topics if its list is null. An
// empty list gives no topics. Unknown topics and partitions are left out, as in Kafka.
func wantedPartitions(im *metadata.Image, req *kmsg.DescribeLogDirsRequest) []wantedTopic {
	var out []wantedTopic
	if req.Topics == nil {
		for _, name := range visibleNames(im) {
			out = append(out, wantedTopic{im.ByName[name], im.ByName[name].Partitions})
		}
		return out
	}

	// A request may name a topic more than once. The topic then gets one entry, with the partitions
	// of all those mentions.
	index := map[string]int{}
	for _, t := range req.Topics {
		topic := im.ByName[t.Topic]
		if topic == nil {
			continue
		}

		i, again := index[t.Topic]
		if !again {
			i = len(out)
			index[t.Topic] = i
			out = append(out, wantedTopic{topic: topic})
		}

		for _, n := range t.Partitions {
			if p := im.Partition(metadata.TopicPartition{TopicID: topic.ID, Partition: n}); p != nil {
				out[i].partitions = append(out[i].partitions, p)
			}
		}
	}

	// A partition that is named many times is listed once. Otherwise a small request could cause a
	// huge answer.
	for i := range out {
		slices.SortFunc(out[i].partitions, func(a, b *metadata.Partition) int {
			return cmp.Compare(a.TopicPartition.Partition, b.TopicPartition.Partition)
		})
		out[i].partitions = slices.Compact(out[i].partitions)
	}
	return out
}

// A usage gives the size and the lag of a partition's log in one directory.
type usage struct {
	bytes int64
	// lag says by how many offsets the log is behind the high watermark. For a future log, it says
	// how far that log is behind the log that it will replace.
	lag int64
	// future is true while the partition is being copied here from another directory.
	future bool
}

// describeDir lists the partitions that usageOf finds in a directory.
func describeDir(path string, wanted []wantedTopic,
	usageOf func(p *metadata.Partition) (u usage, found bool)) kmsg.DescribeLogDirsResponseDir {
	rd := kmsg.NewDescribeLogDirsResponseDir()
	rd.Dir = path

	for _, w := range wanted {
		rt := kmsg.NewDescribeLogDirsResponseDirTopic()
		rt.Topic = w.topic.Name
		for _, p := range w.partitions {
			u, found := usageOf(p)
			if !found {
				continue
			}

			rp := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
			rp.Partition = p.TopicPartition.Partition
			rp.Size = u.bytes
			rp.OffsetLag = u.lag
			rp.IsFuture = u.future
			rt.Partitions = append(rt.Partitions, rp)
		}

		if len(rt.Partitions) > 0 {
			rd.Topics = append(rd.Topics, rt)
		}
	}
	return rd
}

// localDir reports what a log directory has. A partition that moves between two directories is in
// both.
func (s *Server) localDir(wanted []wantedTopic, dir *commitlog.Dir) kmsg.DescribeLogDirsResponseDir {
	rd := describeDir(dir.Path(), wanted, func(p *metadata.Partition) (u usage, found bool) {
		replica, err := s.cfg.Partitions.Partition(p.TopicPartition)
		if err != nil {
			return u, false
		}

		// Until a move is complete, the new directory shows a future replica (KIP-113).
		if future, moving := replica.Future(); moving && future.Dir == dir.Path() {
			return usage{future.Bytes, future.Lag, true}, true
		}

		o := replica.Offsets()
		return usage{bytes: replica.Log().Size(), lag: max(o.HighWatermark-o.End, 0)}, replica.Log().Dir() == dir
	})
	rd.TotalBytes, rd.UsableBytes = diskspace.Space(dir.Path())
	rd.IsCordoned = s.cfg.Broker().IsCordoned(dir.Path())
	return rd
}

// remoteDir reports what the bucket has of the partitions that this broker leads.
func (s *Server) remoteDir(wanted []wantedTopic) kmsg.DescribeLogDirsResponseDir {
	name := "remote://bucket"
	if u, err := url.Parse(s.cfg.Broker().BucketURL); err == nil {
		name = "remote://" + u.Host + u.Path
	}

	rd := describeDir(name, wanted, func(p *metadata.Partition) (u usage, found bool) {
		u.bytes = s.cfg.Remote.RemoteBytes(p.TopicPartition)
		return u, p.Leader == s.cfg.Self && u.bytes > 0
	})
	// -1 stands for unknown.
	rd.TotalBytes = -1
	rd.UsableBytes = -1
	return rd
}
