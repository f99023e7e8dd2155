package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/fetch"
	"varve/metadata"
	"varve/replica"
)

const (
	// ledWait bounds how long the answer to a creation is held back for brokers that answer and are
	// not ready. Ordinarily they are within some tens of milliseconds.
	ledWait = 5 * time.Second
	// silentWait is how long a broker may be silent before the creation is answered without it.
	silentWait = 500 * time.Millisecond
	// ledPoll is the pause between two questions to a broker that was not ready.
	ledPoll = 3 * time.Millisecond
)

// newPartitions are the partitions of a topic that a request has just made.
type newPartitions struct {
	topic string
	from  int // the number of the first
}

// awaitLed waits until what was made can be used: every live broker knows the topics, and leaders
// lead. A creation is answered after it. The client's next request may go to any broker, and many
// clients take "unknown topic" or "not leader" for a failure. The image must show what was made.
//
// It waits for at most half the time that ctx has left, so that the client is still there for the
// answer, and not for a broker that is away. What is not ready then becomes so by itself.
func (s *Server) awaitLed(ctx context.Context, made []newPartitions) {
	if len(made) == 0 || s.cfg.Partitions == nil {
		return
	}

	wait := ledWait
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	var brokers sync.WaitGroup
	for _, b := range liveBrokers(s.cfg.Image()) {
		brokers.Go(func() { s.awaitBroker(ctx, b, made) })
	}
	brokers.Wait()
}

// awaitBroker waits until b knows what was made, and leads its part of it. Each time it looks at
// the latest image: a topic may be deleted meanwhile, and another broker elected.
func (s *Server) awaitBroker(ctx context.Context, b *metadata.Broker, made []newPartitions) {
	// This broker knows the topics from its own image, and needs no connection to itself.
	if b.ID == s.cfg.Self {
		pollUntil(ctx, func() bool { return allLed(s.listOffsets(ctx, endsLedBy(s.cfg.Image(), b.ID, made))) })
		return
	}

	// A broker that cannot be reached holds nobody up: it learns of the topics when it is back.
	dialing, cancel := context.WithTimeout(ctx, silentWait)
	defer cancel()
	conn, err := s.cfg.Dialer.Dial(dialing, b, "varve")
	if err != nil {
		return
	}
	defer conn.Close()

	// A broker that breaks the connection is not waited for.
	pollUntil(ctx, func() bool {
		resp, err := exchangeSoon(conn, metadataRequestFor(made))
		return err != nil || knowsAll(resp.(*kmsg.MetadataResponse), s.cfg.Image(), made)
	})
	pollUntil(ctx, func() bool {
		req := endsLedBy(s.cfg.Image(), b.ID, made)
		if len(req.Topics) == 0 {
			return true
		}
		resp, err := exchangeSoon(conn, req)
		return err != nil || allLed(resp.(*kmsg.ListOffsetsResponse))
	})
}

// pollUntil calls done until that returns true or ctx ends.
func pollUntil(ctx context.Context, done func() bool) {
	tick := time.NewTicker(ledPoll)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// exchangeSoon asks another broker. One that is silent for too long loses the connection.
func exchangeSoon(conn replica.Conn, req kmsg.Request) (kmsg.Response, error) {
	silent := time.AfterFunc(silentWait, func() { conn.Close() })
	defer silent.Stop()
	if err := conn.Send(req); err != nil {
		return nil, err
	}
	return conn.Receive()
}

// metadataRequestFor asks a broker what it knows of the topics, without having them made.
func metadataRequestFor(made []newPartitions) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	for _, m := range made {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &m.topic
		req.Topics = append(req.Topics, t)
	}
	return req
}

// knowsAll returns true if another broker has seen all that im shows of the topics. One that still
// shows a deleted topic of the same name has not.
func knowsAll(resp *kmsg.MetadataResponse, im *metadata.Image, made []newPartitions) bool {
	partitions := map[uuid.UUID]int{}
	for _, t := range resp.Topics {
		partitions[t.TopicID] = len(t.Partitions)
	}

	return !slices.ContainsFunc(made, func(m newPartitions) bool {
		t := im.ByName[m.topic]
		return t != nil && partitions[t.ID] < len(t.Partitions)
	})
}

// endsLedBy asks for the ends of those new partitions that a broker is to lead: only a leader
// answers that.
func endsLedBy(im *metadata.Image, id metadata.BrokerID, made []newPartitions) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 7
	req.ReplicaID = -1
	for _, m := range made {
		t := im.ByName[m.topic]

		// A topic that was deleted meanwhile is not waited for.
		if t == nil {
			continue
		}

		rt := kmsg.NewListOffsetsRequestTopic()
		rt.Topic = m.topic
		for i := m.from; i < len(t.Partitions); i++ {
			if t.Partitions[i].Leader == id {
				rp := kmsg.NewListOffsetsRequestTopicPartition()
				rp.Partition = int32(i)
				rp.Timestamp = fetch.Latest
				if t.IsInternal() { // its end would be known only after it was written
					rp.Timestamp = fetch.Earliest
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
		}
		if len(rt.Partitions) > 0 {
			req.Topics = append(req.Topics, rt)
		}
	}
	return req
}

// allLed returns true if a leader has answered for each partition, or something that waiting does
// not change, such as a disk that failed.
func allLed(resp *kmsg.ListOffsetsResponse) bool {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch kerr.ErrorForCode(p.ErrorCode) {
			case kerr.UnknownTopicOrPartition, kerr.NotLeaderForPartition, kerr.OffsetNotAvailable:
				return false
			}
		}
	}
	return true
}
