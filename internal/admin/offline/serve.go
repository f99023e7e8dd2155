package offline

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
	"varve/metadata"
)

// Host and Port are the address that a Source advertises. Nothing listens there.
const (
	Host = "bucket.invalid"
	Port = 9092
)

// self is the id of the broker that a Source plays.
const self = 0

// served are the APIs. Later versions of Fetch would name topics by their ids.
var served = []kmsg.ApiVersionsResponseApiKey{
	{ApiKey: int16(kmsg.Fetch), MinVersion: 12, MaxVersion: 12},
	{ApiKey: int16(kmsg.ListOffsets), MinVersion: 6, MaxVersion: 8},
	{ApiKey: int16(kmsg.Metadata), MinVersion: 9, MaxVersion: 12},
	{ApiKey: int16(kmsg.ApiVersions), MaxVersion: 4},
	{ApiKey: int16(kmsg.DescribeConfigs), MinVersion: 4, MaxVersion: 4},
}

// codeOfFailure stands for an error of Source.Failures. No client tries again after it.
var codeOfFailure = kerr.UnknownServerError.Code

// Serve responds in the background to the requests of a client in this process, until either end is closed. A
// closed Source closes conn at once: a client may still be connecting when its own Close has returned.
func (s *Source) Serve(conn io.ReadWriteCloser) {
	if !s.admit() {
		_ = conn.Close()
		return
	}

	go func() {
		defer s.serving.Done()
		defer conn.Close()
		stop := context.AfterFunc(s.ctx, func() { _ = conn.Close() })
		defer stop()

		var out []byte
		for {
			req, correlation, err := readRequest(conn)
			if err != nil {
				return
			}
			resp := s.respond(req)
			if resp == nil {
				return
			}
			out = appendResponse(out[:0], resp, correlation)
			if _, err := conn.Write(out); err != nil {
				return
			}
		}
	}()
}

// admit adds a connection to those that Close waits for. It returns false if the Source has ended.
func (s *Source) admit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.serving.Add(1)
	return true
}

func readRequest(conn io.Reader) (_ kmsg.Request, correlation int32, _ error) {
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, 0, err
	}
	in := kbin.Reader{Src: make([]byte, binary.BigEndian.Uint32(size[:]))}
	if _, err := io.ReadFull(conn, in.Src); err != nil {
		return nil, 0, err
	}

	key := in.Int16()
	req := kmsg.RequestForKey(key)
	if req == nil {
		return nil, 0, fmt.Errorf("API %d is unknown", key)
	}
	req.SetVersion(in.Int16())
	correlation = in.Int32()
	in.NullableString() // the client's id
	if req.IsFlexible() {
		kmsg.SkipTags(&in)
	}
	return req, correlation, req.ReadFrom(in.Src)
}

func appendResponse(out []byte, resp kmsg.Response, correlation int32) []byte {
	out = kbin.AppendInt32(out, 0) // the size
	out = kbin.AppendInt32(out, correlation)
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		out = append(out, 0) // no tags
	}
	out, _ = protocol.AppendResponse(out, resp) // only names from the request can be too long
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out
}

// respond returns nil for a request that is not served.
func (s *Source) respond(req kmsg.Request) (resp kmsg.Response) {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		versions := kmsg.NewPtrApiVersionsResponse()
		versions.ApiKeys = served
		resp = versions
	case *kmsg.MetadataRequest:
		resp = s.metadata(req)
	case *kmsg.DescribeConfigsRequest:
		resp = s.describeConfigs(req)
	case *kmsg.ListOffsetsRequest:
		resp = s.listOffsets(req)
	case *kmsg.FetchRequest:
		resp = s.fetch(req)
	default:
		return nil
	}
	resp.SetVersion(req.GetVersion())
	return resp
}

// topic returns nil if clients see none of this name.
func (s *Source) topic(name string) *metadata.Topic {
	if t := s.image.ByName[name]; t.IsVisible() && len(t.Partitions) > 0 {
		return t
	}
	return nil
}

// partition returns a chosen partition, or else a nil log.
func (s *Source) partition(topic string, number int32) (metadata.TopicPartition, *log) {
	tp := metadata.TopicPartition{Partition: number}
	if t := s.topic(topic); t != nil {
		tp.TopicID = t.ID
	}
	return tp, s.logs[tp]
}

func (s *Source) metadata(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: self, Host: Host, Port: Port}}
	resp.ControllerID = self
	resp.ClusterID = new(protocol.ClusterID(s.image.ClusterID))

	if req.Topics == nil {
		for _, t := range metadata.TopicsByName(s.image.Topics) {
			if s.topic(t.Name) != nil {
				resp.Topics = append(resp.Topics, describeTopic(t))
			}
		}
	}
	for _, wanted := range req.Topics {
		described := kmsg.NewMetadataResponseTopic()
		described.Topic, described.TopicID = wanted.Topic, wanted.TopicID
		described.ErrorCode = kerr.UnknownTopicOrPartition.Code
		if wanted.Topic != nil && s.topic(*wanted.Topic) != nil {
			described = describeTopic(s.topic(*wanted.Topic))
		}
		resp.Topics = append(resp.Topics, described)
	}
	return resp
}

func describeTopic(t *metadata.Topic) kmsg.MetadataResponseTopic {
	described := kmsg.NewMetadataResponseTopic()
	described.Topic, described.TopicID, described.IsInternal = &t.Name, t.ID, t.IsInternal()
	for _, p := range t.Partitions {
		// Without a leader epoch, clients check no offset against the leader's history.
		replicas := make([]int32, len(p.Replicas))
		described.Partitions = append(described.Partitions, kmsg.MetadataResponseTopicPartition{
			Partition: p.Partition, Leader: self, LeaderEpoch: -1, Replicas: replicas, ISR: replicas})
	}
	return described
}
