package scenario

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
)

// A stateRig is a broker that compacts only when asked to. Its topic state is compacted, and keeps no tombstones.
type stateRig struct {
	*testcluster.Cluster
	t      *testing.T
	client *kgo.Client
	values int // written so far; each is its number
}

const keepsNoTombstones = " -c cleanup.policy=compact -c delete.retention.ms=0 -c min.cleanable.dirty.ratio=0"

func startStateRig(t *testing.T, flags string) *stateRig {
	r := &stateRig{t: t, Cluster: testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.ManualJobs(),
		testcluster.Settings("varve.upload.max.age.ms=1", "remote.log.manager.task.interval.ms=1",
			"log.retention.check.interval.ms=1", "varve.console.local.enable=true"))}
	r.client = testcli.NewClient(t, r.Address(1), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testcli.MustSay(t, "OK", r.on("topic create state "+flags+keepsNoTombstones)...)
	return r
}

func (r *stateRig) on(line string) []string { return testcli.Words(line, "--brokers", r.Bootstrap()) }

// put writes a batch for each key, with a header of some bytes. A key that begins with a minus gets a tombstone.
func (r *stateRig) put(topic string, partition int32, padding int, keys string) {
	r.t.Helper()
	for word := range strings.FieldsSeq(keys) {
		r.values++
		noise := make([]byte, padding)
		_, _ = rand.NewChaCha8([32]byte{byte(r.values)}).Read(noise) // never fails
		key, isTombstone := strings.CutPrefix(word, "-")
		record := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key),
			Headers: []kgo.RecordHeader{{Key: "padding", Value: noise}}}
		if !isTombstone {
			record.Value = fmt.Append(nil, r.values)
		}
		testcli.Check(r.t, r.client.ProduceSync(r.t.Context(), record).FirstErr())
	}
}

// records returns those of a topic as KEY=VALUE.
func (r *stateRig) records(topic string) []string {
	r.t.Helper()
	return strings.Fields(testcli.MustSay(r.t, "", r.on(`topic consume -o 0:9999 -f %k=%v\n `+topic)...))
}

// compactTo runs passes until a topic has a number of records.
func (r *stateRig) compactTo(topic string, want int) {
	r.t.Helper()
	testcli.Eventually(r.t, func() error {
		r.ExpireTombstones(r.t)
		if got := r.records(topic); len(got) != want {
			return fmt.Errorf("topic %s has %v, want %d records", topic, got, want)
		}
		return nil
	})
}

// wantState fails the test unless records, which are KEY=VALUE, give the state of the topic state.
func (r *stateRig) wantState(records []string) {
	r.t.Helper()
	fold := func(records []string) map[string]string {
		state := map[string]string{}
		for _, record := range records {
			key, value, _ := strings.Cut(record, "=")
			state[key] = value
		}
		maps.DeleteFunc(state, func(_, value string) bool { return value == "" })
		return state
	}
	if got, want := fold(records), fold(r.records("state")); !maps.Equal(got, want) {
		r.t.Errorf("the result is %v, want %v", got, want)
	}
}

// A stalledPipe calls a function before it takes its first bytes.
type stalledPipe struct {
	got       bytes.Buffer
	meanwhile func()
}

func (p *stalledPipe) Write(data []byte) (int, error) {
	if p.meanwhile != nil {
		p.meanwhile()
		p.meanwhile = nil
	}
	return p.got.Write(data)
}

// stall runs a command whose output waits for meanwhile.
func (r *stateRig) stall(meanwhile func(), args ...string) (string, error) {
	out := &stalledPipe{meanwhile: meanwhile}
	err := testcli.Execute(r.t.Context(), r.t, nil, out, nil, args...)
	return out.got.String(), err
}

// recordsOfLines returns those among JSON lines as KEY=VALUE.
func (r *stateRig) recordsOfLines(file string) (records []string) {
	r.t.Helper()
	for text := range strings.Lines(file) {
		var line struct{ Key, Value string }
		testcli.Check(r.t, json.Unmarshal([]byte(text), &line))
		if line.Key != "" {
			records = append(records, line.Key+"="+line.Value)
		}
	}
	return records
}

// With this padding, a fetch returns one record.
const wholeFetch = 600 << 10

func TestReadsToTheEndGiveAStateOfACompactedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, line := range map[string]string{"export": "topic copy state --to-file -",
		"consume": "topic consume state -o :end --pretty-print=false"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startStateRig(t, "-p 1")
			r.put("state", 0, wholeFetch, "a b c d e f")
			out, err := r.stall(func() {
				r.put("state", 0, 0, "a e f")
				r.compactTo("state", 6)
			}, r.on(line)...)
			testcli.Check(t, err)
			r.wantState(r.recordsOfLines(out))

			// The first record is b's.
			r.put("state", 0, wholeFetch, "e f g")
			out, err = r.stall(func() {
				r.put("state", 0, 0, "-b g")
				r.compactTo("state", 6)
			}, r.on(line)...)
			if !strings.Contains(fmt.Sprint(err), "1 key that the source no longer has: raise delete.retention.ms") ||
				strings.Contains(out, "export_end") {
				t.Errorf("with a tombstone that has expired: %v", err)
			}
		})
	}
}

func TestOtherReadsKeepTheirEnds(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	r.put("state", 0, 0, "a b b")
	r.compactTo("state", 2)
	read := func(flags, want string) {
		t.Helper()
		out, err := r.stall(func() { r.put("state", 0, 0, "z") }, r.on("topic consume state -f %k "+flags)...)
		if out != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", flags, out, err, want)
		}
	}

	read("-o -3:end", "ab")
	read("-o :end -k a", "a")
	read("-o :end", "abzzz")
	read("-o 2:end", "bzzz") // it meets no gap
	testcli.MustSay(t, "OK", r.on("topic alter-config state --set cleanup.policy=delete")...)
	read("-o :end", "abzzzz")
}

func TestAnExportOfChangesCannotVouchForExpiredTombstones(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	r.put("state", 0, 0, "a b -a c")
	changes := r.on("topic copy state --to-file - --start-offsets 0:2")
	testcli.MustSay(t, `"records":2`, changes...)

	r.compactTo("state", 2)
	_, said, err := testcli.RunWithStderr(t, changes...)
	if err == nil || !strings.Contains(said, "export the whole topic") {
		t.Errorf("%v\n%s", err, said)
	}
}

// The record before the start offset is gone, so only the user can tell how old the last export is.
func TestAnExportOfChangesTakesTheTimeOfTheLastOne(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	r.put("state", 0, 0, "hot hot hot")
	r.compactTo("state", 1)
	testcli.MustSay(t, "OK", r.on("topic alter-config state --set delete.retention.ms=86400000")...)

	const changes = "topic copy state --to-file - --start-offsets 0:1"
	for flag, want := range map[string]string{"": "--previous-run", " --previous-run=-48h": "export the whole topic"} {
		_, said, err := testcli.RunWithStderr(t, r.on(changes+flag)...)
		if err == nil || !strings.Contains(said, want) {
			t.Errorf("with %q: %v\n%s", flag, err, said)
		}
	}
	testcli.MustSay(t, `"records":1`, r.on(changes+" --previous-run=-1h")...)
	_, said, err := testcli.RunWithStderr(t, r.on(changes+" --previous-run=-1h")...)
	if err != nil || !strings.Contains(said, "If delete.retention.ms was raised") {
		t.Errorf("an export that depends on the setting: %v\n%s", err, said)
	}
	testcli.MustRefuse(t, "lies in the future", r.on(changes+" --previous-run=2999-01-01T00:00:00Z")...)
	testcli.MustRefuse(t, "is for --start-offsets", r.on("topic copy state --to-file - --previous-run=-1h")...)
}

func TestAReadOfTheBucketFailsIfCompactionOvertakesIt(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 2")
	backUp := func() { testcli.Eventually(t, func() error { return r.Broker(1).Jobs.RunOnce("backup") }) }
	r.put("state", 0, 8<<10, "a a")
	r.put("state", 1, 0, "b b c")
	r.compactTo("state", 3)
	backUp()

	export := testcli.Words("topic copy state --to-file - --bucket", r.BucketURL())
	_, err := r.stall(func() {
		r.put("state", 1, 0, "b")
		r.compactTo("state", 3)
		r.ExpireTombstones(t)
		backUp()
	}, export...)
	if !strings.Contains(fmt.Sprint(err), "state-1: compaction has replaced records meanwhile") {
		t.Errorf("during a pass: %v", err)
	}
	r.wantState(r.recordsOfLines(testcli.MustSay(t, "export_end", export...)))
}

// The form of an export or a replay has the end that the topic had then.
func TestTheConsoleFollowsCompaction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	testcli.MustSay(t, "OK", r.on("topic create copy -p 1")...)
	r.put("state", 0, 0, "a b c")
	send := func(method, page string, fields url.Values) string {
		t.Helper()
		address := "http://" + r.Broker(1).HTTP + "/console/topics/state/" + page + "?" + fields.Encode()
		request, err := http.NewRequestWithContext(t.Context(), method, address, nil)
		testcli.Check(t, err)
		response, err := http.DefaultClient.Do(request)
		testcli.Check(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v\n%s", page, response.Status, err, body)
		}
		return string(body)
	}
	form := lastForm(send(http.MethodGet, "export", nil))
	confirmation := lastForm(send(http.MethodGet, "replay", url.Values{"to": {"copy"}}))

	r.put("state", 0, 0, "b")
	r.compactTo("state", 3)
	r.wantState(r.recordsOfLines(send(http.MethodGet, "export/file", form)))
	if page := send(http.MethodPost, "replay", confirmation); !strings.Contains(page, "1 have left the topic") {
		t.Errorf("a replay that lacks a key says:\n%s", page)
	}

	form.Set("to", "copy")
	page := send(http.MethodPost, "replay", lastForm(send(http.MethodGet, "replay", form)))
	if !strings.Contains(page, "The replay is complete") {
		t.Errorf("the next one says:\n%s", page)
	}
	r.wantState(r.records("copy"))
}

// copyWith copies state, and calls progress after each fetch. If that returns false, the run ends as if killed.
func (r *stateRig) copyWith(target string, appends bool, progress func(fetches int) bool) topiccopy.Partition {
	r.t.Helper()
	ctx, kill := context.WithCancel(r.t.Context())
	defer kill()
	fetched, proceed := make(chan struct{}), make(chan struct{})
	var results []topiccopy.Partition
	var err error
	go func() {
		defer close(fetched)
		results, err = topiccopy.Run(ctx, topiccopy.Options{Source: topiccopy.Topic{Client: r.client, Name: "state"},
			Target: topiccopy.Topic{Client: r.client, Name: target}, Append: appends, Progress: func(int) {
				fetched <- struct{}{}
				<-proceed
			}})
	}()

	fetches := 0
	for range fetched {
		fetches++
		if !progress(fetches) {
			kill()
		}
		proceed <- struct{}{}
	}
	testcli.Check(r.t, err)
	return results[0]
}

func TestACopyFollowsCompaction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	r.put("state", 0, wholeFetch, "a b c")
	result := r.copyWith("copy", false, func(fetches int) bool {
		if fetches == 1 {
			r.put("state", 0, 0, "c")
			r.compactTo("state", 3)
		}
		return true
	})
	if result.Error != "" {
		t.Fatal(result.Error)
	}
	r.wantState(r.records("copy"))
}

func TestAResumedCopyReportsExpiredTombstones(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	testcli.MustSay(t, "OK", r.on("topic create mixed -p 1"+keepsNoTombstones)...)
	r.put("mixed", 0, 0, "own")
	r.put("state", 0, 0, "a b")
	plain, appending := r.on("topic copy state copy"), r.on("topic copy state mixed --append")
	testcli.MustSay(t, "0 2 2", plain...)

	r.put("state", 0, 0, "b b")
	r.compactTo("state", 2)
	testcli.MustSay(t, "0 1 4", plain...)
	testcli.MustSay(t, "0 2 4", appending...)

	r.put("state", 0, 0, "-a c")
	r.compactTo("state", 2)
	for range 2 {
		testcli.MustRefuse(t, `1 key that the source no longer has ("a")`, plain...)
	}
	testcli.MustRefuse(t, "the target may have deleted keys", appending...)
	testcli.MustSay(t, "0 0 6", appending...)

	r.put("state", 0, 0, "-a")
	testcli.MustSay(t, "0 1 7", plain...)
	r.wantState(r.records("copy"))
}

func TestACopyKeepsWhatRetentionRemovesFromItsSource(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	testcli.MustSay(t, "OK",
		r.on("topic alter-config state --set cleanup.policy=compact,delete --set delete.retention.ms=86400000")...)
	r.put("state", 0, 0, "old a b")
	testcli.MustSay(t, "0 3 3", r.on("topic copy state copy")...)

	testcli.MustSay(t, "", r.on("topic trim-prefix state --offset 1 --no-confirm")...)
	r.put("state", 0, 0, "b b")
	r.compactTo("state", 2)
	testcli.MustSay(t, "0 1 5", r.on("topic copy state copy")...)
}

// The key lies below the source's start, like one that retention has removed.
func TestACopyReportsADeletionThatLooksLikeRetention(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	testcli.MustSay(t, "OK", r.on("topic alter-config state --set cleanup.policy=compact,delete")...)
	r.put("state", 0, 0, "a b")
	plain := r.on("topic copy state copy")
	testcli.MustSay(t, "0 2 2", plain...)

	r.put("state", 0, 0, "-a c")
	r.compactTo("state", 2)
	testcli.MustSay(t, "", r.on("topic trim-prefix state --offset 1 --no-confirm")...)
	testcli.MustRefuse(t, `1 key that the source no longer has ("a")`, plain...)

	testcli.MustRefuse(t, "run it once with --append", plain...)
	testcli.MustRefuse(t, "the target may have deleted keys", r.on("topic copy state copy --append")...)
	testcli.MustSay(t, "0 0 4", plain...)
}

func TestACopyReportsTombstonesThatRetentionHasRemoved(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	testcli.MustSay(t, "OK",
		r.on("topic alter-config state --set cleanup.policy=compact,delete --set delete.retention.ms=86400000")...)
	r.put("state", 0, 0, "a b")
	plain, appending := r.on("topic copy state copy"), r.on("topic copy state mixed --append")
	testcli.MustSay(t, "0 2 2", plain...)
	testcli.MustSay(t, "0 2 2", appending...)

	r.put("state", 0, 0, "-a b")
	testcli.MustSay(t, "", r.on("topic trim-prefix state --offset 3 --no-confirm")...)
	testcli.MustRefuse(t, "1 offsets left the source", plain...)
	testcli.MustRefuse(t, `1 key that the source no longer has ("a")`, plain...)
	testcli.MustRefuse(t, "the target may have deleted keys", appending...)
	testcli.MustRefuse(t, "Deletions among the removed records are then missing",
		r.on("topic copy state --to-file - --start-offsets 0:2")...)

	r.put("state", 0, 0, "-a")
	testcli.MustSay(t, "0 1 5", plain...)
	r.wantState(r.records("copy"))
}

func TestACopyIntoACompactedTopicResumes(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, appends := range map[string]bool{"plain": false, "append": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startStateRig(t, "-p 1")
			testcli.MustSay(t, "OK", r.on("topic alter-config state --set cleanup.policy=delete")...)
			testcli.MustSay(t, "OK", r.on("topic create copy -p 1"+keepsNoTombstones)...)
			r.put("state", 0, wholeFetch, "a b a b c")
			r.copyWith("copy", appends, func(fetches int) bool { return fetches < 4 })
			r.compactTo("copy", 2)

			testcli.MustSay(t, "0 1 5", r.on(fmt.Sprint("topic copy state copy --append=", appends))...)
			r.wantState(r.records("copy"))
		})
	}
}

func TestACopyOfACompactedTopicFindsItsPlace(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	testcli.MustSay(t, "OK", r.on("topic create copy -p 1"+keepsNoTombstones)...)
	copyAnew := func(want string) {
		t.Helper()
		testcli.MustSay(t, "OK", r.on("group delete varve-copy-copy")...)
		testcli.MustSay(t, want, r.on("topic copy state copy")...)
		r.wantState(r.records("copy"))
	}
	r.put("state", 0, 0, "a b a c -c d")
	testcli.MustSay(t, "0 6 6", r.on("topic copy state copy")...)

	r.put("state", 0, 0, "d e")
	r.compactTo("state", 4)
	copyAnew("0 2 8")

	// No record is left that both have.
	r.put("state", 0, 0, "a b d e")
	r.compactTo("state", 4)
	r.compactTo("copy", 4)
	copyAnew("0 4 12")

	// Gaps in the source make room for records of the target, but do not explain other keys or newer values.
	testcli.MustSay(t, "OK", r.on("topic create other -p 1"+keepsNoTombstones)...)
	r.put("other", 0, 0, "x")
	testcli.MustRefuse(t, "offset 0 of the target is no copy", r.on("topic copy state other")...)
	r.put("copy", 0, 0, "a")
	r.put("state", 0, 0, "a")
	testcli.MustRefuse(t, "offset 12 of the target is no copy", r.on("topic copy state copy")...)
}

// The file's first record equals its last one, and is not taken for that.
func TestAnImportIntoACompactedTopicFindsItsPlace(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startStateRig(t, "-p 1")
	var lines strings.Builder
	for _, key := range "aba" {
		fmt.Fprintf(&lines, `{"partition":0,"timestamp":1700000000000,"key":"%c","value":"1"}`+"\n", key)
	}
	command := r.on("topic copy state --from-file " + testcli.WriteText(t, "state.jsonl", lines.String()))
	testcli.MustSay(t, "0 3", command...)

	r.compactTo("state", 2)
	testcli.MustSay(t, "OK", r.on("group delete varve-copy-state")...)
	testcli.MustSay(t, "0 0", command...)
}
