//go:build e2e

package differential

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
)

// A sequence is one run of requests to both brokers, and what Kafka's answers told about the state
// that they made.
type sequence struct {
	*rand.Rand
	pair    *pair
	seed    uint64
	prefix  string // of the names that are its own
	ids     *compare.IDs
	asked   int32
	changes int                              // by changeAnother
	verbose func(format string, args ...any) // nil: quiet

	admin   *links // may do everything; it also looks at how far the brokers are
	user    *links // nil: the brokers do not know their clients
	speaker *links // one of the two: it sends the requests whose answers are compared

	topics    []*topic
	producers []*producer
	groups    []*group
	consumers []*consumer
	sessions  []session

	// Of sequences with transactions.
	ledger  *topic
	writers []*writer
	names   int                      // how many transactional ids there have been
	busy    func(kmsg.Response) bool // the request is sent again after such an answer; nil: never

	sentOffsets bool // in a transaction

	queue *queue // of sequences about share groups
}

// A finding is an answer that differs.
type finding struct {
	api, name   string // name: API, version, and what is wrong with the request
	request     int32  // its number in the sequence
	left        []compare.Difference
	sent        string
	kafka, here string // their answers
}

func (f finding) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "request %d: %s\n", f.request, f.name)
	for _, d := range f.left {
		fmt.Fprintf(&b, "  %v\n", d)
	}
	fmt.Fprintf(&b, "  request %s\n  Kafka   %s\n  here    %s", f.sent, f.kafka, f.here)
	return b.String()
}

func (p *pair) sequence(seed uint64, attempt int) *sequence {
	admin := p.linksOf(p.administrator)
	return &sequence{Rand: rand.New(rand.NewPCG(seed, 0)), pair: p, seed: seed,
		prefix: fmt.Sprintf("seq-%d-%d-%d-", seed, attempt, began%1e6),
		admin:  admin, speaker: admin, ids: compare.NewIDs()}
}

// run plays the sequence up to the first [finding], or to what the test could not do.
func (s *sequence) run() (err error) {
	defer s.admin.close()
	defer func() {
		if r := recover(); r != nil {
			failure, ok := r.(broken)
			if !ok {
				panic(r)
			}
			if failure.error != nil {
				err = fmt.Errorf("seed %d: %w", s.seed, failure.error)
			}
		}
	}()

	if s.pair.administrator != "" {
		s.user = s.pair.linksOf(pick(s, userNames...))
		defer s.user.close()
		s.denySome()
	}

	all, length := operations, 5
	switch {
	case s.seed >= shareSeeds:
		all, length = shareOperations, 30
		s.queue = &queue{group: s.group().name}
		defer s.queue.disconnect()
		s.makeQueue()
	case aboutTransactions(s.seed):
		all = transactionalOperations
		s.makeLedger()
	default:
		s.createTopic()
	}
	total := 0
	for _, o := range all {
		total += o.weight
	}

	for range length + s.IntN(36) {
		s.takeTurns()
		at := s.IntN(total)
		for _, o := range all {
			at -= o.weight
			if at < 0 {
				o.play(s)
				break
			}
		}
	}
	s.speaker = s.admin
	if s.queue != nil {
		s.drainTransactions()
	}
	s.cleanUp()
	s.pair.completed.Add(1)
	return nil
}

// broken ends a sequence that cannot go on. Without an error the brokers differ, and all that
// follows would.
type broken struct{ error }

func must[T any](v T, err error) T {
	if err != nil {
		panic(broken{err})
	}
	return v
}

// chance is true in one of n cases.
func (s *sequence) chance(n int) bool { return s.IntN(n) == 0 }

func pick[T any](s *sequence, of ...T) T { return of[s.IntN(len(of))] }

// ask sends the request to both brokers in a version that both serve, sometimes with something
// wrong in it, and returns Kafka's answer, nil when there was none. What says in a word what is
// special about the request.
func (s *sequence) ask(req kmsg.Request, what string) kmsg.Response {
	s.version(req)
	if s.chance(6) {
		what = strings.TrimSpace(what + " " + s.mutate(req))
	}
	return s.send(req, what)
}

// version picks one that both brokers advertise, in half of the cases the newest.
func (s *sequence) version(req kmsg.Request) {
	served := s.pair.versions[req.Key()]
	if s.chance(2) {
		req.SetVersion(served.Max)
	} else {
		req.SetVersion(served.Min + int16(s.IntN(int(served.Max-served.Min+1))))
	}
}

func (s *sequence) send(req kmsg.Request, what string) kmsg.Response {
	s.asked++
	name := strings.TrimSpace(fmt.Sprintf("%s v%d %s", kmsg.NameForKey(req.Key()), req.GetVersion(), what))
	twice := repeats(reflect.ValueOf(req).Elem())
	if twice {
		name += " twice"
	}
	key := req.Key()
	if twice && key == int16(kmsg.AlterConfigs) {
		return nil // Kafka never answers
	}

	version := req.GetVersion()
	text := show(req)
	toKafka := encode(req, s.asked)
	s.ids.Substitute(req)
	toHere := encode(req, s.asked)

	// A produce request without acknowledgement has no answer when all is well: that of the next
	// request tells.
	produce, produces := req.(*kmsg.ProduceRequest)
	silent := produces && produce.Acks == 0
	if silent {
		next := kmsg.NewPtrListOffsetsRequest()
		next.SetVersion(1)
		key = next.Key()
		version = next.GetVersion()
		toKafka = append(toKafka, encode(next, s.asked)...)
		toHere = append(toHere, encode(next, s.asked)...)
	}

	answer := s.exchange(name, text, key, version, toKafka, toHere)
	if produces && twice || silent && answer == nil {
		panic(broken{}) // one of the brokers may have more records
	}
	if twice && req.Key() == int16(kmsg.Fetch) {
		panic(broken{}) // one of the brokers may have more in its session
	}
	return answer
}

// cutFrame sends a request whose body ends too early, or goes on too long.
func (s *sequence) cutFrame() {
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	fetch := kmsg.NewPtrOffsetFetchRequest()
	list := kmsg.NewPtrListOffsetsRequest()
	heartbeat.Group = s.group().name
	fetch.Group = s.group().name
	list.ReplicaID = -1
	fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: fetch.Group}}
	list.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: s.topic().name,
		Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}
	req := pick[kmsg.Request](s, heartbeat, fetch, list)
	s.version(req)
	s.asked++
	frame := encode(req, s.asked)
	what := "cut"
	if s.chance(4) {
		frame = append(frame, make([]byte, 1+s.IntN(8))...)
		what = "too long"
	} else {
		frame = frame[:len(frame)-1-s.IntN(len(req.AppendTo(nil)))]
	}
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	s.exchange(fmt.Sprintf("%s v%d %s", kmsg.NameForKey(req.Key()), req.GetVersion(), what), show(req), req.Key(),
		req.GetVersion(), frame, frame)
}

// exchange sends the bytes to both brokers and compares what comes.
func (s *sequence) exchange(name, text string, key, version int16, toKafka, toHere []byte) kmsg.Response {
	var here compare.Reply
	var failure error
	done := make(chan struct{})
	go func() {
		defer close(done)
		here, failure = s.askUntilDone(&s.speaker.here, toHere, key, version)
	}()
	kafka, err := s.askUntilDone(&s.speaker.kafka, toKafka, key, version)
	<-done
	must(0, err)
	must(0, failure)

	var answer, ours kmsg.Response
	if kafka.Frame != nil {
		answer = must(kafka.Decode(key, version))
	}
	if here.Frame != nil {
		ours, _ = here.Decode(key, version) // an error is a difference that Replies tells
	}
	if s.verbose != nil {
		s.verbose("%s\n  request %s\n  Kafka   %s\n  here    %s", s.signed(name), text, outcome(answer, kafka),
			outcome(ours, here))
	}
	if answer != nil && ours != nil && thrown(answer) && !thrown(ours) {
		// Kafka's code did not expect the request; any answer of ours will do, and the states may
		// differ
		panic(broken{})
	}
	if s.queue != nil && ours != nil && s.queue.acquiresDeleted(answer) && !s.queue.acquiresDeleted(ours) {
		panic(broken{}) // the members hold different records from here on
	}

	found := compare.Replies(s.ids, key, version, kafka, here, compare.Scope{Foreign: s.foreign})
	left := s.pair.intended.Unexpected(name, found)
	if s.speaker == s.user {
		left = s.pair.refusals.Unexpected(name, left)
	}
	if len(left) > 0 {
		panic(broken{finding{api: kmsg.NameForKey(key), name: s.signed(name), request: s.asked, left: left,
			sent: text, kafka: outcome(answer, kafka), here: outcome(ours, here)}})
	}
	s.endIfApart(found)
	return answer
}

// signed adds to the name of a request who sends it, if the brokers know that.
func (s *sequence) signed(name string) string {
	if s.user == nil {
		return name
	}
	return name + " as " + s.speaker.kafka.user
}

// thrown says whether an answer holds UNKNOWN_SERVER_ERROR.
func thrown(answer kmsg.Response) bool { return compare.HasError(reflect.ValueOf(answer), -1) }

// endIfApart ends the sequence when an intended difference made the brokers' states differ: one did
// what the other refused.
func (s *sequence) endIfApart(found []compare.Difference) {
	for _, d := range found {
		if strings.HasSuffix(d.Field, "ErrorCode") && (d.Kafka == "0" || d.Here == "0") ||
			strings.HasSuffix(d.Field, "BaseOffset") || d.Field == "SessionID" || d.Field == "answer" {
			panic(broken{})
		}
	}
}

// foreign says whether a name belongs to another sequence, or is the group of changeAnother: lists
// of everything hold them.
func (s *sequence) foreign(name string) bool {
	return strings.Contains(name, "seq-") && (!strings.Contains(name, s.prefix) || name == s.prefix+markerGroup)
}

func outcome(answer kmsg.Response, reply compare.Reply) string {
	if answer == nil {
		return reply.String()
	}
	return show(answer)
}

var noise = regexp.MustCompile(`,?"(UnknownTags":\{\}|Version":\d+|ThrottleMillis":0|` +
	`[A-Za-z]+":(null|"AAAAAAAAAAAAAAAAAAAAAA==")),?`)

var (
	longNames = regexp.MustCompile(`(xxx|yyy)[xy]+`)
	zeros     = regexp.MustCompile(`\[0(,0){15}\]`)
)

// show prints a message without the fields that say nothing.
func show(v any) string {
	if v == nil {
		return "nothing"
	}
	text, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	line := string(noise.ReplaceAll(text, []byte(",")))
	line = strings.NewReplacer("{,", "{", ",}", "}", `"`, "").Replace(line)
	line = zeros.ReplaceAllString(longNames.ReplaceAllString(line, "$1…"), "0")
	if len(line) > 1200 {
		line = line[:1200] + "…"
	}
	return reflect.TypeOf(v).Elem().Name() + line
}

// wait ends when both brokers show the topic with so many partitions, at work, and their groups
// know of it; 0 is a topic that is gone. It returns Kafka's id.
func (s *sequence) wait(name string, partitions int) [16]byte {
	meta := kmsg.NewPtrMetadataRequest()
	meta.SetVersion(10)
	meta.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}

	list := kmsg.NewPtrListOffsetsRequest()
	list.SetVersion(4)
	for p := range max(partitions, 1) {
		list.Topics = append(list.Topics, kmsg.ListOffsetsRequestTopic{Topic: name,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(p), CurrentLeaderEpoch: -1,
				Timestamp: -2}}})
	}

	var ids [][16]byte
	for _, l := range s.admin.each() {
		answer := must(l.await(meta, func(r kmsg.Response) bool {
			t := r.(*kmsg.MetadataResponse).Topics[0]
			ready := !slices.ContainsFunc(t.Partitions,
				func(p kmsg.MetadataResponseTopicPartition) bool { return p.ErrorCode != 0 })
			return ready && len(t.Partitions) == partitions
		}))
		ids = append(ids, answer.(*kmsg.MetadataResponse).Topics[0].TopicID)

		// UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER: a partition
		// that is gone, or not yet at work.
		must(l.await(list, func(r kmsg.Response) bool {
			return compare.HasError(reflect.ValueOf(r), 3, 5, 6) == (partitions == 0)
		}))
	}

	s.ids.Bind("topic", ids[0], ids[1])
	s.changeAnother()
	return ids[0]
}

var (
	began   = time.Now().UnixMilli()
	written = began - time.Hour.Milliseconds() // when records say that they are from
)
