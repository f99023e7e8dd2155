package cli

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
)

// startBilling starts a broker whose topic bills has a record for each of ages. The group billing
// has committed the offset 1.
func startBilling(t *testing.T, now time.Time, ages ...time.Duration) (p *program, addr string, admin *kadm.Client) {
	t.Helper()
	p, addr, _ = startBroker(t, map[string]string{"log.retention.ms": "-1", "varve.console.local.enable": "true"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("bills"))
	admin = kadm.NewClient(client)
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "bills")
	check(t, err)
	for _, age := range ages {
		check(t, client.ProduceSync(t.Context(), &kgo.Record{Timestamp: now.Add(-age)}).FirstErr())
	}
	check(t, admin.CommitAllOffsets(t.Context(), "billing", offsetInBills(1)))
	return p, addr, admin
}

func offsetInBills(offset int64) kadm.Offsets {
	offsets := kadm.Offsets{}
	offsets.AddOffset("bills", 0, offset, -1)
	return offsets
}

// wantOnPage returns an error unless a page of a broker's HTTP port has all of texts.
func wantOnPage(p *program, path string, texts ...string) error {
	resp, err := http.Get("http://" + p.address("http") + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	for _, text := range texts {
		if err == nil && !strings.Contains(string(page), text) {
			err = fmt.Errorf("%s lacks %q:\n%s", path, text, page)
		}
	}
	return err
}

func TestLagIsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	p, addr, admin := startBilling(t, time.Now(), make([]time.Duration, 10)...)
	deleted, err := admin.DeleteRecords(t.Context(), offsetInBills(4))
	check(t, err)
	check(t, deleted.Error())

	mustSay(t, `"total_lag": 9`, "group", "describe", "billing", "--format", "json", "--brokers", addr)
	check(t, wantOnPage(p, "/console/group?name=billing", `<dd id="lag">9</dd>`, "9 (3 expired)"))
	eventually(t, func() error { // the first scrape starts the survey
		return wantOnPage(p, "/metrics",
			`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="bills"} 9`+"\n")
	})
}

func TestTimesAreReadAlike(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Now().UTC()
	p, addr, admin := startBilling(t, now, 9*day, 7*day, day, 0)

	// Each spelling is of a time between the second and the third record.
	at := now.Add(-4 * day)
	for _, text := range []string{"-4d", "-96h", at.Format(time.RFC3339), at.Format(time.RFC3339Nano),
		at.Format(time.DateTime), at.Format(time.DateOnly), at.Format("2006-01-02 15:04"),
		at.Format("2006-01-02T15:04"), at.In(time.FixedZone("", 3600)).Format("2006-01-02T15:04Z07:00"),
	} {
		check(t, wantOnPage(p, "/console/group/seek?name=billing&to="+url.QueryEscape(text), `value="bills:0:2"`))

		check(t, admin.CommitAllOffsets(t.Context(), "billing", offsetInBills(0)))
		mustSay(t, "", "group", "seek", "billing", "--to", text, "--save", t.TempDir()+"/before.csv", "--brokers", addr)
		offsets, err := admin.FetchOffsets(t.Context(), "billing")
		check(t, err)
		if got, _ := offsets.Lookup("bills", 0); got.At != 2 {
			t.Errorf("group seek --to %q commits %d, want 2", text, got.At)
		}
	}
}
