//go:build e2e

package authorization

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
)

// TestAStrangerGetsNothing: a user who can log in, and has no right, sends each version of each API
// that the broker advertises. He knows names and ids of what is there, and even the HMACs of
// tokens. No answer tells him more than he has sent, and afterwards the cluster is as it was. Then
// a super user sends the same requests, which shows that they can change something.
func TestAStrangerGetsNothing(t *testing.T) {
	e := newEstate(t, "stranger", superUser)
	before := e.state()
	sent := 0
	for _, q := range e.questions() {
		for _, version := range e.versionsOf(q) {
			req := e.request(q, version)
			for _, news := range e.news(req, e.send("stranger", req)) {
				t.Errorf("%s v%d %s tells %s", kmsg.NameForKey(q.key), version, q.what, news)
			}
			sent++
		}
	}
	t.Logf("the stranger has sent %d requests of %d APIs", sent, len(e.pair.versions))

	for part, now := range e.state() {
		if now != before[part] {
			t.Errorf("the stranger has changed %s from\n%s\nto\n%s", part, before[part], now)
		}
	}
	e.checkThatRequestsChange()
}

// changing are the APIs whose questions change the estate if a super user asks them.
var changing = []kmsg.Key{kmsg.Produce, kmsg.OffsetCommit, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.DeleteRecords,
	kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterConfigs, kmsg.CreatePartitions, kmsg.CreateDelegationToken,
	kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials,
	kmsg.ConsumerGroupHeartbeat, kmsg.InitProducerID, kmsg.EndTxn, kmsg.WriteTxnMarkers,
	kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets}

// checkThatRequestsChange has the super user ask each question in the newest version.
func (e *estate) checkThatRequestsChange() {
	changed := map[kmsg.Key]bool{}
	for _, q := range e.questions() {
		versions := e.versionsOf(q)
		if !slices.Contains(changing, kmsg.Key(q.key)) || len(versions) == 0 {
			continue
		}

		before := e.state()
		e.send(superUser, e.request(q, slices.Max(versions)))
		if !maps.Equal(before, e.state()) {
			changed[kmsg.Key(q.key)] = true
		}
	}

	for _, api := range changing {
		if !changed[api] {
			e.t.Errorf("%s changes nothing even for a super user, so its refusal shows nothing", api.Name())
		}
	}
}

// questions are those of the matrix, and some that ask for all that there is.
func (e *estate) questions() []question {
	return append(e.pair.questions(),
		ask("all", func(_ *session, r *kmsg.DescribeUserSCRAMCredentialsRequest) { r.Users = nil }),
		ask("all", func(_ *session, r *kmsg.DescribeClientQuotasRequest) { r.Components = nil }),
		ask("all", func(_ *session, r *kmsg.DescribeLogDirsRequest) { r.Topics = nil }),
		ask("all", func(_ *session, r *kmsg.ListPartitionReassignmentsRequest) { r.Topics = nil }),
		ask("all", func(_ *session, r *kmsg.ListConfigResourcesRequest) { r.ResourceTypes = nil }),
		ask("all", func(_ *session, r *kmsg.DescribeTopicPartitionsRequest) {
			r.Topics = nil
			r.Cursor = nil
		}),
		ask("by id", func(_ *session, r *kmsg.DeleteTopicsRequest) {
			for i := range r.Topics {
				r.Topics[i].Topic = nil
			}
		}))
}

// versionsOf returns the versions in which a question is asked: all that are served.
func (e *estate) versionsOf(q question) []int16 {
	all := e.pair.versions[q.key]
	switch kmsg.Key(q.key) {
	case kmsg.Produce:
		return all[slices.Index(all, 3):]
	case kmsg.CreateDelegationToken:
		// As in Kafka, every user may make a token for himself. Before version 3 there is no other.
		if q.what == "" {
			return nil
		}
		return all[slices.Index(all, 3):]
	}
	return all
}

// request returns a question's request. The matrix only validates some changes, or aims them at
// nothing. These are meant.
func (e *estate) request(q question, version int16) kmsg.Request {
	req := kmsg.RequestForKey(q.key)
	e.owner.fill(reflect.ValueOf(req).Elem(), used)
	req.SetVersion(version)
	q.adjust(e.owner, req)

	if onlyAsks := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly"); onlyAsks.IsValid() {
		onlyAsks.SetBool(false)
	}
	switch r := req.(type) {
	case *kmsg.DeleteRecordsRequest:
		r.Topics[len(r.Topics)-1].Partitions[0].Offset = -1 // all
	case *kmsg.DescribeACLsRequest:
		r.Principal = nil
	case *kmsg.UnregisterBrokerRequest:
		r.BrokerID = 1
	case *kmsg.ApiVersionsRequest:
		r.ClientSoftwareName = "stranger"
		r.ClientSoftwareVersion = "1"
	}
	return req
}

// send asks as a user, and wants an answer. Each request has a connection of its own, because some
// end theirs.
func (e *estate) send(user string, req kmsg.Request) kmsg.Response {
	e.t.Helper()
	l := &link{addr: e.pair.here, name: user, tokens: e.root.tokens}
	defer l.close()
	answer, err := l.decoded(req)
	e.must(err)
	return answer
}

// public are the parts of answers that Kafka shows to everybody who has logged in: which brokers
// there are, and what they speak.
var public = []string{"ApiVersions.", "SASLHandshake.SupportedMechanisms",
	"Metadata.Brokers.", "Metadata.ClusterID", "Metadata.ControllerID",
	"DescribeCluster.Brokers.", "DescribeCluster.ClusterID", "DescribeCluster.ControllerID",
	"DescribeCluster.EndpointType"}

// tellingCodes say whether something of a name exists.
var tellingCodes = []*kerr.Error{kerr.UnknownTopicOrPartition, kerr.TopicAlreadyExists, kerr.GroupIDNotFound,
	kerr.TransactionalIDNotFound, kerr.ResourceNotFound}

// news lists what an answer has that its request has not.
func (e *estate) news(req kmsg.Request, answer kmsg.Response) (all []string) {
	// A request has fields that its version does not send, so the bytes count.
	body := e.root.tokens.substitute(req).AppendTo(nil)
	sent := kmsg.RequestForKey(req.Key())
	sent.SetVersion(req.GetVersion())
	e.must(sent.ReadFrom(body))

	// Messages are sentences, in which only a search finds a secret.
	for _, secret := range e.secrets {
		if bytes.Contains(answer.AppendTo(nil), []byte(secret)) && !bytes.Contains(body, []byte(secret)) {
			all = append(all, fmt.Sprintf("the secret %q", secret))
		}
	}
	for _, code := range tellingCodes {
		if compare.HasError(reflect.ValueOf(answer), int64(code.Code)) {
			all = append(all, code.Message)
		}
	}

	// Any other field is public, repeats the request, or says that there is nothing.
	known := map[string]bool{"-1": true, fmt.Sprint(math.MinInt32): true, "User": true, "stranger": true}
	eachValue("", reflect.ValueOf(sent), func(_, value string) { known[value] = true })
	eachValue(kmsg.NameForKey(req.Key()), reflect.ValueOf(answer), func(path, value string) {
		isPublic := slices.ContainsFunc(public, func(part string) bool { return strings.HasPrefix(path, part) })
		isError := strings.HasSuffix(path, "ErrorCode") || strings.HasSuffix(path, "ErrorMessage")
		if !isPublic && !isError && !known[value] {
			all = append(all, path+" = "+value)
		}
	})
	return all
}

// eachValue calls f with each number, text, id and run of bytes of a message that is not zero.
func eachValue(path string, v reflect.Value, f func(path, value string)) {
	switch {
	case v.IsZero():
	case v.Kind() == reflect.Pointer:
		eachValue(path, v.Elem(), f)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "Version" && name != "UnknownTags" {
				eachValue(path+"."+name, v.Field(i), f)
			}
		}
	case v.Kind() == reflect.Slice && (v.Len() == 0 || v.Type().Elem().Kind() != reflect.Uint8):
		for i := range v.Len() {
			eachValue(path, v.Index(i), f)
		}
	default:
		f(path, fmt.Sprint(v.Interface()))
	}
}
