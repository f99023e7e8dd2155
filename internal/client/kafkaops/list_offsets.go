package kafkaops

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
)

// Unknown stands for an offset, a count or an age that is not known or does not exist.
const Unknown = -1

// What ListOffsets takes in place of a time.
const (
	Latest        = -1
	Earliest      = -2
	MaxTimestamp  = -3
	EarliestLocal = -4
	LatestTiered  = -5
)

const (
	// newLeaderTimeout is how long Retrying waits for new leaders to learn where their logs end.
	newLeaderTimeout = 5 * time.Second
	// newLeaderPause is the time between two requests to such leaders.
	newLeaderPause = 100 * time.Millisecond
)

// Leaders returns where to send a request about the partitions that a broker leads. It is called
// concurrently.
type Leaders func(broker int32) kmsg.Requestor

// A RequestFunc is a function that is a kmsg.Requestor.
type RequestFunc func(context.Context, kmsg.Request) (kmsg.Response, error)

// Request calls f.
func (f RequestFunc) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return f(ctx, req)
}

// Retrying leaves the routing of ListOffsets to a kgo.Client, which follows leaders that move. It
// also retries OFFSET_NOT_AVAILABLE for a few seconds: a new leader responds so until its followers
// have fetched (KIP-207).
func Retrying(client kmsg.Requestor) Leaders {
	request := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		giveUp := time.Now().Add(newLeaderTimeout)
		for {
			resp, err := client.Request(ctx, req)
			if err != nil || !hasNewLeader(resp) || time.Now().After(giveUp) || ctx.Err() != nil {
				return resp, err
			}
			wait.Sleep(ctx, newLeaderPause)
		}
	}
	return func(int32) kmsg.Requestor { return RequestFunc(request) }
}

func hasNewLeader(resp kmsg.Response) bool {
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.OffsetNotAvailable.Code {
				return true
			}
		}
	}
	return false
}

// A ListedOffset is a leader's response about one partition.
type ListedOffset struct {
	Offset    int64 // Unknown: no record is that new, or Err is set
	Timestamp int64 // in ms
	Err       error
}

// ListedOffsets has an entry for each partition that was asked for.
type ListedOffsets map[PartitionName]ListedOffset

// At returns the offset in a partition, or Unknown.
func (l ListedOffsets) At(p PartitionName) int64 {
	if found, asked := l[p]; asked && found.Err == nil {
		return found.Offset
	}
	return Unknown
}

// ListOffsets returns the offsets of partitions at a time in ms, or at Latest or another of
// the constants beside it. It asks all leaders at once, and one that fails affects only its
// own partitions. With committed, a partition ends where its first open transaction begins.
func ListOffsets(ctx context.Context, leaders Leaders, partitions []PartitionInfo, timestamp int64,
	committed bool) ListedOffsets {
	all := ListedOffsets{}
	led := map[int32][]PartitionName{}
	for _, p := range partitions {
		if _, isRepeated := all[p.PartitionName]; !isRepeated && p.Leader >= 0 {
			led[p.Leader] = append(led[p.Leader], p.PartitionName)
		}
		all[p.PartitionName] = ListedOffset{Unknown, Unknown, kerr.LeaderNotAvailable}
	}

	var mu sync.Mutex // guards all
	var requests sync.WaitGroup
	for leader, names := range led {
		requests.Go(func() {
			resp, err := listOffsetsRequest(names, timestamp, committed).RequestWith(ctx, leaders(leader))
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				for _, name := range names {
					all[name] = ListedOffset{Unknown, Unknown, err}
				}
			}
			if resp == nil { // a kgo.Client may have a response for some partitions beside its error
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					name := PartitionName{t.Topic, p.Partition}
					all[name] = ListedOffset{p.Offset, p.Timestamp, kerr.ErrorForCode(p.ErrorCode)}
				}
			}
		})
	}
	requests.Wait()
	return all
}

func listOffsetsRequest(names []PartitionName, timestamp int64, committed bool) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolationLevel(committed)
	slices.SortFunc(names, PartitionName.Compare)
	for i, name := range names {
		if i == 0 || name.Topic != names[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name.Topic})
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = name.Partition, timestamp
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, p)
	}
	return req
}

func isolationLevel(committed bool) int8 {
	if committed {
		return 1
	}
	return 0
}

// A LogRange has the log start offset and the end offset of a partition. Both are Unknown if Err
// is set.
type LogRange struct {
	Start, End int64
	Err        error
}

// Records returns how many offsets the partition has, or Unknown.
func (r LogRange) Records() int64 {
	if r.Err != nil {
		return Unknown
	}
	return max(r.End-r.Start, 0)
}

// LogRanges returns where partitions begin and end. committed is as for ListOffsets.
func LogRanges(ctx context.Context, leaders Leaders, partitions []PartitionInfo,
	committed bool) map[PartitionName]LogRange {
	var starts ListedOffsets
	var request sync.WaitGroup
	request.Go(func() { starts = ListOffsets(ctx, leaders, partitions, Earliest, committed) })
	ends := ListOffsets(ctx, leaders, partitions, Latest, committed)
	request.Wait()

	all := map[PartitionName]LogRange{}
	for name, end := range ends {
		// Retention may have passed the end between the two responses.
		all[name] = LogRange{Start: starts[name].Offset, End: max(end.Offset, starts[name].Offset)}
		if err := cmp.Or(end.Err, starts[name].Err); err != nil {
			all[name] = LogRange{Unknown, Unknown, err}
		}
	}
	return all
}

// OrNil returns nil for Unknown, which JSON shows as null.
func OrNil(n int64) *int64 {
	if n == Unknown {
		return nil
	}
	return &n
}
