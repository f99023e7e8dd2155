package server

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/fetch"
	"varve/ingest"
	"varve/metadata"
)

// forbidden are the codes for somebody who has no right.
var forbidden = []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed,
	kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.DelegationTokenAuthorizationFailed}

// openToAll are the APIs for which Kafka asks for no right, and those that leave out what a client
// may not see. Clients who have not logged in are refused tokens before anybody asks for a right.
var openToAll = []kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.DescribeCluster,
	kmsg.ListGroups, kmsg.ListTransactions, kmsg.CreateDelegationToken, kmsg.DescribeDelegationToken}

// TestNobodyGetsAnything: a client without any right is refused by each API in each version, and
// the audit log has that. Groups and transactions are not even asked: there are none here.
func TestNobodyGetsAnything(t *testing.T) {
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 1, nil, 1)
	parts := m.nodes[1].parts
	notes := &notebook{}
	_, addr := startServer(t, Config{Authorizer: nobodyMay{}, Auditor: notes, Image: m.image, Partitions: parts,
		Producer: ingest.New(parts, nil, nil), Fetcher: fetch.New(parts, nil)})
	for key, a := range registry {
		if len(a.needs) == 0 || slices.Contains(openToAll, a.key) || a.lacks != "" {
			continue
		}

		oldest := a.served
		if a.key == kmsg.DescribeLogDirs {
			oldest = 3 // before it there is no place for an error: the list is empty
		}
		for version := oldest; version <= a.max; version++ {
			t.Run(a.key.Name(), func(t *testing.T) {
				req := kmsg.RequestForKey(key)
				req.SetVersion(version)
				id := topic
				if a.key == kmsg.Metadata || a.key == kmsg.DeleteTopics {
					id = metadata.TopicID{} // these take a name or an id, not both
				}
				fillWithNames(reflect.ValueOf(req).Elem(), id)
				resp := dial(t, addr).exchange(req, version)
				refused := slices.ContainsFunc(forbidden,
					func(code *kerr.Error) bool { return hasCode(reflect.ValueOf(resp), code.Code) })
				if !refused {
					t.Errorf("version %d answers %+v", version, resp)
				}
				if !notes.refusedBy(a.key) {
					t.Errorf("the refusal of version %d is not in the audit log", version)
				}
			})
		}
	}
}

// onlyWire allows everything on what is called "wire", and on the cluster.
type onlyWire struct{}

func (onlyWire) Allows(_ Principal, _ string, _ kmsg.ACLOperation, on Resource) bool {
	return on == theCluster || on.Name == "wire"
}

func (onlyWire) AllowsSome(Principal, string, kmsg.ACLOperation, kmsg.ACLResourceType) bool {
	return true
}

// TestWhoHasTheRightGetsThrough: no API refuses a client that has the right to all that its request
// names, in any version. Some fields are not sent in some versions, and name nothing.
func TestWhoHasTheRightGetsThrough(t *testing.T) {
	s, _ := startServer(t, Config{Authorizer: onlyWire{}})
	for key, a := range registry {
		for version := a.served; version <= a.max; version++ {
			req := kmsg.RequestForKey(key)
			req.SetVersion(version)
			fillWithNames(reflect.ValueOf(req).Elem(), metadata.TopicID{})
			sent := kmsg.RequestForKey(key) // with the fields of this version alone
			sent.SetVersion(version)
			if err := sent.ReadFrom(req.AppendTo(nil)); err != nil {
				t.Fatal(err)
			}
			req = sent
			if refused, _ := s.screen(a, localRequest(req)); refused != nil ||
				s.authorize(a, localRequest(req)) != nil {
				t.Errorf("%s v%d is refused: %+v", a.key.Name(), version, refused)
			}
		}
	}
}

// fillWithNames gives a request one item in each list, the name "wire" in each text, and a topic's
// id wherever one can be.
func fillWithNames(v reflect.Value, id metadata.TopicID) {
	for i := range v.NumField() {
		f := v.Field(i)
		switch {
		case v.Type().Field(i).Name == "Acks":
			f.SetInt(-1) // or there is no answer
		case !f.CanSet() || f.Type() == reflect.TypeFor[[]byte]():
		case f.Kind() == reflect.String:
			f.SetString("wire")
		case v.Type().Field(i).Name == "TopicID":
			f.Set(reflect.ValueOf(id).Convert(f.Type()))
		case f.Type() == reflect.TypeFor[*string]():
			f.Set(reflect.ValueOf(new("wire")))
		case f.Kind() == reflect.Slice:
			f.Set(reflect.MakeSlice(f.Type(), 1, 1))
			switch item := f.Index(0); item.Kind() {
			case reflect.Struct:
				fillWithNames(item, id)
			case reflect.String:
				item.SetString("wire")
			}
		}
	}
}

// TestOthersAreServed: of several topics in a request, those that the client has a right to are
// served, and each of the others is refused.
func TestOthersAreServed(t *testing.T) {
	im := imageOf()
	addTopic(im, "mine", 1, 2)
	_, addr := startServer(t, Config{Authorizer: nobodyMay{except: toDescribe, on: aTopic("mine")},
		Image: func() *metadata.Image { return im }})
	p := dial(t, addr)

	md := ask[*kmsg.MetadataResponse](p, metadataOf("wire", "mine"), 12)
	if md.Topics[0].ErrorCode != kerr.TopicAuthorizationFailed.Code || len(md.Topics[0].Partitions) > 0 ||
		md.Topics[1].ErrorCode != 0 {
		t.Errorf("Metadata answers %+v", md.Topics)
	}
	everything := kmsg.NewPtrMetadataRequest()
	if all := ask[*kmsg.MetadataResponse](p, everything, 12).Topics; len(all) != 1 || *all[0].Topic != "mine" {
		t.Errorf("of all topics the client sees %+v", all)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	for _, name := range []string{"wire", "mine"} {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = name
		topic.Partitions = append(topic.Partitions, kmsg.NewListOffsetsRequestTopicPartition())
		req.Topics = append(req.Topics, topic)
	}
	offsets := ask[*kmsg.ListOffsetsResponse](p, req, 7).Topics
	if len(offsets) != 2 || offsets[1].Topic != "wire" || offsets[1].Partitions[0].Offset != -1 ||
		offsets[1].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code ||
		offsets[0].Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
		t.Errorf("ListOffsets answers %+v", offsets)
	}
}

// TestGroupNamedTwice: a request may want all offsets of a group, and further down some of the same
// group. The names of topics that the client may not see are in neither answer, unless it has said
// them itself.
func TestGroupNamedTwice(t *testing.T) {
	s, _ := startServer(t, Config{Authorizer: nobodyMay{}})
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 8
	said := []kmsg.OffsetFetchRequestGroupTopic{{Topic: "said"}}
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g"}, {Group: "g", Topics: said}}
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.Groups = []kmsg.OffsetFetchResponseGroup{
		{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{{Topic: "secret"}}},
		{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{{Topic: "said"}}}}

	s.hideOffsets(localRequest(req), req, resp)
	if all, some := resp.Groups[0].Topics, resp.Groups[1].Topics; len(all) != 0 || len(some) != 1 {
		t.Errorf("of all topics the client sees %+v, of those that it names %+v", all, some)
	}
}

// joinNotes is a coordinator that notes the partitions which are to join transactions.
type joinNotes struct{ joined []metadata.TopicPartition }

// Join implements ingest.Coordinators.
func (w *joinNotes) Join(_ context.Context, _ string, _ metadata.Producer, partitions []metadata.TopicPartition,
	_ bool) error {
	w.joined = append(w.joined, partitions...)
	return nil
}

// TestForbiddenPartitionsJoinNoTransaction: a transaction of a producer that may not write to a
// topic would otherwise keep its readers waiting.
func TestForbiddenPartitionsJoinNoTransaction(t *testing.T) {
	m := newMiniature(t, 1, nil)
	m.create("wire", 1, nil, 1)
	parts := m.nodes[1].parts
	coordinator := &joinNotes{}
	_, addr := startServer(t, Config{Authorizer: nobodyMay{except: toWrite, on: aTransactionalID("mine")},
		Image: m.image, Partitions: parts, Producer: ingest.New(parts, coordinator, nil)})

	batch := record.NewBuilder()
	batch.ProducerID = 1
	batch.ProducerEpoch = 0
	batch.BaseSequence = 0
	batch.Transactional = true
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = new("mine")
	req.Acks = -1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "wire",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Add(1, nil, nil).Build()}}}}
	code := ask[*kmsg.ProduceResponse](dial(t, addr), req, produceImpliesVersion).Topics[0].Partitions[0].ErrorCode
	if code != kerr.TopicAuthorizationFailed.Code || len(coordinator.joined) > 0 {
		t.Errorf("code %d, and %v joined the transaction", code, coordinator.joined)
	}
}
