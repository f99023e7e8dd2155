//go:build e2e

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testwait"
)

// hows are the ways to produce: the codecs, in the order of their numbers, and with a producer id.
var hows = append(slices.Clone(codecs), "idempotent")

// partitions of each client's topic.
const partitions = 4

// A contender is one client on its way through the story.
type contender struct {
	*program
	site   site
	name   string
	helper *kgo.Client // does what the client cannot, and looks after it
	passed []string    // steps
	sent   int         // records, which numbers them
	acked  []string    // by produceAll
	err    error       // the end of its story
}

// step notes what a client could do. What it does not have is no failure.
func (c *contender) step(name string, err error) error {
	if err == nil {
		c.passed = append(c.passed, name)
	}
	if err == nil || errors.Is(err, errMissing) {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

func (c *contender) can(step string) bool { return slices.Contains(c.passed, step) }

func (c *contender) stderr() string {
	if c.program == nil {
		return ""
	}
	text, err := os.ReadFile(c.log)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-4000):])
}

// newRecords makes records, some with a null value: as lines of a produce command, and as consumers
// print them.
func (c *contender) newRecords(n int) (lines, records []string) {
	for i := range n {
		c.sent++
		value := strings.Repeat("varve-", 40)
		if i%10 == 9 {
			value = "-"
		}
		line := fmt.Sprintf("%s-%d %s", c.name, c.sent, value)
		lines = append(lines, line)
		records = append(records, line+" "+c.name)
	}
	return lines, records
}

// produce has the client send n new records.
func (c *contender) produce(topic, how string, n int) ([]string, error) {
	lines, records := c.newRecords(n)
	_, err := c.do(fmt.Sprintf("produce %s %s %s %d", topic, how, c.name, n), lines...)
	return records, err
}

// createTopic makes the client's own topic. The helper does it for a client that cannot.
func (c *contender) createTopic() error {
	_, err := c.do(fmt.Sprintf("create %s %d %d", c.name, partitions, c.site.replicas))
	if err := c.step("create", err); err != nil {
		return err
	}
	if c.can("create") {
		return nil
	}
	_, err = kadm.NewClient(c.helper).CreateTopic(context.Background(), partitions, int16(c.site.replicas), nil, c.name)
	return err
}

// produceAll creates a topic, and sends to one topic for each way to produce, which all clients
// share.
func (c *contender) produceAll() error {
	if err := c.createTopic(); err != nil {
		return err
	}
	for _, how := range hows {
		records, err := c.produce("how-"+how, how, 20)
		if err == nil {
			c.acked = append(c.acked, records...)
		}
		if err := c.step(how, err); err != nil {
			return err
		}
	}
	return nil
}

// readAll reads what all clients sent in the ways that this one knows, from the beginning and from
// a time.
func (c *contender) readAll(logs map[string][]*kgo.Record) error {
	var stored []string
	for _, how := range hows {
		for _, r := range logs[how] {
			if line := printed(r); strings.HasSuffix(line, " "+c.name) {
				stored = append(stored, line)
			}
		}
	}
	if err := equalRecords(c.acked, stored); err != nil {
		return fmt.Errorf("acknowledged, but in the log: %w", err)
	}
	for _, how := range hows {
		if !c.can(how) {
			continue
		}
		if err := c.step("read", c.read("how-"+how, time.UnixMilli(0), logs[how])); err != nil {
			return err
		}
	}
	middle := logs["none"][len(logs["none"])/2].Timestamp
	return c.step("time", c.read("how-none", middle, since(logs["none"], middle)))
}

// read has the client read a topic from a time on.
func (c *contender) read(topic string, from time.Time, want []*kgo.Record) error {
	before := len(c.got("-"))
	if _, err := c.do(fmt.Sprintf("read %s %d %d", topic, from.UnixMilli(), len(want))); err != nil {
		return err
	}
	lines := make([]string, len(want))
	for i, r := range want {
		lines[i] = printed(r)
	}
	return equalRecords(lines, c.got("-")[before:])
}

// shareTopic has one member read a topic, a second one join and leave, and a third one go on where
// they ended.
func (c *contender) shareTopic() error {
	err := c.step("group", c.group())
	if err != nil || !c.can("group") {
		return err
	}
	return c.step("resume", c.resume())
}

func (c *contender) group() error {
	if _, err := c.do(fmt.Sprintf("join one %s-group %s", c.name, c.name)); err != nil {
		return err
	}
	if err := c.deliver("one"); err != nil {
		return err
	}
	if _, err := c.do(fmt.Sprintf("join two %s-group %s", c.name, c.name)); err != nil {
		return err
	}
	if err := testwait.Retry(patience, retryPause, c.bothGetRecords); err != nil {
		return err
	}
	if _, err := c.do("leave two"); err != nil {
		return err
	}
	return c.deliver("one")
}

func (c *contender) bothGetRecords() error {
	one := len(c.got("one"))
	two := len(c.got("two"))
	if err := c.deliver("one", "two"); err != nil {
		return err
	}
	if len(c.got("one")) == one || len(c.got("two")) == two {
		return errors.New("two members do not share the topic")
	}
	return nil
}

func (c *contender) resume() error {
	if _, err := c.do("leave one"); err != nil {
		return err
	}
	want, err := c.send(40)
	if err != nil {
		return err
	}
	if _, err := c.do(fmt.Sprintf("join three %s-group %s", c.name, c.name)); err != nil {
		return err
	}
	if _, err := c.await(want, "three"); err != nil {
		return err
	}
	return equalRecords(want, c.got("three"))
}

// deliver sends records and waits until the members have them all.
func (c *contender) deliver(members ...string) error {
	want, err := c.send(40)
	if err != nil {
		return err
	}
	_, err = c.await(want, members...)
	return err
}

// send produces to the client's own topic, as well as the client can; for one that only consumes
// the helper does it.
func (c *contender) send(n int) ([]string, error) {
	for _, how := range []string{"idempotent", "none"} {
		if c.can(how) {
			return c.produce(c.name, how, n)
		}
	}
	lines, records := c.newRecords(n)
	return records, c.helper.ProduceSync(context.Background(), c.kafkaRecords(c.name, lines)...).FirstErr()
}

// kafkaRecords are the lines of a produce command, as the helper sends them for the client.
func (c *contender) kafkaRecords(topic string, lines []string) []*kgo.Record {
	var all []*kgo.Record
	for _, line := range lines {
		key, value, _ := strings.Cut(line, " ")
		r := &kgo.Record{Topic: topic, Key: []byte(key), Headers: []kgo.RecordHeader{{Key: "from",
			Value: []byte(c.name)}}}
		if value != "-" {
			r.Value = []byte(value)
		}
		all = append(all, r)
	}
	return all
}

// surviveKill goes on with the producer and the member that there are while a broker is dead.
func (c *contender) surviveKill() error {
	want, err := c.send(40)
	if err != nil || !c.can("resume") {
		return c.step("kill", err)
	}
	if _, err := c.await(want, "three"); err != nil {
		return c.step("kill", err)
	}
	if c.can("idempotent") {
		records, err := readLog(c.helper, c.name)
		if err != nil {
			return err
		}
		var all []string
		for _, r := range records {
			all = append(all, printed(r))
		}
		for r, n := range count(all) {
			if n != 1 {
				return fmt.Errorf("kill: the idempotent producer wrote %d times %.60q", n, r)
			}
		}
	}
	return c.step("kill", nil)
}

// cleanUp leaves the group, and describes and deletes the topic.
func (c *contender) cleanUp() error {
	if c.can("resume") {
		if err := c.leave(); err != nil {
			return err
		}
	}
	lines, err := c.do("describe " + c.name)
	if err == nil && len(lines) != partitions || len(lines) > 0 && strings.Count(lines[0], ",") != c.site.replicas-1 {
		err = fmt.Errorf("%d partitions with %d replicas each: %q", partitions, c.site.replicas, lines)
	}
	if err := c.step("describe", err); err != nil {
		return err
	}

	// The client's producers still ask for the topic's metadata, which may create another one of that name.
	var deleted kadm.TopicID
	err = testwait.Retry(patience, retryPause, func() error {
		topics, err := kadm.NewClient(c.helper).ListTopics(context.Background(), c.name)
		deleted = topics[c.name].ID
		if err == nil && deleted == (kadm.TopicID{}) {
			err = errors.New("delete: the topic has no id")
		}
		return err
	})
	if err != nil {
		return err
	}

	_, err = c.do("delete " + c.name)
	if err := c.step("delete", err); err != nil || !c.can("delete") {
		return err
	}
	return testwait.Retry(patience, retryPause, func() error {
		topics, err := kadm.NewClient(c.helper).ListTopics(context.Background(), c.name)
		if err == nil && topics[c.name].ID == deleted {
			err = errors.New("delete: the topic is still there")
		}
		return err
	})
}
