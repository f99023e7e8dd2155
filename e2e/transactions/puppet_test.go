//go:build e2e

package transactions

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/internal/test/testcluster"
)

// The environment of a puppet: the cluster's addresses, its name, and whether it is an old client.
const (
	puppetAddresses = "VARVE_TEST_PUPPET"
	puppetName      = "VARVE_TEST_PUPPET_NAME"
	puppetIsOld     = "VARVE_TEST_PUPPET_OLD"
)

// A puppet is a process with a transactional producer that does what it is told. The test can stop
// it, or hold up its connections alone. Its transactional id, its topic and the group whose offsets
// it sends have the name of the puppet.
type puppet struct {
	name    string
	process *exec.Cmd
	orders  io.Writer
	answers *bufio.Scanner
}

// startPuppet runs this test's program as a puppet until the test ends. An old one has one epoch
// for all its transactions, as clients had before KIP-890.
func startPuppet(t *testing.T, c *testcluster.Cluster, name string, old bool) *puppet {
	t.Helper()
	p := &puppet{name: name, process: exec.Command(os.Args[0])}
	p.process.Env = append(os.Environ(), puppetAddresses+"="+c.Bootstrap(), puppetName+"="+name,
		puppetIsOld+"="+strconv.FormatBool(old))
	p.process.Stderr = os.Stderr
	orders, err := p.process.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := p.process.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.process.Process.Kill() // it may have ended
		_ = p.process.Wait()
	})
	p.orders = orders
	p.answers = bufio.NewScanner(answers)
	return p
}

// tell gives an order: "begin", "produce", "offset N" or "commit".
func (p *puppet) tell(t *testing.T, order string) {
	t.Helper()
	if _, err := fmt.Fprintln(p.orders, order); err != nil {
		t.Fatal(err)
	}
}

// hear returns what became of the oldest order without an answer: nothing, or an error.
func (p *puppet) hear(t *testing.T) string {
	t.Helper()
	if !p.answers.Scan() {
		t.Fatalf("the producer's process has ended: %v", p.answers.Err())
	}
	return p.answers.Text()
}

// mustDo gives an order that has to succeed.
func (p *puppet) mustDo(t *testing.T, order string) {
	t.Helper()
	p.tell(t, order)
	if err := p.hear(t); err != "" {
		t.Fatalf("%s: %s", order, err)
	}
}

// playPuppet is the puppet's process.
func playPuppet() {
	name := os.Getenv(puppetName)
	p := performer{name: name, old: os.Getenv(puppetIsOld) == "true"}
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Getenv(puppetAddresses), ",")...),
		kgo.TransactionalID(name), kgo.DefaultProduceTopic(name)}
	if p.old {
		options = append(options, kgo.MaxVersions(kversion.V3_7_0()))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	p.client = client

	orders := bufio.NewScanner(os.Stdin)
	for orders.Scan() {
		if err := p.obey(orders.Text()); err != nil {
			fmt.Println(strings.ReplaceAll(err.Error(), "\n", "; "))
			continue
		}
		fmt.Println()
	}
}

// A performer is the producer in a puppet's process.
type performer struct {
	client *kgo.Client
	name   string
	old    bool

	// id and epoch are those that the producer began with. The client would ask for others.
	id    int64
	epoch int16
}

func (p *performer) obey(order string) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	what, argument, _ := strings.Cut(order, " ")
	switch what {
	case "begin":
		p.id, p.epoch, err = p.client.ProducerID(ctx)
		return errors.Join(err, p.client.BeginTransaction())
	case "produce":
		return p.client.ProduceSync(ctx, kgo.StringRecord(argument)).FirstErr()
	case "commit":
		return p.commit(ctx)
	case "offset":
		offset, err := strconv.ParseInt(argument, 10, 64)
		if err != nil {
			return err
		}
		return p.sendOffset(ctx, offset)
	}
	return fmt.Errorf("unknown order %q", order)
}

func (p *performer) commit(ctx context.Context) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = p.name
	req.ProducerID = p.id
	req.ProducerEpoch = p.epoch
	req.Commit = true
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// sendOffset adds an offset of a group to the transaction, as Java's sendOffsetsToTransaction does.
func (p *performer) sendOffset(ctx context.Context, offset int64) error {
	if p.old {
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID = p.name
		add.ProducerID = p.id
		add.ProducerEpoch = p.epoch
		add.Group = p.name
		added, err := add.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(added.ErrorCode); err != nil {
			return err
		}
	}

	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = p.name
	req.ProducerID = p.id
	req.ProducerEpoch = p.epoch
	req.Group = p.name
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic = p.name
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	topic.Partitions = append(topic.Partitions, partition)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
