package retention

import (
	"math"
	"slices"
	"testing"

	"varve/commitlog"
	"varve/internal/config"
	"varve/tiering/internal/tier"
)

func TestPlanSpace(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	times := func(n int, l logUsage) []logUsage { return slices.Repeat([]logUsage{l}, n) }
	for name, c := range map[string]struct {
		logs            []logUsage
		usable          int64
		seals, requests int
		rate            int64
	}{
		"a large disk that others fill":   {logs: times(1000, logUsage{active: mib}), usable: 5000 * mib},
		"a full disk with little to free": {logs: times(3, logUsage{active: mib})},
		"only tiny segments":              {logs: times(1000, logUsage{active: 10_000})},
		"active segments over a quarter":  {logs: times(600, logUsage{active: mib}), usable: 1400 * mib, seals: 100},
		"copies count as free":            {logs: times(500, logUsage{active: mib, copies: 3 * mib})},
		"the largest goes first": {logs: []logUsage{{active: mib}, {active: 40 * mib}, {active: mib}},
			usable: 2000 * mib, seals: 1},
		"uploads lag":         {logs: times(9, logUsage{leading: true, sealed: 10 * mib}), usable: 10 * mib, rate: mib},
		"no space":            {logs: times(9, logUsage{leading: true, sealed: 10 * mib}), rate: minRate},
		"leaders are in time": {logs: times(5, logUsage{sealed: 10 * mib}), usable: 50 * mib},
		"leaders are late":    {logs: times(6, logUsage{sealed: 10 * mib}), usable: 40 * mib, requests: 3},
	} {
		p := planSpace(c.logs, c.usable)
		if len(p.seal) != c.seals || len(p.request) != c.requests || p.rate != c.rate {
			t.Errorf("%s: %d seals, %d requests, rate %d", name, len(p.seal), len(p.request), p.rate)
		}
	}
}

func TestSegmentsWaitForTransactionsWhileThereIsRoom(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		log    logUsage
		usable int64
		early  bool
	}{
		"a short transaction": {logUsage{leading: true, sealed: 10, held: 10, copies: 80}, 10, false},
		"a long one":          {logUsage{leading: true, sealed: 20, held: 20, copies: 70}, 10, true},
		"uploads lag":         {logUsage{leading: true, sealed: 60, held: 10}, 40, true},
		"a follower":          {logUsage{sealed: 20, held: 20}, 80, false},
	} {
		p := planSpace([]logUsage{c.log}, c.usable)
		if (len(p.early) > 0) != c.early || p.upload != c.early {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

// TestOnlyWhatUploadsCanFreeIsBacklog, so that nobody is throttled in vain.
func TestOnlyWhatUploadsCanFreeIsBacklog(t *testing.T) {
	t.Parallel()
	const none = math.MaxInt64
	for name, c := range map[string]struct {
		disabled, early   bool
		tiered, firstOpen int64
		want              logUsage
	}{
		"uploads work": {false, false, 10, none,
			logUsage{copies: 100, sealed: 200, sealedEnd: 30, active: 100}},
		"a new transaction":    {false, false, 10, 30, logUsage{copies: 100, sealed: 200, sealedEnd: 30, active: 100}},
		"an old transaction":   {false, false, 10, 25, logUsage{copies: 100, sealed: 100, sealedEnd: 20}},
		"a damaged object":     {false, false, 30, none, logUsage{copies: 100}},
		"uploads are disabled": {true, false, 10, none, logUsage{copies: 100}},
		"uploads need not wait": {false, true, 10, 25,
			logUsage{copies: 100, sealed: 200, sealedEnd: 30, held: 100, active: 100}},
	} {
		h := holdings{Config: &config.Topic{RemoteStorage: true, RemoteCopyDisabled: c.disabled}}
		for base := int64(0); base < 40; base += 10 {
			h.local = append(h.local,
				commitlog.SegmentInfo{BaseOffset: base, EndOffset: base + 10, Bytes: 100, Sealed: base < 30})
		}
		if got := h.usage(tier.Coverage{To: 10}, c.tiered, c.firstOpen, c.early); got != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
