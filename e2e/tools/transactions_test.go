//go:build e2e

package tools

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/commitlog/record"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// leaveTransactions makes the topic ledger, with a transaction that runs in partition 0, and one in
// partition 1 that hangs: nobody has told its coordinator of it.
func leaveTransactions(t *testing.T, addr string) {
	cl := oldClient(t, addr)
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 2, 1, nil, "ledger"); err != nil {
		t.Fatal(err)
	}

	running := newProducer(t, cl, "copier")
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID = "copier"
	add.ProducerID = running.ProducerID
	add.ProducerEpoch = running.ProducerEpoch
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "ledger", Partitions: []int32{0}}}
	added, err := add.RequestWith(t.Context(), cl)
	if err != nil || added.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", added, err)
	}
	produce(t, cl, running, "copier", 0)

	// A client has such a bug, and the operator has switched off what would find it.
	setVerification(t, cl, "false")
	produce(t, cl, newProducer(t, cl, "broken"), "broken", 1)
	setVerification(t, cl, "true")
}

// oldClient is a client from before Kafka 4.0, which has one epoch for all transactions.
func oldClient(t *testing.T, addr string) *kgo.Client {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.MaxVersions(kversion.V3_8_0()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// newProducer asks for a transactional id until the coordinator has got ready.
func newProducer(t *testing.T, cl *kgo.Client, id string) *kmsg.InitProducerIDResponse {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &id
	req.TransactionTimeoutMillis = int32((15 * time.Minute).Milliseconds())
	resp, err := req.RequestWith(t.Context(), cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		t.Fatalf("asking for the transactional id %s: %v", id, err)
	}
	return resp
}

// produce writes a record of a transaction, of an hour ago.
func produce(t *testing.T, cl *kgo.Client, as *kmsg.InitProducerIDResponse, id string, partition int32) {
	b := record.NewBuilder()
	b.Transactional = true
	b.ProducerID = as.ProducerID
	b.ProducerEpoch = as.ProducerEpoch
	b.BaseSequence = 0
	b.Add(time.Now().Add(-time.Hour).UnixMilli(), nil, []byte("entry"))

	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = &id
	req.Acks = -1
	req.TimeoutMillis = 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "ledger",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.Build()}}}}
	answer, err := cl.Broker(1).RetriableRequest(t.Context(), req)
	if err == nil {
		err = kerr.ErrorForCode(answer.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("writing as %s: %v", id, err)
	}
}

// setVerification changes whether leaders ask the coordinator about transactions, and waits until
// the broker says so.
func setVerification(t *testing.T, cl *kgo.Client, value string) {
	const name = "transaction.partition.verification.enable"
	admin := kadm.NewClient(cl)
	changed, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, 1)
	if err != nil || changed[0].Err != nil {
		t.Fatal(err, changed)
	}
	for {
		described, err := admin.DescribeBrokerConfigs(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range described[0].Configs {
			if c.Key == name && c.MaybeValue() == value {
				return
			}
		}
	}
}

// TestStatusTellsWhoHoldsAPartitionBack: the transaction that nobody coordinates is told, with the
// way out; the one that has just begun is not.
func TestStatusTellsWhoHoldsAPartitionBack(t *testing.T) {
	testenv.All(t)
	varve := testcluster.StartDev(t, t.TempDir())
	leaveTransactions(t, varve.Addr)
	out, err := exec.Command(testcluster.Binary(t), "cluster", "status", "--bootstrap", varve.Addr).CombinedOutput()
	if err != nil {
		t.Errorf("an open transaction is no fault of the cluster: %v", err)
	}
	want := regexp.MustCompile(`(?m)^ledger-1: a transaction is open since .*, which no coordinator knows: ` +
		`abort it with varve cluster txn abort --topic ledger --partition 1 --start-offset 0$`)
	if !want.Match(out) || strings.Contains(string(out), "ledger-0:") {
		t.Errorf("it says:\n%s", out)
	}

	abort := strings.Join(testcli.Advice(t, string(out), "cluster txn abort")[2:], " ")
	for _, step := range [][2]string{{"describe-producers --hanging --format json", `"partition": 1`},
		{abort, "OK"},
		{"describe-producers --hanging --format json", "[]"}} {
		args := strings.Fields("cluster txn " + step[0] + " --brokers " + varve.Addr)
		out, err := exec.Command(testcluster.Binary(t), args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), step[1]) {
			t.Errorf("%s: %v\n%s", step[0], err, out)
		}
	}
}
