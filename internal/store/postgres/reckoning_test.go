package postgres

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"
)

// clocks are those of a broker and of its Postgres. Only the true time goes on steadily.
type clocks struct {
	time           time.Duration // the true one
	broker, server time.Duration // how far their wall clocks are ahead of it
	known          reckoning
}

var birth = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// ask lets d pass, and has Postgres answer after took.
func (c *clocks) ask(d, took time.Duration) {
	c.time += d
	asked := c.time
	shown := birth.Add(c.time + c.server)
	c.time += took
	c.known = c.known.after(asked, c.now(), shown)
}

func (c *clocks) now() moment { return moment{steady: c.time, wall: birth.Add(c.time + c.broker)} }

func (c *clocks) read() (time.Time, error) { return c.known.read(c.now()) }

// TestReckoning: when deletions go by Postgres' clock, and when they wait.
func TestReckoning(t *testing.T) {
	const day = 24 * time.Hour
	steadily := func(c *clocks, d time.Duration) {
		for end := c.time + d; c.time < end; {
			c.ask(time.Minute, time.Millisecond)
		}
	}
	for _, c := range []struct {
		name string
		do   func(c *clocks)
		want error
	}{
		{"never answered", func(*clocks) {}, errClockSilent},
		{"right", func(c *clocks) { steadily(c, time.Minute) }, nil},
		{"apart by seconds", func(c *clocks) { c.broker = 10 * time.Second; steadily(c, time.Minute) }, nil},
		{"the broker is a week ahead", func(c *clocks) { c.broker = 7 * day; steadily(c, day) }, errClocksApart},
		{"the broker is a week behind", func(c *clocks) { c.broker = -7 * day; steadily(c, day) }, errClocksApart},
		{"the broker jumps between two answers", func(c *clocks) { steadily(c, day); c.broker = 7 * day },
			errClocksApart},
		{"the broker was set right", func(c *clocks) { c.broker = 7 * day; steadily(c, day); c.broker = 0 }, nil},
		{"Postgres jumps ahead", func(c *clocks) { steadily(c, day); c.server = 30 * day; steadily(c, day) },
			errClocksApart},
		{"Postgres was set right", func(c *clocks) {
			steadily(c, day)
			c.server = 30 * day
			steadily(c, day)
			c.server = 0
			c.ask(time.Minute, 0)
		}, nil},
		{"Postgres was wrong from the beginning, and set right", func(c *clocks) {
			c.server = 30 * day
			steadily(c, day)
			c.server = 0
			c.ask(time.Minute, 0)
		}, nil},
		{"both jump, as on one machine", func(c *clocks) {
			steadily(c, day)
			c.server = 30 * day
			c.broker = 30 * day
			steadily(c, jumpWait-2*time.Minute)
		}, errClockJumped},
		{"both jumped, and went on for an hour", func(c *clocks) {
			steadily(c, day)
			c.server = 30 * day
			c.broker = 30 * day
			steadily(c, jumpWait+2*time.Minute)
		}, nil},
		{"both jump again and again", func(c *clocks) {
			for range 10 {
				c.server += day
				c.broker += day
				steadily(c, jumpWait/2)
			}
		}, errClockJumped},
		{"silent for half an hour", func(c *clocks) { steadily(c, day); c.time += silence / 2 }, nil},
		{"silent for long", func(c *clocks) { steadily(c, day); c.time += silence + time.Minute }, errClockSilent},
		{"answers come late", func(c *clocks) { c.ask(0, time.Minute) }, errClockSilent},
	} {
		var now clocks
		c.do(&now)
		if _, err := now.read(); !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
}

// TestNothingIsOlderThanItIs: whatever happens to both clocks, a time that is believed is not ahead
// of the true one by more than the tolerance, unless both clocks were wrong together for an hour;
// and it is never ahead of Postgres' own.
func TestNothingIsOlderThanItIs(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		var c clocks
		c.ask(0, 0)
		believed := 0
		for range 500 {
			switch r.IntN(20) {
			case 0: // one is set wrong, but never both at the same time
				if c.server == 0 {
					c.broker = time.Duration(r.Int64N(int64(1000*time.Hour))) - 500*time.Hour
				}
			case 1:
				if c.broker == 0 {
					c.server = time.Duration(r.Int64N(int64(1000*time.Hour))) - 500*time.Hour
					c.ask(time.Second, 0) // an answer from before it was set back is ahead of it
				}
			case 2, 3, 4:
				c.broker = 0
				c.server = 0
				c.ask(time.Second, 0)
			default:
				c.ask(time.Duration(r.Int64N(int64(time.Minute))), time.Duration(r.Int64N(int64(2*slowAnswer))))
			}

			shown, err := c.read()
			if err != nil {
				continue
			}
			believed++
			if ahead := shown.Sub(birth.Add(c.time)); ahead > ClockTolerance ||
				shown.After(birth.Add(c.time+c.server)) {
				t.Fatalf("seed %d: %v ahead is believed, with the broker %v and Postgres %v ahead", seed, ahead,
					c.broker, c.server)
			}
		}

		if believed == 0 {
			t.Fatalf("seed %d: no time was believed, although the clocks were right most of the time", seed)
		}
	}
}
