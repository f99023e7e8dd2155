package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/metadata"
)

// topicID is the id of a topic of one letter.
func topicID(name string) metadata.TopicID { return metadata.TopicID{15: name[0]} }

func partition(name string, p int32) metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: topicID(name), Partition: p}
}

// readPartitions reads "a0 a1 b0", or the same with commas.
func readPartitions(text string) target {
	partitions := target{}
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' }) {
		partitions[partition(word[:1], int32(word[1]-'0'))] = true
	}
	return partitions
}

func showPartitions[T any](set map[metadata.TopicPartition]T) string {
	var out []string
	for _, tp := range inOrder(set) {
		out = append(out, fmt.Sprintf("%c%d", tp.TopicID[15], tp.Partition))
	}
	return strings.Join(out, " ")
}

// TestAssignors has the examples of Kafka's documentation and tests: topics "a:3" with numbers of
// partitions; members "ab|a0 b1" with their topics and what they had.
func TestAssignors(t *testing.T) {
	for _, c := range []struct {
		assignor, topics string
		members, want    []string
	}{
		// Range: contiguous parts of each topic, the first members one more. Co-partitioned topics
		// are shared in the same way.
		{"range", "a:3 b:3", []string{"ab|", "ab|"}, []string{"a0 a1 b0 b1", "a2 b2"}},
		{"range", "a:3 b:2", []string{"ab|", "ab|"}, []string{"a0 a1 b0", "a2 b1"}},
		{"range", "a:3 b:3 c:2", []string{"ab|", "c|", "bc|"}, []string{"a0 a1 a2 b0 b1", "c0", "b2 c1"}},
		{"range", "a:3 c:2", []string{"ac|", "ac|", "ac|", "ac|"}, []string{"a0 c0", "a1 c1", "a2", ""}},
		// A member joins: the others keep the lowest of what they had.
		{"range", "a:2 b:2", []string{"ab|a0 b0", "ab|a1 b1", "ab|"}, []string{"a0 b0", "a1 b1", ""}},
		{"range", "a:3 b:3", []string{"ab|a0 a1 b0 b1", "ab|a2 b2", "ab|"}, []string{"a0 b0", "a2 b2", "a1 b1"}},
		// Partitions are added: everybody keeps what it had.
		{"range", "a:4 b:3", []string{"ab|a0 a1 b0 b1", "ab|a2 b2"}, []string{"a0 a1 b0 b1", "a2 a3 b2"}},
		// A member leaves.
		{"range", "a:3 b:3", []string{"ab|a0 b0"}, []string{"a0 a1 a2 b0 b1 b2"}},
		{"range", "a:3 b:3 c:2", []string{"a|a0 a1 b0", "bc|b1 b2 c0"}, []string{"a0 a1 a2", "b0 b1 b2 c0 c1"}},
		// Uniform: the numbers of partitions differ by at most one.
		{"uniform", "a:3 c:2", []string{"ac|", "ac|"}, []string{"a0 a1 a2", "c0 c1"}},
		{"uniform", "a:2 c:2", []string{"ac|", "ac|", "ac|"}, []string{"a0 a1", "c0", "c1"}},
		{"uniform", "a:1", []string{"a|", "a|"}, []string{"a0", ""}},
		{"uniform", "a:3 b:3", []string{"ab|a0 a1 b0", "ab|a2 b1 b2", "ab|"}, []string{"a0 a1", "a2 b1", "b0 b2"}},
		{"uniform", "a:6 b:5", []string{"ab|a0 a2 b0", "ab|a1 a3 b1 b2"},
			[]string{"a0 a2 a4 a5 b0 b3", "a1 a3 b1 b2 b4"}},
		{"uniform", "a:3 b:3", []string{"ab|a0 a1 b0"}, []string{"a0 a1 a2 b0 b1 b2"}},
		{"uniform", "a:3 b:2", []string{"b|a0 a1 a2", "b|b0 b1"}, []string{"b1", "b0"}},
		// Uniform with different subscriptions.
		{"uniform", "a:3 b:3 c:2", []string{"ac|", "c|", "bc|"}, []string{"a0 a1 a2", "c0 c1", "b0 b1 b2"}},
		{"uniform", "a:3 b:4", []string{"ab|a0 a1 a2 b0", "b|b1 b2 b3"}, []string{"a0 a1 a2 b0", "b1 b2 b3"}},
		{"uniform", "a:2 b:6", []string{"a|", "ab|b0 b1 b2 b3 b4 b5"}, []string{"a0 a1", "b0 b1 b2 b3 b4 b5"}},
		{"uniform", "a:4", []string{"a|a0 a1 a2 a3", "|a0"}, []string{"a0 a1 a2 a3", ""}},
		// Uniform by racks: a letter for each partition's replica. What a member has it keeps, and
		// everybody gets as much as without.
		{"uniform", "a:4@xyxy", []string{"a@y|", "a@x|"}, []string{"a1 a3", "a0 a2"}},
		{"uniform", "a:4@xxxy", []string{"a@y|", "a@x|"}, []string{"a2 a3", "a0 a1"}},
		{"uniform", "a:4@xyxy", []string{"a@y|a0", "a@z|"}, []string{"a0 a1", "a2 a3"}},
	} {
		sizes := readTopics(c.topics)
		var members []claimant
		for _, m := range c.members {
			topics, had, _ := strings.Cut(m, "|")
			topics, rack, _ := strings.Cut(topics, "@")
			members = append(members, claimant{topics: strings.Split(topics, ""), had: readPartitions(had),
				rack: rack})
		}

		var got []string
		for _, target := range assignors[c.assignor](members, sizes) {
			got = append(got, showPartitions(target))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s of %s to %q\ngot  %q\nwant %q", c.assignor, c.topics, c.members, got, c.want)
		}
	}
}

// readTopics reads "a:3 b:2@xy": numbers of partitions, and the rack of each partition's replica.
func readTopics(text string) map[string]topicSize {
	sizes := map[string]topicSize{}
	for _, word := range strings.Fields(text) {
		name := word[:1]
		size := topicSize{id: topicID(name), partitions: int32(word[2] - '0')}
		for _, rack := range word[min(4, len(word)):] {
			size.racks = append(size.racks, []string{string(rack)})
		}
		sizes[name] = size
	}
	return sizes
}

// TestAssignorsAlwaysShareEverything checks, for random groups, that every partition has one owner
// who subscribes to it, that uniform is balanced, and that asking again moves nothing.
func TestAssignorsAlwaysShareEverything(t *testing.T) {
	seed := testenv.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for range testenv.Size(1000, 3000) {
		name := []string{"uniform", "range"}[r.IntN(2)]
		members, sizes := randomClaimants(r)
		targets := assignors[name](members, sizes)
		why := findUnfairness(name, members, sizes, targets)
		if why != "" {
			t.Fatalf("seed %d: %s: %s\nmembers %+v\ntopics %v\ntargets %v", seed, name, why, members, sizes, targets)
		}

		for i := range members {
			members[i].had = targets[i]
		}
		for i, again := range assignors[name](members, sizes) {
			if showPartitions(again) != showPartitions(targets[i]) {
				t.Fatalf("seed %d: %s moves partitions though nothing has changed: %v, then %v", seed, name,
					targets[i], again)
			}
		}
	}
}

// randomClaimants returns members that subscribe to some topics, or all to all of them. Several may
// have had one partition: no input may break an assignor.
func randomClaimants(r *rand.Rand) ([]claimant, map[string]topicSize) {
	sizes := map[string]topicSize{}
	for _, topic := range []string{"a", "b", "c", "d"}[:1+r.IntN(4)] {
		sizes[topic] = topicSize{id: topicID(topic), partitions: int32(r.IntN(9))}
	}
	all := r.IntN(2) == 0
	members := make([]claimant, 1+r.IntN(6))
	for i := range members {
		members[i].had = target{}
		for topic, size := range sizes {
			if all || r.IntN(2) == 0 {
				members[i].topics = append(members[i].topics, topic)
			}
			for p := range size.partitions {
				if r.IntN(4) == 0 {
					members[i].had[metadata.TopicPartition{TopicID: size.id, Partition: p}] = true
				}
			}
		}
		slices.Sort(members[i].topics)
	}
	return members, sizes
}

// findUnfairness returns what is wrong with an assignment, or "".
func findUnfairness(name string, members []claimant, sizes map[string]topicSize, targets []target) string {
	owners := map[metadata.TopicPartition]int{}
	for i, target := range targets {
		for tp := range target {
			other, twice := owners[tp]
			if twice {
				return fmt.Sprintf("%v goes to %d and %d", tp, other, i)
			}
			owners[tp] = i
		}
	}

	for topic, sharers := range subscribers(members) {
		for p := range sizes[topic].partitions {
			tp := metadata.TopicPartition{TopicID: sizes[topic].id, Partition: p}
			owner, owned := owners[tp]
			if !owned || !slices.Contains(sharers, owner) {
				return fmt.Sprintf("%s-%d goes to nobody, or to one who does not subscribe", topic, p)
			}
			delete(owners, tp)
			for _, other := range sharers {
				if name == "uniform" && len(targets[owner])-len(targets[other]) > 1 {
					return fmt.Sprintf("%d has %d partitions, %d has %d", owner, len(targets[owner]), other,
						len(targets[other]))
				}
			}
		}
	}
	if len(owners) > 0 {
		return fmt.Sprintf("partitions nobody subscribes to: %v", owners)
	}
	return ""
}

// BenchmarkMixedSubscriptions shares 2,000 partitions among 500 members, of which every other one
// reads a topic more.
func BenchmarkMixedSubscriptions(b *testing.B) {
	sizes := map[string]topicSize{"a": {id: topicID("a"), partitions: 1900}, "b": {id: topicID("b"), partitions: 100}}
	members := make([]claimant, 500)
	for i := range members {
		members[i].topics = [][]string{{"a"}, {"a", "b"}}[i%2]
	}
	for b.Loop() {
		for i, had := range uniform(members, sizes) {
			members[i].had = had
		}
	}
}
