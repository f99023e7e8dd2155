package scenario

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// frontEnds is a broker as the command line, the console and Prometheus see it.
type frontEnds struct {
	*testcli.Program
	addr  string
	admin *kadm.Client
}

// startFrontEnds starts a broker whose topic bills has a record for each time. The group billing has
// committed offset 1.
func startFrontEnds(t *testing.T, times ...time.Time) *frontEnds {
	p, addr, _ := startBroker(t, map[string]string{"varve.metrics.lag.interval.ms": "100",
		"varve.console.local.enable": "true"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("bills"))
	f := &frontEnds{p, addr, kadm.NewClient(client)}
	_, err := f.admin.CreateTopic(t.Context(), 1, 1, nil, "bills")
	check(t, err)
	for i, at := range times {
		record := &kgo.Record{Value: fmt.Appendf(nil, "n%d ", i), Timestamp: at}
		check(t, client.ProduceSync(t.Context(), record).FirstErr())
	}
	check(t, f.admin.CommitAllOffsets(t.Context(), "billing", billsAt(1)))
	return f
}

func billsAt(offset int64) kadm.Offsets {
	offsets := kadm.Offsets{}
	offsets.AddOffset("bills", 0, offset, -1)
	return offsets
}

// mustShow wants a page of the console to have some texts, and returns it.
func (f *frontEnds) mustShow(t *testing.T, page string, texts ...string) string {
	t.Helper()
	resp, err := http.Get("http://" + f.Address("http") + "/console/" + page)
	check(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	check(t, err)
	for _, text := range texts {
		if !strings.Contains(string(body), text) {
			t.Fatalf("%s lacks %q:\n%s", page, text, body)
		}
	}
	return string(body)
}

// TestLagIsTheSameEverywhere: the lag counts from the committed offset, also when the log begins
// behind it. A consumer that has never committed has no lag, and not one of 0.
func TestLagIsTheSameEverywhere(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	old := time.Now().Add(-time.Hour)
	f := startFrontEnds(t, old, old, old, old, old, old)
	_, err := f.admin.DeleteRecords(t.Context(), billsAt(4))
	check(t, err)

	describe := words("group describe --brokers", f.addr)
	mustSay(t, "TOTAL-LAG 5\nTOTAL-EXPIRED 3\n", append(describe, "billing")...)
	mustSay(t, "\"lag\": 5,\n \"expired\": 3,\n \"lag_seconds\": 3",
		append(describe, "billing", "--format", "json")...)
	f.mustShow(t, "group?name=billing", `id="lag">5<`, `id="expired">3<`, `<td class="n">5<td class="n">3<`)
	f.mustShow(t, "groups?lag=5", `<td class="n">5<td class="n">3`+"\n")
	for _, metric := range []string{`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="bills"}`,
		`kafka_consumergroup_lag_sum{consumergroup="billing",topic="bills"}`} {
		var lag float64
		eventually(t, func() (err error) { // the first scrape only starts the survey
			lag, err = testcli.MetricOf(f.Program, metric)
			return err
		})
		if lag != 5 {
			t.Errorf("%s is %v", metric, lag)
		}
	}

	stuck := newClient(t, f.addr, kgo.ConsumerGroup("stuck"), kgo.ConsumeTopics("bills"), kgo.DisableAutoCommit())
	check(t, stuck.PollFetches(t.Context()).Err())
	mustSay(t, "TOTAL-LAG -\n", append(describe, "stuck")...)
	f.mustShow(t, "group?name=stuck", `id="lag">–<`)
	f.mustShow(t, "groups?lag=1000", `>stuck</a>`, `<td class="n">1<td class="n">–`)
}

// TestTimesAreReadAlike: each spelling leads to the same record in group seek, in topic consume, and
// in the console's fields To and From.
func TestTimesAreReadAlike(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	now := time.Now().UTC()
	noon := now.Truncate(24 * time.Hour).Add(-60 * time.Hour)
	east := noon.In(time.FixedZone("", 3600))
	f := startFrontEnds(t, noon.Add(-13*time.Hour), noon.Add(-12*time.Hour), noon.Add(-time.Second), noon,
		noon.Add(time.Second), now.Add(-12*time.Hour), now)

	seek := words("group seek billing --dry-run --format json --brokers", f.addr, "--to")
	for text, want := range map[string]int{
		noon.Format(time.DateOnly): 1, noon.Format(time.RFC3339): 3, east.Format(time.RFC3339): 3,
		noon.Format("2006-01-02T15:04Z"): 3, east.Format("2006-01-02T15:04Z07:00"): 3,
		noon.Format("2006-01-02T15:04:05"): 3, noon.Format("2006-01-02T15:04:05") + ".500": 4,
		noon.Format("2006-01-02T15:04"): 3, noon.Format(time.DateTime): 3, noon.Format("2006-01-02 15:04"): 3,
		fmt.Sprint(noon.Unix()): 3, fmt.Sprint(noon.UnixMilli()): 3, fmt.Sprint(noon.UnixNano()): 3,
		"-15m": 6, "-12h30m": 5, "-1d": 5, "-9d": 0, "1969-12-31T23:59:59.999Z": 0,
	} {
		mustSay(t, fmt.Sprintf(`"new_offset": %d`, want), append(seek, text)...)
		mustSay(t, fmt.Sprintf("n%d ", want), words("topic consume bills -n 1 -f %v --brokers", f.addr,
			"-o", "@"+text)...)
		f.mustShow(t, "group/seek?name=billing&to="+url.QueryEscape(text), fmt.Sprintf(`value="bills:0:%d"`, want))
		first := shownValue.FindStringSubmatch(f.mustShow(t, "topics/bills?from="+url.QueryEscape(text)))
		if first == nil || first[1] != fmt.Sprint(want) {
			t.Errorf("from %s, the console shows %v first, want record %d", text, first, want)
		}
	}

	for _, text := range []string{"yesterday", "1h", "+1d", "2026-13-01"} {
		mustRefuse(t, "or a time", append(seek, text)...)
		f.mustShow(t, "group/seek?name=billing&to="+url.QueryEscape(text), "is no place to go to")
		f.mustShow(t, "topics/bills?from="+url.QueryEscape(text), "is no place to begin")
	}
}
