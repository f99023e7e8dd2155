package scenario

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestAMirrorUnderDrawnEvents plays events at a source, and a user's commands. Its model knows what was written.
//
//   - The archive has every record that it could have seen, or a stored loss covers it. It has no other record, shows
//     no aborted one, and reports a loss only where the source has removed something.
//   - Every schema that the source had at a check stays readable by its id.
//   - After a promotion with status 0, records, policy and offsets are the source's. A refusal's advice leads to one.
func TestAMirrorUnderDrawnEvents(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	first := testenv.Seed(t)
	for seed := first; seed < first+testenv.Size[uint64](1, 12); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			playMirror(t, seed, 60)
		})
	}
}

// A drawnTopic is one topic of the source, from its creation to its deletion.
type drawnTopic struct {
	name     string
	id       uuid.UUID
	policy   string
	producer *kgo.Client
	records  []*drawnRecord
	open     *kgo.Client // has a transaction

	deleted, promoted bool
	known             bool // the mirror has had a copy at a check
	removed           bool // the source may have removed records that the mirror had not seen
	trimmedHere       bool // by the user, so that the copy may lack records
}

type drawnRecord struct {
	partition int32
	offset    int64
	text      string // as mirrorSide.read has it
	outcome   string // open, committed or aborted
	unseen    bool   // written since the last check
	excused   bool   // its topic was deleted at once, while the mirror was fetching: it may not have seen the record
}

type mirrorModel struct {
	*mirrorRig
	rand     *rand.Rand
	sql      *testpg.Session
	topics   []*drawnTopic
	paused   bool
	excluded string
	serial   int

	subjects map[string][]int // the source's, with the ids of their versions
	schemas  map[int]string   // by id: the name of the record in each schema that the source had at a check
	written  map[int]string   // the same for all schemas
}

var drawnGroups = []string{"billing", "search"}

const drawnPartitions = 2

func playMirror(t *testing.T, seed uint64, steps int) {
	m := &mirrorModel{mirrorRig: startMirrorRig(t, testcluster.Registry()), rand: rand.New(rand.NewPCG(seed, 0)),
		subjects: map[string][]int{}, schemas: map[int]string{}, written: map[int]string{}}
	m.sql = testpg.Connect(t, m.DatabaseURL())
	check(t, os.WriteFile(m.file, fmt.Appendf(nil, "bootstrap.servers=%s\nschema.registry.url=%s\n",
		m.source.Bootstrap(), m.source.Broker(1).Registry), 0o600))

	m.write(m.topicCalled("a"))
	m.write(m.topicCalled("b"))
	m.says("mirror create prod --schemas", "")
	m.checkArchive()

	events := []struct {
		name   string
		weight int
		run    func(*drawnTopic)
	}{
		{"write", 8, m.write}, {"transaction", 4, m.transact}, {"compaction", 3, m.compactSource},
		{"retention", 2, m.trimSource}, {"policy", 2, m.changePolicy}, {"deletion", 2, m.deleteTopic},
		{"commit", 2, m.commitAtSource}, {"schema", 2, m.register}, {"subject deletion", 1, m.deleteSubject},

		{"pause or resume", 3, m.togglePause}, {"exclusion", 1, m.toggleExclusion}, {"resync", 1, m.resync},
		{"commit here", 1, m.commitHere}, {"standby", 1, m.tryStandby}, {"trim here", 1, m.trimHere},
		{"check", 3, func(*drawnTopic) { m.checkArchive() }},
	}
	var drawn []int
	for i, e := range events {
		drawn = append(drawn, slices.Repeat([]int{i}, e.weight)...)
	}
	for range steps {
		e, topic := events[drawn[m.rand.IntN(len(drawn))]], m.topicCalled(m.oneOf("a", "a", "b", "b", "c"))
		t.Logf("%s, topic %s", e.name, topic.name)
		e.run(topic)
	}

	if m.paused {
		m.togglePause(nil)
	}
	if m.excluded != "" {
		m.toggleExclusion(nil)
	}
	m.checkArchive()
	for _, topic := range m.topics {
		if !topic.deleted {
			m.promote(topic)
		}
	}
	m.checkArchive()
}

func (m *mirrorModel) oneOf(choices ...string) string { return choices[m.rand.IntN(len(choices))] }

// topicCalled creates it if the source has none.
func (m *mirrorModel) topicCalled(name string) *drawnTopic {
	for _, topic := range m.topics {
		if topic.name == name && !topic.deleted {
			return topic
		}
	}

	topic := &drawnTopic{name: name, policy: m.oneOf("delete", "compact", "compact,delete")}
	m.source.says(fmt.Sprintf("topic create %s -p %d -c cleanup.policy=%s -c delete.retention.ms=%s -c segment.ms=1 "+
		"-c min.cleanable.dirty.ratio=0", name, drawnPartitions, topic.policy, m.oneOf("1", "86400000")), "")
	m.source.await(func() error {
		described, err := m.source.describe(name)
		if err == nil {
			topic.id = described.ID
		}
		return err
	})
	topic.producer = m.source.newClient()
	m.topics = append(m.topics, topic)
	return topic
}

func (m *mirrorModel) isFollowed(topic *drawnTopic) bool {
	return !m.paused && m.excluded != topic.name
}

func (m *mirrorModel) sendDrawn(topic *drawnTopic, client *kgo.Client, outcome string) {
	for range 1 + m.rand.IntN(3) {
		m.serial++
		r := &drawnRecord{partition: m.rand.Int32N(drawnPartitions), outcome: outcome, unseen: true}
		text := m.oneOf("x", "y", "z") + "=" + m.oneOf("", strconv.Itoa(m.serial), strconv.Itoa(m.serial))
		r.offset = m.source.send(client, topic.name, r.partition, text)
		r.text = fmt.Sprintf("%d:%s", r.offset, text)
		topic.records = append(topic.records, r)
	}
}

func (m *mirrorModel) write(topic *drawnTopic) { m.sendDrawn(topic, topic.producer, "committed") }

// transact begins a transaction, or ends the open one.
func (m *mirrorModel) transact(topic *drawnTopic) {
	if topic.open == nil {
		topic.open = m.source.newClient(kgo.TransactionalID(fmt.Sprint("till-", m.serial)),
			kgo.TransactionTimeout(10*time.Minute))
		check(m.t, topic.open.BeginTransaction())
		m.sendDrawn(topic, topic.open, "open")
		return
	}

	outcome := m.oneOf("committed", "aborted")
	check(m.t, topic.open.EndTransaction(m.t.Context(), outcome == "committed"))
	topic.open.Close()
	topic.open = nil
	for _, r := range topic.records {
		if r.outcome == "open" {
			r.outcome = outcome
			r.unseen = true // its marker
		}
	}
	m.source.await(func() error {
		described, err := m.source.describe(topic.name)
		for i := 0; err == nil && i < drawnPartitions; i++ {
			if p := described.Partitions[i]; p.Stable < p.End {
				return fmt.Errorf("partition %d lacks its marker", i)
			}
		}
		return err
	})
}

func (d *drawnTopic) noteRemoval() {
	d.removed = d.removed || slices.ContainsFunc(d.records, func(r *drawnRecord) bool { return r.unseen })
}

func (m *mirrorModel) compactSource(*drawnTopic) {
	for _, topic := range m.topics {
		if strings.Contains(topic.policy, "compact") {
			topic.noteRemoval()
		}
	}
	m.source.compact()
}

// trimSource does what retention does, up to the first open transaction.
func (m *mirrorModel) trimSource(topic *drawnTopic) {
	if !strings.Contains(topic.policy, "delete") {
		return
	}
	described, err := m.source.describe(topic.name)
	check(m.t, err)
	p := described.Partitions[m.rand.IntN(drawnPartitions)]
	topic.noteRemoval()
	m.source.says(fmt.Sprintf("topic trim-prefix %s -p %d --offset %d", topic.name, p.Number,
		max(p.Stable-m.rand.Int64N(3), p.Start)), "")
}

func (m *mirrorModel) changePolicy(topic *drawnTopic) {
	topic.policy = m.oneOf("delete", "compact", "compact,delete")
	m.source.says("topic alter-config "+topic.name+" --allow-loss --set cleanup.policy="+topic.policy, "")
}

func (m *mirrorModel) deleteTopic(topic *drawnTopic) {
	topic.deleted = true
	topic.removed = true // unless it was fetching until then, the mirror cannot know that it has all
	for _, r := range topic.records {
		r.excused = r.unseen && (m.isFollowed(topic) || !topic.known)
	}
	m.source.says("topic delete "+topic.name, "")
}

func (m *mirrorModel) drawOffset(s *mirrorSide, topic *drawnTopic) int64 {
	described, err := s.describe(topic.name)
	check(m.t, err)
	return m.rand.Int64N(described.Partitions[0].End + 1)
}

func (m *mirrorModel) commitAtSource(topic *drawnTopic) {
	m.source.commit(m.oneOf(drawnGroups...), topic.name, m.drawOffset(m.source, topic))
}

// afterCheck reports whether the mirror has caught up with topic.
func (m *mirrorModel) afterCheck(topic *drawnTopic) bool {
	m.checkArchive()
	return m.isFollowed(topic)
}

func (m *mirrorModel) commitHere(topic *drawnTopic) {
	if m.afterCheck(topic) {
		m.commit(m.oneOf(drawnGroups...), topic.name, m.drawOffset(m.mirrorSide, topic))
	}
}

func (m *mirrorModel) trimHere(topic *drawnTopic) {
	if topic.open == nil && m.afterCheck(topic) {
		topic.trimmedHere = true
		m.says("topic trim-prefix "+topic.name+" -p 0 --offset end", "")
	}
}

func (m *mirrorModel) resync(topic *drawnTopic) {
	if m.afterCheck(topic) {
		m.says("mirror resync prod "+topic.name, "detached")
		m.checkArchive()
	}
}

// tryStandby must lose nothing, whether the command accepts it or not.
func (m *mirrorModel) tryStandby(topic *drawnTopic) {
	if !m.afterCheck(topic) || m.excluded != "" {
		return
	}
	if said, err := m.run("mirror", "alter", "prod", "--follow-deletes"); err != nil {
		if !strings.Contains(said, "--allow-loss") {
			m.t.Fatal(said)
		}
		return
	}
	m.checkArchive()
	m.says("mirror alter prod --follow-deletes=false", "")
	m.awaitImage()
	m.work("mirror-fetch")
}

func (m *mirrorModel) togglePause(*drawnTopic) {
	m.paused = !m.paused
	if m.paused {
		m.pause()
	} else {
		m.says("mirror resume prod", "")
	}
}

func (m *mirrorModel) toggleExclusion(topic *drawnTopic) {
	if m.excluded == "" {
		m.excluded = topic.name
	} else {
		m.excluded = ""
	}
	m.says("mirror alter prod --exclude="+m.excluded, "")
	m.awaitImage()
	m.work("mirror-fetch")
	m.checkArchive()
}

func (m *mirrorModel) askRegistry(s *mirrorSide, method, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(m.t.Context(), method, s.Broker(1).Registry+path, strings.NewReader(body))
	check(m.t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	check(m.t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, path, text)
	}
	return string(text), err
}

// register adds a version that is compatible with the subject's others.
func (m *mirrorModel) register(topic *drawnTopic) {
	m.serial++
	field, subject := fmt.Sprint("f", m.serial, "x"), topic.name+"-value"
	schema := `{"type":"record","name":"R","fields":[{"name":"` + field + `","type":"int","default":0}]}`
	text, err := m.askRegistry(m.source, "POST", "/subjects/"+subject+"/versions",
		`{"schema":`+strconv.Quote(schema)+`}`)
	check(m.t, err)

	var registered struct{ ID int }
	check(m.t, json.Unmarshal([]byte(text), &registered))
	m.subjects[subject] = append(m.subjects[subject], registered.ID)
	m.written[registered.ID] = field
}

func (m *mirrorModel) deleteSubject(topic *drawnTopic) {
	subject := topic.name + "-value"
	if m.subjects[subject] == nil {
		return
	}
	delete(m.subjects, subject)
	for _, query := range []string{"", "?permanent=true"} {
		_, err := m.askRegistry(m.source, "DELETE", "/subjects/"+subject+query, "")
		check(m.t, err)
	}
}

// A drawnCopy is a topic of the mirror.
type drawnCopy struct {
	Name, State string
	ID, Source  uuid.UUID
}

func (m *mirrorModel) copies() []drawnCopy {
	return testpg.Select[drawnCopy](m.t, m.sql, `SELECT t.name, s.value, t.topic_id, (o.value::json->>'topic_id')::uuid
		FROM topic AS t JOIN topic_config AS s ON (s.topic_id, s.name) = (t.topic_id, 'varve.mirror.state')
		JOIN topic_config AS o ON (o.topic_id, o.name) = (t.topic_id, 'varve.mirror.origin')`)
}

// checkCaughtUp returns an error until a topic has a copy that ends where it does, or is known to be deleted.
func (m *mirrorModel) checkCaughtUp(topic *drawnTopic, copies []drawnCopy) error {
	i := slices.IndexFunc(copies, func(c drawnCopy) bool { return c.Source == topic.id && c.Name == topic.name })
	if topic.deleted {
		if i >= 0 && copies[i].State != "source-deleted" {
			return fmt.Errorf("the copy of the deleted topic %s is %s", topic.name, copies[i].State)
		}
		return nil
	}
	if i < 0 || copies[i].State != "following" {
		return fmt.Errorf("topic %s has no copy that follows: %v", topic.name, copies)
	}

	source, err := m.source.describe(topic.name)
	check(m.t, err)
	here, err := m.describe(topic.name)
	for p := 0; err == nil && p < drawnPartitions; p++ {
		if got, want := here.Partitions[p], source.Partitions[p]; got.End != want.End || got.Stable < want.Stable {
			return fmt.Errorf("%s-%d is at %+v, and its source at %+v", topic.name, p, got, want)
		}
	}
	return err
}

// checkArchive lets the mirror catch up with what it follows, and checks all that it has.
func (m *mirrorModel) checkArchive() {
	m.t.Helper()
	if m.paused {
		return
	}
	m.await(func() error {
		copies := m.copies()
		for _, topic := range m.topics {
			if m.isFollowed(topic) && !topic.promoted {
				if err := m.checkCaughtUp(topic, copies); err != nil {
					return err
				}
			}
		}
		return nil
	})

	m.compact()
	for _, topic := range m.topics {
		if m.isFollowed(topic) {
			m.await(func() error { return m.checkRecords(topic) })
			topic.known = topic.known || !topic.deleted
			for _, r := range topic.records {
				r.unseen = false
			}
		}
	}
	m.checkSchemas()
}

func (m *mirrorModel) checkSchemas() {
	m.t.Helper()
	if slices.ContainsFunc(m.copies(), func(c drawnCopy) bool { return c.State == "following" }) {
		for _, ids := range m.subjects {
			for _, id := range ids {
				m.schemas[id] = m.written[id]
			}
		}
	}

	m.await(func() error {
		for id, field := range m.schemas {
			text, err := m.askRegistry(m.mirrorSide, "GET", fmt.Sprint("/schemas/ids/", id), "")
			if err != nil || !strings.Contains(text, field) {
				m.work("mirror-schemas")
				return fmt.Errorf("schema %d is %s, and should have the field %s", id, text, field)
			}
		}
		return nil
	})
}

type drawnLoss struct {
	Partition int32
	First     int64
	End       *int64
}

// checkRecords compares the copies of a topic, and the fork of a promoted one, with what was written.
func (m *mirrorModel) checkRecords(topic *drawnTopic) error {
	var names []string
	var lost []drawnLoss
	for _, c := range m.copies() {
		if c.Source == topic.id {
			names = append(names, c.Name)
			// A deleted topic may have had more than the mirror has last seen.
			lost = append(lost, testpg.Select[drawnLoss](m.t, m.sql, `SELECT partition, first_offset,
				CASE WHEN cause <> 'topic deleted at the source' THEN end_offset END
				FROM partition_loss WHERE topic_id = $1`, c.ID)...)
		}
	}
	if _, err := m.describe("history." + topic.name); err == nil && topic.promoted {
		names = append(names, "history."+topic.name)
	}
	if len(lost) > 0 && !topic.removed {
		return fmt.Errorf("topic %s has losses, but its source has removed nothing unseen: %+v", topic.name, lost)
	}

	kept, committed := map[string]bool{}, map[string]bool{}
	for _, name := range names {
		for level, into := range map[bool]map[string]bool{false: kept, true: committed} {
			partitions, err := m.read(name, level)
			if err != nil {
				return err
			}
			for p, records := range partitions {
				for _, text := range records {
					into[fmt.Sprint(p, "/", text)] = true
				}
			}
		}
	}

	for _, r := range topic.records {
		key := fmt.Sprint(r.partition, "/", r.text)
		isLost := slices.ContainsFunc(lost, func(l drawnLoss) bool {
			return l.Partition == r.partition && l.First <= r.offset && (l.End == nil || r.offset < *l.End)
		})
		mayLack := isLost || r.excused || topic.trimmedHere || !topic.known && topic.removed && m.wasAskedFor(topic)
		if !kept[key] && !mayLack {
			return fmt.Errorf("%v lack %s, and no loss of %+v covers it", names, key, lost)
		}
		if committed[key] && r.outcome != "committed" {
			return fmt.Errorf("%v show %s, which is %s", names, key, r.outcome)
		}
		r.excused = r.excused || !kept[key] && !isLost
		delete(kept, key)
	}
	if len(kept) > 0 {
		return fmt.Errorf("%v have records that were never written: %v", names, slices.Sorted(maps.Keys(kept)))
	}
	return nil
}

// wasAskedFor reports whether a command, and not the controller, has begun the copy of a topic. What the source had
// removed by then is no loss.
func (m *mirrorModel) wasAskedFor(topic *drawnTopic) bool {
	return testpg.Value[bool](m.t, m.sql, `SELECT EXISTS (SELECT FROM topic_config WHERE CASE
		WHEN name = 'varve.mirror.origin' THEN value::jsonb ? 'initial' AND value::json->>'topic_id' = $1 END)`,
		topic.id.String())
}

// promote follows the advice of each refusal, and then compares both sides.
func (m *mirrorModel) promote(topic *drawnTopic) {
	line := promoteAtOnce + topic.name
	if topic.open != nil {
		m.refuses(line, "a transaction is open")
		m.transact(topic)
		m.checkArchive()
	}

	for attempt := 0; ; attempt++ {
		said, err := m.run(strings.Fields(line)...)
		if err == nil {
			break
		}
		m.t.Logf("%s: %s", line, said)

		switch {
		case attempt == 2:
			m.t.Fatal("the advice leads to no promotion")
		case strings.Contains(said, "--source-offsets"):
			line += " --source-offsets *"
		default:
			m.source.says("topic alter-config "+topic.name+" --set delete.retention.ms=86400000", "")
			m.says(strings.Join(testcli.Advice(m.t, said, "mirror resync"), " "), "")
			m.checkArchive()
		}
	}
	topic.promoted = true

	m.await(func() error { return m.checkPromoted(topic) })
	for _, group := range drawnGroups {
		want := m.source.offsetOf(group, topic.name)
		if got := m.offsetOf(group, topic.name); got != want && want >= 0 {
			m.t.Errorf("group %s is at %d in %s, and at %d at the source", group, got, topic.name, want)
		}
	}
}

func (m *mirrorModel) checkPromoted(topic *drawnTopic) error {
	if _, err := m.try(true, "topic describe "+topic.name, "\ncleanup.policy "+topic.policy+" "); err != nil {
		return err
	}

	want, err := m.source.read(topic.name, true)
	check(m.t, err)
	got, err := m.read(topic.name, true)
	for p := 0; err == nil && p < drawnPartitions; p++ {
		// Compaction has not run here, so the topic has all of its source, and perhaps older records.
		for _, text := range want[p] {
			if !slices.Contains(got[p], text) {
				return fmt.Errorf("%s-%d has %v, and its source %v", topic.name, p, got[p], want[p])
			}
		}
		if strings.Contains(topic.policy, "compact") && !maps.Equal(latestValues(got[p]), latestValues(want[p])) {
			return fmt.Errorf("%s-%d has other latest values in %v than in %v", topic.name, p, got[p], want[p])
		}
	}
	return err
}

func latestValues(records []string) map[string]string {
	latest := map[string]string{}
	for _, text := range records {
		_, text, _ = strings.Cut(text, ":")
		key, value, _ := strings.Cut(text, "=")
		latest[key] = value
	}
	maps.DeleteFunc(latest, func(_, value string) bool { return value == "" })
	return latest
}
