package cost

import (
	"errors"
	"maps"
	"math"
	"testing"
	"time"

	"varve/internal/bucket/storageclass"
)

const gib = 1 << 30

var forEver = Settings{RetentionDays: math.Inf(1), RetentionBytes: math.Inf(1)}

// steady returns a topic that has got 10 GiB on each of the last days, and no requests.
func steady(days int, s Settings) Account {
	a := Account{Settings: &s, Period: time.Hour, Ratio: 0.25}
	for day := range days {
		age := float64(day)
		a.Cohorts = append(a.Cohorts, Cohort{Class: s.Class, MinDays: age, MaxDays: age + 1, ObjectDays: age,
			LogBytes: 10 * gib, StoredBytes: 10 * gib})
	}
	return a
}

func with(change func(*Settings)) Settings {
	s := forEver
	change(&s)
	return s
}

func near(t *testing.T, what string, got, want float64) {
	t.Helper()
	if math.IsNaN(got) != math.IsNaN(want) || math.Abs(got-want) > 1e-6 {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestForecast(t *testing.T) {
	t.Parallel()
	tiered := with(func(s *Settings) { s.Class = "INTELLIGENT_TIERING" })
	replayed := steady(100, tiered)
	replayed.Period, replayed.Requests.ReadBytes = 30*24*time.Hour, 5000*gib
	imported := steady(100, forEver)
	imported.Cohorts = imported.Cohorts[50:]
	busy := steady(100, with(func(s *Settings) { s.Class = "STANDARD_IA" }))
	busy.Period, busy.Requests = time.Minute, Requests{Puts: 1000, Gets: 2000, ReadBytes: 3 * gib}
	uncounted := steady(1, forEver)
	uncounted.Period = 0
	const cooling, asked = 300*0.023 + 600*0.0125, 30 * (0.01 + 0.002 + 0.03)

	for name, c := range map[string]struct {
		account   Account
		now, year float64
	}{
		"for ever":    {steady(100, forEver), 23, 4600 * 0.023},
		"young":       {steady(2, forEver), 0.46, 3620 * 0.023},
		"old records": {imported, 11.5, 11.5},
		"by age":      {steady(3, with(func(s *Settings) { s.RetentionDays, s.UndeleteDays = 3, 1 })), 0.69, 0.92},
		"by size":     {steady(10, with(func(s *Settings) { s.RetentionBytes = 1000 * gib })), 2.3, 23},
		"unread":      {steady(100, tiered), cooling + 100*0.004, cooling + 3700*0.004},
		"replayed":    {replayed, 23, 4600 * 0.023},
		"requests":    {busy, 12.5 + asked, 4600*0.0125 + asked},
		"min duration": {steady(10, with(func(s *Settings) { s.RetentionDays, s.Class = 10, "GLACIER_IR" })),
			3.6, 3.6},
		"deleted, partly forked": {Account{Period: time.Hour, Cohorts: []Cohort{{State: Removed, StoredBytes: gib},
			{State: Shared, StoredBytes: gib, IndexBytes: gib}}}, 0.069, 0.046},
		"no price":  {steady(1, with(func(s *Settings) { s.Class = "NEARLINE" })), math.NaN(), math.NaN()},
		"no counts": {uncounted, math.NaN(), math.NaN()},
	} {
		bills := c.account.Forecast(s3Prices())
		near(t, name+", now", bills[0].Total(), c.now)
		near(t, name+", in a year", bills[Months].Total(), c.year)
	}
}

func TestSaving(t *testing.T) {
	t.Parallel()
	const gets = 256 * 0.0004 / 1000 // for a GiB in the standard class
	for name, c := range map[string]struct {
		next Settings
		want Saving
	}{
		"nothing":   {forEver, Saving{FullRead: 4600 * gets}},
		"retention": {with(func(s *Settings) { s.RetentionDays = 40 }), Saving{13.8, 96.6, 96.6, 400 * gets}},
		"class": {with(func(s *Settings) { s.Class = "ONEZONE_IA" }),
			Saving{0, 3600 * 0.013, 4600 * 0.013, 4600 * (0.01 + 256*0.001/1000)}},
		"compression": {with(func(s *Settings) { s.Compress = true }),
			Saving{0, 2700 * 0.023, 3450 * 0.023, 4600 * gets}},
	} {
		got := steady(100, forEver).Saving(s3Prices(), c.next)
		near(t, name+", now", got.Now, c.want.Now)
		near(t, name+", in a year", got.InAYear, c.want.InAYear)
		near(t, name+", rewritten", got.Rewritten, c.want.Rewritten)
		near(t, name+", a full read", got.FullRead, c.want.FullRead)
	}
}

func TestPricesAsTyped(t *testing.T) {
	t.Parallel()
	got, err := Prices{"A.put": 1, "A.get": 2}.With(" a.PUT = 0 ,\r\nnearline.storage.30d=1e-2\r\n")
	if want := (Prices{"A.put": 0, "A.get": 2, "NEARLINE.storage.30d": 0.01}); err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, bad := range []string{"0.02", "A.storage=0,021", "A.size=1", "A.put", "A.put=-1", "A.put=NaN", "A.put=Inf",
		"A.put=$1", ".put=1"} {
		if _, err := s3Prices().With(bad); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

func FuzzPrices(f *testing.F) {
	f.Add("standard.storage=1e9,STANDARD.min.days=3")
	f.Fuzz(func(t *testing.T, list string) {
		p, err := s3Prices().With(list)
		if err != nil {
			return
		}
		if total := steady(2, forEver).Forecast(p)[Months].Total(); total < 0 || math.IsNaN(total*0) {
			t.Errorf("%q gives %v", list, total)
		}
	})
}

func TestMeterKeepsWhatWasNotSaved(t *testing.T) {
	t.Parallel()
	start, away := time.Unix(0, 0), errors.New("away")
	fail := func(Counts) error { return away }
	m := NewMeter(start)
	m.Add(Tails, Requests{Puts: 1})
	if err := m.Flush(start.Add(time.Minute), fail); !errors.Is(err, away) {
		t.Fatal(err)
	}
	m.Add(Tails, Requests{Puts: 2})
	var got Counts
	err := m.Flush(start.Add(time.Hour), func(c Counts) error { got = c; return nil })
	if err != nil || got.Period != time.Hour || got.ByAccount[Tails].Puts != 3 {
		t.Errorf("%v, %v", got, err)
	}
	if m.Flush(start.Add(2*time.Hour), fail) != nil {
		t.Error("saved again")
	}
}

func TestACompactedTopicKeepsPayingForHeldInputs(t *testing.T) {
	t.Parallel()
	a := steady(2, forEver)
	a.Settings, a.Compacts, a.Cohorts[1].State = nil, true, Removed
	near(t, "bytes in a year", a.Forecast(s3Prices())[Months].Bytes, 20*gib)
}

func s3Prices() Prices { return ListPrices(storageclass.S3) }

func TestSmallColdObjectsAreBilledAsLarger(t *testing.T) {
	t.Parallel()
	a := Account{Cohorts: []Cohort{{Class: "GLACIER_IR", Segments: 8192e3, StoredBytes: gib}}}
	near(t, "storage", a.Forecast(s3Prices())[0].Storage, 4)
}
