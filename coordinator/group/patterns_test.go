package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/coordinator"
	"varve/internal/config"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// imageOf returns an image with topics of one partition.
func imageOf(names []string) *metadata.Image {
	image := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}, ByName: map[string]*metadata.Topic{}}
	for i, name := range names {
		topic := &metadata.Topic{ID: metadata.TopicID{byte(i >> 8), byte(i), 1}, Name: name,
			Partitions: make([]*metadata.Partition, 1)}
		image.Topics[topic.ID] = topic
		image.ByName[name] = topic
	}
	return image
}

// What is remembered of one image gives the right answer for the next.
func TestPatternsFollowTheImage(t *testing.T) {
	seed := testenv.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	var p patterns
	for range 200 {
		var names []string
		for i := range 30 {
			if r.IntN(2) == 0 {
				names = append(names, fmt.Sprint("t", i))
			}
		}
		image := imageOf(names)
		regex := []string{"t1.*", "t.?", "x|t2", "1"}[r.IntN(4)]
		whole := regexp.MustCompile(`^(` + regex + `)$`)
		want := slices.DeleteFunc(names, func(name string) bool { return !whole.MatchString(name) })
		slices.Sort(want)

		got, err := p.match(regex, image)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %q matches %v, not %v, %v", seed, regex, got, want, err)
		}
	}
	_, err := p.match("(", imageOf(nil))
	if err == nil {
		t.Error("( is no regular expression")
	}
}

// A short text may stand for an expression that fills the memory: it is refused.
func TestLargePatternsAreRefused(t *testing.T) {
	var p patterns
	image := imageOf([]string{"t1"})
	for _, regex := range []string{
		strings.Repeat("x{1000}", 40),
		strings.Repeat("((x{10}){10}){10}", 40),
		strings.Repeat(`\pL`, 5000),
		strings.Repeat("(?i)", 10_000),
	} {
		var wrong *syntax.Error
		_, err := p.match(regex, image)
		if !errors.As(err, &wrong) || wrong.Code != syntax.ErrLarge {
			t.Errorf("%.20s, of %d bytes: %v", regex, len(regex), err)
		}
	}

	names := make([]string, 800)
	for i := range names {
		names[i] = fmt.Sprint("a-topic-with-some-name-", i)
	}
	_, err := p.match(strings.Join(names, "|"), image)
	if err != nil {
		t.Errorf("800 names: %v", err)
	}
}

// The memory of all patterns together is bounded.
func TestPatternsAreForgotten(t *testing.T) {
	var p patterns
	image := imageOf([]string{"t1", strings.Repeat("x", 249)})
	for i := range 200 {
		regex := fmt.Sprintf("%sx{%d}|t1", strings.Repeat("x{1000}", 6), i+1)
		topics, err := p.match(regex, image)
		if err != nil || !slices.Contains(topics, "t1") {
			t.Fatal(topics, err)
		}
		weight := 0
		for _, known := range p.known {
			weight += known.weight()
		}
		if weight != p.weight || weight > maxPatterns {
			t.Fatalf("%d patterns of weight %d, believed to be %d", len(p.known), weight, p.weight)
		}
	}
}

// BenchmarkPatternJoin has members join a group one after the other that subscribe to 10,000 topics
// by a pattern.
func BenchmarkPatternJoin(b *testing.B) {
	names := make([]string, 10_000)
	for i := range names {
		names[i] = fmt.Sprint("orders-", i)
	}
	s := settings{consumer: consumerSettings{session: config.GroupTimes{Default: time.Hour}, maxSize: 1 << 30,
		assignors: []string{"uniform"}}}
	at := coordinator.Moment{Now: time.Unix(0, 0), Image: imageOf(names)}
	var g *consumerGroup
	for i := 0; b.Loop(); i++ {
		if i%100 == 0 {
			g = newConsumerGroup("g", &s, at.Image, at.Now)
		}
		g.Step(beatEvent{memberID: fmt.Sprint(i), regex: new("orders-[0-9]+"), rebalance: time.Minute,
			owned: []metadata.TopicPartition{}}, at)
		g.Step(savedEvent{id: g.lastSave}, at)
	}
}

// A consumer of all topics does not get a deleted one in which keys are being erased.
func TestPatternsPassOverHiddenTopics(t *testing.T) {
	var p patterns
	got, err := p.match(".*", imageOf([]string{"t", metadata.HiddenName(metadata.TopicID{1})}))
	if err != nil || !slices.Equal(got, []string{"t"}) {
		t.Errorf("%v, %v", got, err)
	}
}
