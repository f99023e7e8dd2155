package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/store/postgres"
	"varve/metadata"
)

const refusalsFile = "testdata/golden/refusals.txt"

// TestWordsOfRefusals: tools show these sentences to people, and scripts look for them. The golden
// file has what released brokers say; -update writes it anew.
func TestWordsOfRefusals(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil, 2, 3)
	p := dial(t, c.addr)
	create(p, false, assigned("flights", []int32{1, 2}, []int32{3, 1}), topicRequest("a.b", 1, 1))

	c.stop(t, 3)
	broken := failingStore(t, &postgres.UnavailableError{Op: "create topics", Kafka: kerr.NotController,
		Cause: errors.New("no route to host")})

	var said strings.Builder
	for _, ask := range refusedRequests() {
		fmt.Fprintf(&said, "%s\n%s\n", ask.name, refusalsIn(p.exchange(ask.request, ask.version)))
	}
	unavailable := createRequest(topicRequest("new", 1, 1))
	fmt.Fprintf(&said, "create without Postgres\n%s\n", refusalsIn(broken.exchange(unavailable, 7)))
	said.WriteString(refusalsOfTransactions(t))

	if *update {
		if err := os.WriteFile(refusalsFile, []byte(said.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(refusalsFile)
	if err != nil {
		t.Fatal(err)
	}
	if said.String() != string(want) {
		t.Errorf("clients read:\n%s\nwant:\n%s", said.String(), want)
	}
}

// refusalsIn lists the codes and messages in an answer, one a line, in its order.
func refusalsIn(resp kmsg.Response) string {
	var out strings.Builder
	var visit func(v reflect.Value)
	visit = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				visit(v.Elem())
			}
		case reflect.Slice:
			for i := range v.Len() {
				visit(v.Index(i))
			}
		case reflect.Struct:
			code := v.FieldByName("ErrorCode")
			message := v.FieldByName("ErrorMessage")
			if code.IsValid() && message.IsValid() && !message.IsZero() {
				name := "NONE"
				if err := kerr.TypedErrorForCode(int16(code.Int())); err != nil {
					name = err.Message
				}
				fmt.Fprintf(&out, "  %s: %s\n", name, reflect.Indirect(message).String())
			}
			for i := range v.NumField() {
				visit(v.Field(i))
			}
		}
	}

	visit(reflect.ValueOf(resp))
	return out.String()
}

// exchange sends req in a version and returns the answer.
func (p *peer) exchange(req kmsg.Request, version int16) kmsg.Response {
	p.t.Helper()
	return ask[kmsg.Response](p, req, version)
}

// stop takes a broker of the cluster out of service, as its orderly end does.
func (c *cluster) stop(t *testing.T, id metadata.BrokerID) {
	t.Helper()
	err := c.store.Unregister(t.Context(), id, c.image.Load().Brokers[id].Epoch)
	if err == nil {
		err = c.refresh(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// failingAdmin fails whatever is to be created with one error.
type failingAdmin struct {
	completeStore
	err error
}

func (f failingAdmin) CreateTopics(context.Context, []metadata.NewTopic, bool) ([]metadata.CreatedTopic, error) {
	return nil, f.err
}

// failingStore is a client of a broker that cannot create topics.
func failingStore(t *testing.T, err error) *peer {
	t.Helper()
	_, addr := startServer(t, Config{Store: failingAdmin{err: err}})
	return dial(t, addr)
}

func createRequest(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = topics
	req.TimeoutMillis = int32((5 * time.Second).Milliseconds())
	return req
}
