package metadata

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
)

// findings names what a verdict found, in short.
func findings(v Verdict) string {
	found := map[string]bool{
		"regression":    v.Regression != nil,
		"forked":        v.Forked,
		"raised":        v.Raised,
		"contradiction": v.Contradiction != nil,
		"unchanged":     v.Unchanged,
	}
	maps.DeleteFunc(found, func(_ string, is bool) bool { return !is })
	return strings.Join(slices.Sorted(maps.Keys(found)), " ")
}

// judged is the topic of the images that TestJudge compares.
var judged = uuid.New()

// loadJudged returns an image of one partition, as it is read from the database each time.
func loadJudged(t *testing.T) *Image {
	t.Helper()
	im := &Image{Version: 10, ClusterID: uuid.UUID{1}, Timeline: "one", History: History{ID: uuid.UUID{2}},
		GroupShards: []Shard{{Owner: 1, Epoch: 3}}}
	p := part(ids{1, 2, 3}, ids{1, 2, 3}, 1)
	p.TopicID = judged
	all := Delta{Topics: []*Topic{{ID: judged, Name: "t"}}, Partitions: []*Partition{p}}
	if err := im.Derive(&Image{}, all); err != nil {
		t.Fatal(err)
	}
	return im
}

// TestJudge: what a broker concludes from the next image that it loads. Each case says what
// happened since the current one.
func TestJudge(t *testing.T) {
	first := func(im *Image) *Partition { return im.Topics[judged].Partitions[0] }

	for _, c := range []struct {
		name     string
		happened func(current, next *Image)
		want     string
	}{
		{"nothing", func(_, _ *Image) {}, "unchanged"},
		{"this broker has just started", func(current, _ *Image) { *current = Image{Version: -1} }, ""},
		{"a replica left the in-sync ones", func(_, next *Image) {
			next.Version++
			first(next).ISR = ids{1, 2}
			first(next).PartitionEpoch++
		}, ""},

		{"the database lost commits", func(_, next *Image) { next.Version-- }, "regression"},
		{"the address leads to another cluster", func(_, next *Image) {
			next.Version++
			next.ClusterID = uuid.New()
		}, "regression"},

		{"a standby took over", func(_, next *Image) {
			next.Version++
			next.Timeline = "two"
		}, "forked"},
		{"the brokers agreed on another history", func(_, next *Image) {
			next.Version++
			next.History.ID = uuid.New()
		}, "forked"},
		{"they agreed on the history that was in doubt", func(current, next *Image) {
			current.History = History{ID: uuid.New(), Unsettled: true}
			next.Version++
		}, ""},
		{"it was read from a standby, which does not know its timeline",
			func(_, next *Image) { next.Timeline = "" }, "unchanged"},

		{"another broker had the epochs raised", func(_, next *Image) {
			next.Version += EpochGap
			next.GroupShards[0].Epoch += EpochGap
		}, "raised"},
		{"a coordinator shard has moved", func(_, next *Image) {
			next.Version++
			next.GroupShards[0] = Shard{Owner: 2, Epoch: 4}
		}, ""},

		{"a leader epoch went back", func(_, next *Image) {
			next.Version++
			first(next).LeaderEpoch--
		}, "contradiction"},
		{"a leader epoch has another leader", func(_, next *Image) {
			next.Version++
			first(next).Leader = 2
			first(next).PartitionEpoch++
		}, "contradiction"},
		{"a partition epoch has another in-sync set", func(_, next *Image) {
			next.Version++
			first(next).ISR = ids{1, 3}
		}, "contradiction"},
		{"the database lost a commit, and made another one", func(_, next *Image) {
			first(next).ISR = ids{1, 3}
			first(next).PartitionEpoch++
		}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			current := loadJudged(t)
			next := loadJudged(t)
			c.happened(current, next)
			if got := findings(Judge(current, next)); got != c.want {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
}

// TestJudgeSharesWhatIsEqual: readers find changes by comparing pointers, also after an image that
// was read in full.
func TestJudgeSharesWhatIsEqual(t *testing.T) {
	a := uuid.New()
	b := uuid.New()
	current := deltaImage(t, a, b)
	loaded := deltaImage(t, a, b)
	loaded.Topics[a].Partitions[1].ISR = []BrokerID{1}
	equal := loaded.Topics[b]

	next := Judge(current, loaded).Next

	if next.Topics[b] != current.Topics[b] || next.ByName["b"] != current.Topics[b] {
		t.Error("b did not change, and is another pointer")
	}
	was := current.Topics[a]
	is := next.Topics[a]
	if is == was || next.ByName["a"] != is {
		t.Error("a changed, and is the same pointer")
	}
	if is.Partitions[0] != was.Partitions[0] || is.Partitions[1] == was.Partitions[1] {
		t.Error("partition 1 alone changed")
	}
	if loaded.Topics[b] != equal {
		t.Error("the image that was judged is another one")
	}
	if again := Judge(current, next).Next; again != next {
		t.Error("an image that shares all it can is copied again")
	}
}
