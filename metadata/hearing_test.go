package metadata

import (
	"testing"
	"time"
)

// TestHearingIsOver: a hearing ends when all live brokers have been heard, or the missing ones have
// had their time. It never ends while a broker objects.
func TestHearingIsOver(t *testing.T) {
	began := time.Now()
	two := map[BrokerID]*Broker{1: {ID: 1}, 2: {ID: 2}, 3: {ID: 3, Fenced: true}}
	hear := func(h Hearing, by ...BrokerID) Hearing {
		for _, id := range by {
			h = h.Hear(Testimony{By: id}, began)
		}
		return h
	}

	open := OpenHearing(7, two, began)
	objected := open.Hear(Testimony{By: 3, Objects: true}, began.Add(HearingPatience))
	later := open.Hear(Testimony{By: 1, Memory: &Image{Version: 8, Brokers: map[BrokerID]*Broker{1: {ID: 1}}}}, began)
	three := map[BrokerID]*Broker{1: {ID: 1}, 2: {ID: 2}, 3: {ID: 3}}
	grown := open.Hear(Testimony{By: 1, Memory: &Image{Version: 8, Brokers: three}}, began)

	for name, c := range map[string]struct {
		h          Hearing
		now, after bool // over at once, and when the missing ones have had their time
	}{
		"one of two":                           {hear(open, 1), false, true},
		"both":                                 {hear(open, 1, 2), true, true},
		"a reader does not count":              {hear(open, 1, NoBroker), false, true},
		"the other one had died, as one knows": {later, true, true},
		"a third one came back, as one knows":  {hear(grown, 2), false, true},
		"nobody lived":                         {hear(OpenHearing(7, nil, began), 1), false, true},
		"somebody objects":                     {hear(objected, 1, 2), false, false},
	} {
		if now, after := c.h.Over(began), c.h.Over(began.Add(HearingPatience)); now != c.now || after != c.after {
			t.Errorf("%s: over %v, later %v", name, now, after)
		}
	}
}
