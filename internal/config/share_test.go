package config

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestShareGroup: a group has Kafka's defaults, and each setting reaches its field.
func TestShareGroup(t *testing.T) {
	t.Parallel()
	const s = time.Second
	b, _ := Examine(nil)
	want := ShareGroup{45 * s, 5 * s, s, 200, 30 * s, 5, 2000, OffsetReset{}, false, true, false, 0, 900 * s,
		DeadLetter{Prefix: "dlq."}}
	if got := b.ShareGroup(nil); got != want || b.ShareMaxSessions != 2000 {
		t.Errorf("defaults: %+v", got)
	}

	b = b.WithDynamic(map[string]string{DeadLetterPrefix: "", DeadLetterAutoCreate: "true",
		"group." + ShareAssignmentInterval: "0"}, nil)
	own := map[string]string{ShareSession: "50000", ShareHeartbeat: "6000", ShareLockDuration: "20000",
		ShareDeliveryLimit: "3", ShareMaxRecordLocks: "100", ShareAutoOffsetReset: "by_duration:PT2S",
		ShareIsolationLevel: "read_committed", ShareRenewEnable: "false", DeadLetterTopic: "d",
		DeadLetterCopyRecord: "true", ShareRecordLimit: "true", ShareRetryBackoff: "1000", ShareMaxRetryBackoff: "4000"}
	want = ShareGroup{50 * s, 6 * s, 0, 200, 20 * s, 3, 100, OffsetReset{ResetByDuration, 2 * s}, true, false,
		true, s, 4 * s, DeadLetter{"d", true, "", true}}
	if got, err := b.ShareGroup(own), b.CheckGroup(own); got != want || err != nil {
		t.Errorf("overrides: %+v, %v", got, err)
	}

	for _, text := range []string{ShareIsolationLevel + "=all", ShareAutoOffsetReset + "=none", ShareRenewEnable + "=1",
		DeadLetterTopic + "=__consumer_offsets", DeadLetterTopic + "=dlq./", ShareDeliveryLimit + "=x"} {
		if b.CheckGroup(settingsOf(text)) == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

// TestShareBounds: numbers beyond the broker's bounds are refused, and stored ones are clamped.
func TestShareBounds(t *testing.T) {
	t.Parallel()
	for _, s := range shareNumbers {
		with := func(n int64) map[string]string { return map[string]string{s.name: strconv.FormatInt(n, 10)} }
		low, high := s.min.value+1, s.max.value-1
		b, err := NewBroker(settingsOf(fmt.Sprintf("%s=%d %s=%d %s=%[4]d", s.brokerName("min."), low,
			s.brokerName("max."), high, s.brokerName(""))))
		if err != nil || len(b.Notes()) > 0 || b.ShareGroup(nil) != b.ShareGroup(with(high)) {
			t.Fatalf("%s: the default is not used: %v", s.name, err)
		}
		for infix, n := range map[string][2]int64{"min.": {low, low - 1}, "max.": {high, high + 1}} {
			within, beyond := with(n[0]), with(n[1])
			if err := b.CheckGroup(beyond); err == nil || !strings.HasSuffix(err.Error(), s.brokerName(infix)) {
				t.Errorf("%v: %v", beyond, err)
			}
			if b.CheckShareDefault(s.brokerName(""), beyond[s.name]) == nil {
				t.Errorf("%v is accepted as the default", beyond)
			}
			if b.CheckGroup(within) != nil || b.ShareGroup(within) != b.ShareGroup(beyond) {
				t.Errorf("%v is not the bound", within)
			}
		}
	}
}

// TestShareSettingsStopNoBroker: what was accepted without effect still starts a broker, which says
// what it uses instead.
func TestShareSettingsStopNoBroker(t *testing.T) {
	t.Parallel()
	for _, d := range kafkaSettings("broker") {
		if !strings.HasPrefix(d.Name, "group.share.") {
			continue
		}
		for _, value := range []string{"-1", "0", "1", "70000", "2147483647"} {
			b, err := NewBroker(map[string]string{d.Name: value})
			if err != nil {
				t.Fatal(err)
			}
			used := b.Effective(d.Name)
			if used != value && !strings.Contains(strings.Join(b.Notes(), "\n"), d.Name+"="+value) {
				t.Errorf("%s=%s silently becomes %s", d.Name, value, used)
			}
			g := b.ShareGroup(nil)
			if g.HeartbeatInterval <= 0 || g.HeartbeatInterval >= g.SessionTimeout || g.DeliveryLimit < 2 ||
				g.LockDuration < time.Second || g.MaxRecordLocks > 10_000 || g.MaxSize < 1 || b.CheckGroup(nil) != nil {
				t.Errorf("%s=%s: %+v", d.Name, value, g)
			}
		}
	}
}

// FuzzOffsetReset: durations are read as by Java, and never negative.
func FuzzOffsetReset(f *testing.F) {
	const invalid = -1
	known := map[string]time.Duration{"P1DT2H3M4.5S": 26*time.Hour + 184500*time.Millisecond, "pt0,25s": 250e6,
		"PT1H-30M": 30 * time.Minute, "-PT-1S": time.Second, "P0D": 0, "P999999999D": Milliseconds(1 << 62),
		"": invalid, "P": invalid, "P1DT": invalid, "P1W": invalid, "-P1D": invalid, "1h": invalid}
	for text := range known {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := parseOffsetReset("by_duration:" + text)
		want, isKnown := known[text]
		if got.Duration < 0 || isKnown && (ok != (want != invalid) || ok && got.Duration != want) {
			t.Errorf("%q: %v, %v", text, got, ok)
		}
	})
}
