//go:build e2e

package differential

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

var (
	count = flag.Int("sequences", 2200, "how many sequences")
	from  = flag.Uint64("from", 1, "seed of the first")
	one   = flag.Uint64("seed", 0, "replay the sequence of this seed alone")
	only  = flag.Bool("transactions", false, "only sequences about transactions")

	shareCount = flag.Int("shares", 200, "how many more sequences about share groups")

	runningKafka = flag.String("kafka", "", "HOST:PORT of a Kafka that runs already, to try one sequence after the "+
		"other")
	runningHere = flag.String("here", "", "HOST:PORT of a Varve that runs already")
)

// kafkaProperties let Kafka assign partitions with the heartbeat that asks for it, and not some
// time later. Groups share partitions of Kafka's offsets as they share shards here: a transaction
// may have offsets of all groups in a partition that was added to it.
var kafkaProperties = []string{"group.consumer.assignment.interval.ms=0", "offsets.topic.num.partitions=50"}

// workers is how many sequences run at the same time; the brokers' waits for their disks overlap.
const workers = 16

// attempts is how often a sequence must differ to count.
const attempts = 5

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// An operation is played as often as its weight says.
type operation struct {
	weight int
	play   func(*sequence)
}

// operations are what most sequences are made of.
var operations = []operation{
	{20, (*sequence).produce},
	{14, (*sequence).fetch},
	{8, (*sequence).listOffsets},
	{4, (*sequence).initProducer},
	{4, (*sequence).deleteRecords},
	{3, (*sequence).offsetForLeaderEpoch},
	{1, (*sequence).describeProducers},
	{4, (*sequence).createTopic},
	{2, (*sequence).deleteTopic},
	{2, (*sequence).createPartitions},
	{6, (*sequence).metadata},
	{2, (*sequence).describeTopicPartitions},
	{3, (*sequence).describeConfigs},
	{3, (*sequence).alterConfigs},
	{1, (*sequence).electLeaders},
	{1, (*sequence).reassign},
	{5, (*sequence).joinGroup},
	{3, (*sequence).syncGroup},
	{4, (*sequence).heartbeat},
	{2, (*sequence).leaveGroup},
	{8, (*sequence).offsetCommit},
	{8, (*sequence).offsetFetch},
	{1, (*sequence).offsetDelete},
	{3, (*sequence).describeGroups},
	{1, (*sequence).listGroups},
	{1, (*sequence).deleteGroups},
	{1, (*sequence).findCoordinator},
	{5, (*sequence).consumerHeartbeat},
	{1, (*sequence).consumerGroupDescribe},
	{1, (*sequence).acls},
	{1, (*sequence).quotas},
	{1, (*sequence).credentials},
	{1, (*sequence).describeCluster},
	{1, (*sequence).listConfigResources},
	{1, (*sequence).describeOthers},
	{1, (*sequence).cutFrame},
}

// A pair is the two brokers and what is known about their answers.
type pair struct {
	kafka, here   string // addresses
	versions      map[int16]compare.Versions
	intended      compare.Intended
	refusals      compare.Intended // intended too, in answers to users
	administrator string           // a super user; empty: the brokers let everybody in

	completed atomic.Int64 // sequences that no difference has ended early

	mu       sync.Mutex
	failures []string // what the test reports at its end
}

// fail keeps what the end of the test reports. The test counts as failed at once, so that the
// brokers' last words are printed.
func (p *pair) fail(t *testing.T, format string, args ...any) {
	t.Fail()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, fmt.Sprintf(format, args...))
}

func readIntended(t *testing.T, file string) compare.Intended {
	t.Helper()
	all, err := compare.ReadIntended(filepath.Join(testcluster.Root(t), "e2e/differential", file))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// newPair returns one whose brokers are yet to be started.
func newPair(t *testing.T) *pair {
	t.Helper()
	p := &pair{kafka: *runningKafka, here: *runningHere, intended: readIntended(t, "differences.txt")}
	t.Cleanup(func() { // the last of all, below what the brokers said
		for _, f := range p.failures {
			t.Error(f)
		}
	})
	return p
}

// TestSequences plays sequences on both brokers until all are done.
func TestSequences(t *testing.T) {
	testenv.All(t)
	p := newPair(t)
	if p.kafka == "" {
		p.kafka = testcluster.StartKafka(t, t.TempDir(), kafkaProperties...).Addr
	}
	if p.here == "" {
		p.here = testcluster.StartDev(t, testcluster.DevDirLikeKafka(t)).Addr
	}
	p.negotiate(t)
	p.warm(t)
	p.warmShares(t)
	p.playAsked(t, *count)
	for _, line := range p.intended.Unused() {
		t.Logf("no answer needed this entry: %s", line)
	}
}

// playAsked plays the one sequence that the command line names, or else n of them.
func (p *pair) playAsked(t *testing.T, n int) {
	if *one != 0 {
		s := p.sequence(*one, 0)
		s.verbose = t.Logf
		if err := s.run(); err != nil {
			p.fail(t, "%v", err)
		}
		return
	}
	p.play(t, n)
}

// negotiate finds the versions that both serve.
func (p *pair) negotiate(t *testing.T) {
	t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(3)
	req.ClientSoftwareName = "varve"
	req.ClientSoftwareVersion = "1.0"

	admin := p.linksOf(p.administrator)
	defer admin.close()
	var served [][]kmsg.ApiVersionsResponseApiKey
	for _, l := range admin.each() {
		answer, err := l.await(req, func(kmsg.Response) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		served = append(served, answer.(*kmsg.ApiVersionsResponse).ApiKeys)
	}

	p.versions = map[int16]compare.Versions{}
	for _, k := range served[0] {
		for _, h := range served[1] {
			if h.ApiKey == k.ApiKey {
				p.versions[k.ApiKey] = compare.Versions{Min: max(k.MinVersion, h.MinVersion),
					Max: min(k.MaxVersion, h.MaxVersion)}
			}
		}
	}

	// Older versions of Produce are advertised for the sake of old clients, and not served.
	p.versions[0] = compare.Versions{Min: 3, Max: p.versions[0].Max}
}

// warm ends when both brokers serve producers and groups: Kafka makes the topic of groups when one
// is first looked for.
func (p *pair) warm(t *testing.T) {
	t.Helper()
	admin := p.linksOf(p.administrator)
	defer admin.close()
	for _, l := range admin.each() {
		transactional := kmsg.NewPtrInitProducerIDRequest()
		transactional.TransactionalID = new("warm")
		transactional.TransactionTimeoutMillis = 60_000
		if _, err := l.await(kmsg.NewPtrInitProducerIDRequest(),
			func(r kmsg.Response) bool { return !compare.Busy(r) }); err != nil {
			t.Fatal(err)
		}
		for i := range 64 { // more than the topic has partitions
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.CoordinatorKey = fmt.Sprintf("warm-%d", i)
			fetch := kmsg.NewPtrOffsetFetchRequest()
			fetch.SetVersion(7)
			fetch.Group = find.CoordinatorKey
			findTransactions := *find
			findTransactions.SetVersion(1) // which makes Kafka's topic of transactions
			findTransactions.CoordinatorType = 1
			for _, req := range []kmsg.Request{find, fetch, &findTransactions} {
				if _, err := l.await(req, func(r kmsg.Response) bool { return !compare.Busy(r) }); err != nil {
					t.Fatal(err)
				}
			}
		}

		if _, err := l.await(transactional, func(r kmsg.Response) bool { return !compare.Busy(r) }); err != nil {
			t.Fatal(err)
		}
	}
}

// play runs the sequences, then those that failed once more, and reports each sort of failure that
// stays.
func (p *pair) play(t *testing.T, n int) {
	var seeds []uint64
	for seed := *from; len(seeds) < n; seed++ {
		if !*only || aboutTransactions(seed) {
			seeds = append(seeds, seed)
		}
	}
	if !*only && p.administrator == "" {
		for i := range uint64(*shareCount) {
			seeds = append(seeds, shareSeeds+*from+i)
		}
	}
	t.Logf("%d sequences from seed %d on", len(seeds), *from)

	var failed map[uint64]error
	for attempt := range attempts {
		failed = p.round(seeds, attempt)
		seeds = slices.Sorted(maps.Keys(failed))
		if len(seeds) == 0 {
			t.Logf("%d sequences ran to their end", p.completed.Load())
			return
		}
		t.Logf("attempt %d: %d sequences failed, the first with %v", attempt+1, len(seeds), failed[seeds[0]])
	}
	sorts := map[string][]error{}
	for _, seed := range seeds {
		sorts[sort(failed[seed])] = append(sorts[sort(failed[seed])], failed[seed])
	}
	for _, alike := range slices.SortedFunc(maps.Values(sorts),
		func(a, b []error) int { return cmp.Compare(len(b), len(a)) }) {
		p.fail(t, "%d times: %v", len(alike), alike[0])
	}
}

// round runs the sequences of some seeds side by side and returns what went wrong.
func (p *pair) round(seeds []uint64, attempt int) map[uint64]error {
	var next atomic.Int64
	var wg sync.WaitGroup
	var mu sync.Mutex
	failed := map[uint64]error{}
	for range workers {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(seeds)); i = next.Add(1) - 1 {
				if err := p.sequence(seeds[i], attempt).run(); err != nil {
					mu.Lock()
					failed[seeds[i]] = err
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	return failed
}

var indexes = regexp.MustCompile(`\[[^\]]*\]`)

// sort is what failures of the same cause have in common.
func sort(err error) string {
	var f finding
	if !errors.As(err, &f) {
		return "of the test"
	}
	d := f.left[0]
	return fmt.Sprintf("%s %s: %s, here %s", f.api, indexes.ReplaceAllString(d.Field, ""), short(d.Kafka),
		short(d.Here))
}
