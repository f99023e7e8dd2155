package scenario

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testwait"
)

// oddRecords returns records of two partitions whose bytes a careless copy would change.
func oddRecords() []*kgo.Record {
	binary := []byte{0xff, 0, '\n', 0x80}
	records := []*kgo.Record{
		{Key: []byte(hostile), Value: []byte("Grüße\u2028\x00\r\n")},
		{Key: binary, Value: binary, Headers: []kgo.RecordHeader{
			{Key: "h", Value: binary}, {Key: "h", Value: []byte("text")}, {Key: "none"}, {Value: []byte{}}}},
		{Key: []byte("a"), Partition: 1},
		{Key: []byte{}, Value: []byte{}, Partition: 1},
		{Partition: 1},
	}
	for i, record := range records {
		record.Timestamp = time.Now().Add(time.Duration(i-60) * time.Minute)
	}
	return records
}

// inSeries returns records for partition 0, whose keys and values are n0, n1 and so on.
func inSeries(n int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, kgo.KeyStringRecord(fmt.Sprint("n", i), fmt.Sprint("n", i)))
	}
	return records
}

func randomData(bytes int) []byte {
	data := make([]byte, bytes)
	_, _ = rand.Read(data) // never fails
	return data
}

func keysAsText(records []*kgo.Record) (keys []string) {
	for _, record := range records {
		keys = append(keys, string(record.Key))
	}
	return keys
}

// create makes an empty topic, and waits until its leader answers.
func (s *surfer) create(topic string, partitions int32, settings map[string]*string) {
	s.t.Helper()
	_, err := s.admin.CreateTopic(s.t.Context(), partitions, 1, settings, topic)
	s.must(err)
	s.awaitLeaders(topic)
}

// awaitLeaders waits until each partition of a topic can be read. The console does not try twice.
func (s *surfer) awaitLeaders(topic string) {
	s.t.Helper()
	testwait.Until(s.t, processTime, topic+" has leaders", func() bool {
		return s.send("topics/"+topic+"/export", nil).Code == http.StatusOK
	})
}

// recordsIn returns all records of a topic that has no transactions.
func (r *consoleRig) recordsIn(topic string) (records []*kgo.Record) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), processTime)
	defer cancel()
	ends, err := r.admin.ListEndOffsets(ctx, topic)
	r.must(errors.Join(err, ends.Error()))
	total := 0
	ends.Each(func(end kadm.ListedOffset) { total += int(end.Offset) })

	reader := r.client(kgo.ConsumeTopics(topic))
	defer reader.Close()
	for len(records) < total {
		fetches := reader.PollFetches(ctx)
		r.must(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

var hiddenField = regexp.MustCompile(`type="hidden" name="([^"]+)" value="([^"]*)"`)

// lastForm returns the hidden fields of the last form of a page.
func lastForm(page string) url.Values {
	fields := url.Values{}
	for _, found := range hiddenField.FindAllStringSubmatch(page[strings.LastIndex(page, "<form"):], -1) {
		fields.Set(found[1], html.UnescapeString(found[2]))
	}
	return fields
}

// linkIn returns the address of the link with an id.
func (s *surfer) linkIn(page, id string) string {
	s.t.Helper()
	found := regexp.MustCompile(`id="` + id + `" href="([^"]+)"`).FindStringSubmatch(page)
	if found == nil {
		s.t.Fatalf("the page has no link %s:\n%s", id, page)
	}
	return html.UnescapeString(found[1])
}

// An exportLine is a record of an export, or its sign of an early end.
type exportLine struct {
	Key, Rest string
	Why       string `json:"export_is_incomplete"`
}

// readExport returns the keys in a file, and its last line if that is no record.
func (s *surfer) readExport(file string) (keys []string, end exportLine) {
	s.t.Helper()
	for text := range strings.Lines(file) {
		end = exportLine{}
		s.must(json.Unmarshal([]byte(text), &end))
		if end.Why == "" {
			keys = append(keys, end.Key)
		}
	}
	return keys, end
}

// download returns the file that the button of an export's page gives.
func (s *surfer) download(topic, page string) string {
	s.t.Helper()
	return s.see("topics/"+topic+"/export/file?"+lastForm(s.see(page, http.StatusOK)).Encode(), http.StatusOK)
}

// importInto gives a file to varve topic produce.
func (r *consoleRig) importInto(topic, file string) (string, error) {
	return (&testcli.CommandLine{Addr: r.addr}).Run(r.t, file, "topic", "produce", topic, "-f", "json",
		"--keep-partitions",
		"--command-config", r.users.File("admin", "client.properties"))
}

func consoleExports(r *consoleRig) {
	records := oddRecords()
	r.fill("odd", 2, records...)
	admin := r.logIn("admin", "127.0.0.1")
	admin.create("imported", 2, nil)

	answer := admin.send("topics/odd/export/file", nil)
	if name := answer.Header().Get("Content-Disposition"); name != `attachment; filename="odd.jsonl"` {
		r.t.Errorf("the file is sent as %q", name)
	}
	if out, err := r.importInto("imported", answer.Body.String()); err != nil {
		r.t.Fatal(err, out)
	}
	if got, want := testcli.RecordsAsText(r.recordsIn("imported")), testcli.RecordsAsText(records); !slices.Equal(got,
		want) {
		r.t.Errorf("the import has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	r.logIn("alice", "127.0.0.1").see("topics/odd/export/file", http.StatusForbidden)

	// The export has the whole view, wherever the person has paged to.
	r.fill("many", 1, inSeries(130)...)
	aborting := r.client(kgo.TransactionalID("many"))
	r.must(aborting.BeginTransaction())
	r.must(aborting.ProduceSync(r.t.Context(), &kgo.Record{Topic: "many", Key: []byte("aborted")}).FirstErr())
	r.must(aborting.EndTransaction(r.t.Context(), kgo.TryAbort))
	all := keysAsText(inSeries(130))
	for view, want := range map[string][]string{"": all, "?at=0.30": all, "?from=70&at=0.120": all[70:],
		"?from=13&q=n12&in=key": all[120:], "?q=n1&in=headers": nil, "?from=-1h": all, "?from=2999-01-01": nil,
		"?from=129&uncommitted=1": {"n129", "aborted"}} {
		file := admin.download("many", admin.linkIn(admin.see("topics/many"+view, http.StatusOK), "export"))
		if got, end := admin.readExport(file); !slices.Equal(got, want) || end.Why != "" {
			r.t.Errorf("the export of %q has %v, and ends with %+v", view, got, end)
		}
	}

	admin.see("topics/many/export?from=70&at=0.120&uncommitted=1", http.StatusOK, `name="begin" value="0.70"`)

	// A file that is cut says so, fails its import, and leads to the rest.
	admin.see("topics/many/export?limit=100", http.StatusOK, "more than the limit of 100")
	admin.see("topics/many/export/file?limit=1000001", http.StatusBadRequest, "from 1 to 1,000,000")
	file := admin.see("topics/many/export/file?limit=100", http.StatusOK)
	first, end := admin.readExport(file)
	if len(first) != 100 || !strings.Contains(end.Why, "limit of records") {
		r.t.Fatalf("the file has %d records, and ends with %+v", len(first), end)
	}
	if rest, _ := admin.readExport(admin.download("many", end.Rest)); !slices.Equal(rest, all[100:]) {
		r.t.Errorf("the rest is %v", rest)
	}
	if out, err := r.importInto("imported", file); !strings.Contains(fmt.Sprint(err), "export_is_incomplete") {
		r.t.Errorf("the import of a part ends with %v: %s", err, out)
	}

	// The connection lasts as long as an export may take, which is longer than for a page.
	began := time.Now()
	connection := &deadlineRecorder{ResponseWriter: httptest.NewRecorder()}
	r.door.ServeConsole(connection, admin.request("topics/odd/export/file", nil))
	if lasts := connection.readDeadline.Sub(began); lasts < 5*time.Minute {
		r.t.Errorf("the server ends an export after %v", lasts)
	}

	r.fill("misnamed", 1, &kgo.Record{Headers: []kgo.RecordHeader{{Key: "\xff"}}})
	admin.see("topics/misnamed/export/file", http.StatusBadRequest, "whose name is no UTF-8")
}

// A deadlineRecorder keeps the time at which a server would end the context of a request.
type deadlineRecorder struct {
	http.ResponseWriter
	readDeadline time.Time
}

func (d *deadlineRecorder) SetReadDeadline(deadline time.Time) error {
	d.readDeadline = deadline
	return nil
}

// A slowBrowser takes the first bytes of an answer, and further ones only after resume is closed.
// It hides the deadlines of its connection, so a slow machine does not meet them.
type slowBrowser struct {
	http.ResponseWriter
	resume <-chan struct{}
}

func (b slowBrowser) Write(data []byte) (int, error) {
	n, err := b.ResponseWriter.Write(data)
	b.Flush()
	<-b.resume
	return n, err
}

func (b slowBrowser) Flush() { b.ResponseWriter.(http.Flusher).Flush() }

// consoleExportFails removes records while a file is on its way. An export that read everything
// before it sent would not notice.
func consoleExportFails(r *consoleRig) {
	records := inSeries(3)
	for _, record := range records {
		record.Value = randomData(700_000) // so each takes a fetch of its own
	}
	r.fill("vanishing", 1, records...)
	admin := r.logIn("admin", "127.0.0.1")

	stalled, resume := context.WithCancel(r.t.Context())
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.door.ServeConsole(slowBrowser{w, stalled.Done()}, request)
	}))
	defer web.Close()
	defer resume()
	request, err := http.NewRequest(http.MethodGet, web.URL+"/console/topics/vanishing/export/file", nil)
	r.must(err)
	request.AddCookie(admin.cookies[0])
	answer, err := web.Client().Do(request)
	r.must(err)
	defer answer.Body.Close()

	start := kadm.Offsets{}
	start.AddOffset("vanishing", 0, 2, -1)
	deleted, err := r.admin.DeleteRecords(r.t.Context(), start)
	r.must(errors.Join(err, deleted.Error()))
	testwait.Until(r.t, processTime, "the records are gone", func() bool {
		return admin.send("topics/vanishing/record?offset=1", nil).Code == http.StatusNotFound
	})
	resume()

	file, err := io.ReadAll(answer.Body)
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		r.t.Errorf("the download ends with %v", err)
	}
	keys, end := admin.readExport(string(file))
	if !slices.Equal(keys, []string{"n0"}) || !strings.Contains(end.Why, "OFFSET_OUT_OF_RANGE") {
		r.t.Fatalf("the file has %v, and ends with %+v", keys, end)
	}
	admin.see(end.Rest, http.StatusConflict, "no longer has all records")
}

// confirm posts the form of a preview, and returns the account, which has to have some texts.
func (s *surfer) confirm(topic, preview string, texts ...string) string {
	s.t.Helper()
	page := s.send("topics/"+topic+"/replay", lastForm(preview)).Body.String()
	for _, text := range texts {
		if _, main, _ := strings.Cut(page, "<main"); !strings.Contains(main, text) {
			s.t.Fatalf("the account lacks %q:\n%s", text, main)
		}
	}
	return page
}

func (r *consoleRig) wantKeys(topic string, want []string) {
	r.t.Helper()
	if got := keysAsText(r.recordsIn(topic)); !slices.Equal(got, want) {
		r.t.Fatalf("%s has %d records, want %d: %.40q", topic, len(got), len(want), got[:min(len(got), 20)])
	}
}

func consoleReplays(r *consoleRig) {
	records := oddRecords()
	r.fill("source", 2, records...)
	admin := r.logIn("admin", "127.0.0.1")
	admin.create("twin", 2, nil)
	preview := admin.see("topics/source/replay?to=twin", http.StatusOK, "<strong>5</strong> records",
		"into <strong>twin</strong>")

	// Neither the preview nor a form of another site writes, and a double click writes once.
	answer := admin.send("topics/source/replay", lastForm(preview), "Sec-Fetch-Site", "cross-site")
	if answer.Code != http.StatusForbidden {
		r.t.Errorf("a form of another site gets %d", answer.Code)
	}
	r.wantKeys("twin", nil)
	var clicks sync.WaitGroup
	clicks.Go(func() { admin.send("topics/source/replay", lastForm(preview)) })
	clicks.Go(func() { admin.send("topics/source/replay", lastForm(preview)) })
	clicks.Wait()
	admin.confirm("source", preview, "is not repeated", "is complete", "<strong>5</strong> records")

	copies := r.recordsIn("twin")
	for _, record := range slices.Concat(copies, records) {
		record.Timestamp = time.Time{}
	}
	if got, want := testcli.RecordsAsText(copies), testcli.RecordsAsText(records); !slices.Equal(got, want) {
		r.t.Errorf("the copies are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	// A replay into its own topic takes what the preview has counted: no later record, and no copy.
	r.fill("loop", 1, inSeries(5000)...)
	all := keysAsText(inSeries(5000))
	preview = admin.see("topics/loop/replay?to=loop&from=10", http.StatusOK, "<strong>4,990</strong>", "twice")
	r.must(r.client().ProduceSync(r.t.Context(), &kgo.Record{Topic: "loop", Key: []byte("late")}).FirstErr())

	// It also goes on when the browser has left, and keeps its account for a reload.
	left, leave := context.WithCancel(r.t.Context())
	leave()
	request := admin.request("topics/loop/replay", lastForm(preview))
	r.door.ServeConsole(httptest.NewRecorder(), request.WithContext(left))
	admin.confirm("loop", preview, "is not repeated", "is complete")
	r.wantKeys("loop", slices.Concat(all, []string{"late"}, all[10:]))

	// With more partitions, a copy goes where a client puts its key. A limit leads to the rest.
	admin.create("wider", 3, nil)
	admin.see("topics/loop/replay?to=wider&limit=100001", http.StatusBadRequest, "from 1 to 100,000")
	preview = admin.see("topics/loop/replay?to=wider&from=5001&q=n499&limit=7", http.StatusOK, "limit of records")
	account := admin.confirm("loop", preview, "ended early", "<strong>7</strong>")
	admin.confirm("loop", admin.see(admin.linkIn(account, "rest"), http.StatusOK), "is complete", "<strong>4</strong>")
	copies = r.recordsIn("wider")
	got := slices.Sorted(slices.Values(keysAsText(copies)))
	if !slices.Equal(got, append(all[499:500:500], all[4990:]...)) {
		r.t.Errorf("the two parts have written %v", got)
	}
	for _, record := range copies {
		if want := kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(record, 3); int(record.Partition) != want {
			r.t.Errorf("%s is in partition %d, want %d", record.Key, record.Partition, want)
		}
	}
}

func consoleReplaysWithOwnRights(r *consoleRig) {
	r.fill("alice.own", 1, inSeries(1)...)
	r.fill("foreign", 1, inSeries(2)...)
	admin := r.logIn("admin", "127.0.0.1")
	alice := r.logIn("alice", "127.0.0.1")
	alice.see("topics/alice.own/replay?to=foreign", http.StatusOK, "lacks the right")
	for from, to := range map[string]string{"alice.own": "foreign", "foreign": "alice.own"} {
		form := lastForm(admin.see("topics/"+from+"/replay?to="+to, http.StatusOK, `id="confirm"`))
		if answer := alice.send("topics/"+from+"/replay", form); answer.Code != http.StatusForbidden {
			r.t.Errorf("alice replays from %s to %s: %d", from, to, answer.Code)
		}
	}
	answer := admin.send("topics/foreign/replay", url.Values{"to": {"foreign"}})
	if answer.Code != http.StatusBadRequest {
		r.t.Errorf("a replay without a preview gets %d", answer.Code)
	}

	alice.confirm("alice.own", alice.see("topics/alice.own/replay?to=alice.own", http.StatusOK), "is complete")
	r.wantKeys("alice.own", []string{"n0", "n0"})
	r.wantKeys("foreign", []string{"n0", "n1"})
}

// consoleReplayFails has a topic refuse one record in the middle, until its limit is raised.
func consoleReplayFails(r *consoleRig) {
	records := inSeries(2500)
	records[1200].Value = randomData(20_000)
	all := keysAsText(records)
	r.fill("mixed", 1, records...)
	admin := r.logIn("admin", "127.0.0.1")
	admin.create("narrow", 1, map[string]*string{"max.message.bytes": new("5000")})

	account := admin.confirm("mixed", admin.see("topics/mixed/replay?to=narrow", http.StatusOK), "has failed",
		"MESSAGE_TOO_LARGE", "offset 1200 of partition 0", "<strong>1,200</strong>", "none of the written")
	r.wantKeys("narrow", all[:1200])

	altered, err := r.admin.AlterTopicConfigs(r.t.Context(),
		[]kadm.AlterConfig{{Name: "max.message.bytes", Value: new("50000")}}, "narrow")
	r.must(err)
	r.must(altered[0].Err)
	testwait.Until(r.t, processTime, "the rest is written", func() bool { // once the leader knows the limit
		preview := admin.see(admin.linkIn(account, "rest"), http.StatusOK, "<strong>1,300</strong>")
		return strings.Contains(admin.confirm("mixed", preview), "is complete")
	})
	r.wantKeys("narrow", all)
}

var groupLink = regexp.MustCompile(`group\?name=sorted-(\w+)"`)

func consoleFiltersGroups(r *consoleRig) {
	r.fill("lagged", 1, inSeries(100)...)
	for group, lag := range map[string]int64{"a": 9, "b": 100, "c": 0, "d": 10, "live": 20} {
		offsets := kadm.Offsets{}
		offsets.AddOffset("lagged", 0, 100-lag, -1)
		r.must(r.admin.CommitAllOffsets(r.t.Context(), "sorted-"+group, offsets))
	}
	member := r.client(kgo.ConsumerGroup("sorted-live"), kgo.ConsumeTopics("lagged"), kgo.DisableAutoCommit())
	r.must(member.PollFetches(r.t.Context()).Err())

	admin := r.logIn("admin", "127.0.0.1")
	for query, want := range map[string]string{
		"": "a b c d live", "sort=lag": "b live d a c", "lag=10": "b d live", "lag=11&sort=lag": "b live",
		"lag=101": "", "state=Stable": "live", "state=Empty&lag=1&sort=lag": "b d a",
	} {
		eventually(r.t, func() error {
			var got []string
			page := admin.send("groups?q=sorted-&"+query, nil).Body.String()
			for _, found := range groupLink.FindAllStringSubmatch(page, -1) {
				got = append(got, found[1])
			}
			if strings.Join(got, " ") != want {
				return fmt.Errorf("%q lists %v, want %s", query, got, want)
			}
			return nil
		})
	}
	admin.see("groups?lag=10", http.StatusOK, `name="lag" type="number" min="0" value="10"`)
	admin.see("groups?lag=much", http.StatusBadRequest, "whole number")
}
