package group

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"varve/coordinator"
	"varve/metadata"
)

// TestClassicStories plays the stories in testdata with a classic group.
func TestClassicStories(t *testing.T) {
	playAll(t, "testdata/*.txt", func(t *testing.T, text string) string {
		s := newClassicStory(t)
		return s.play(t, text, s.pass, s.do)
	})
}

type classicStory struct {
	story
	t        *testing.T
	group    *classicGroup
	settings settings
	saved    metadata.GroupState // what Postgres has
}

func newClassicStory(t *testing.T) *classicStory {
	s := &classicStory{story: newStory(), t: t, settings: settings{classic: classicSettings{
		minSession:   6 * time.Second,
		maxSession:   30 * time.Minute,
		initialDelay: 3 * time.Second,
		maxSize:      1000,
	}}}
	s.group = newClassicGroup("g", &s.settings, s.now)
	return s
}

// pass lets time pass, deadline by deadline.
func (s *classicStory) pass(until time.Time) {
	for due := s.group.Deadline(); !due.IsZero() && !due.After(until); due = s.group.Deadline() {
		s.now = due
		s.step("at "+due.Sub(s.start).String()+": ", tickEvent{}, false)
	}
	s.now = until
}

func (s *classicStory) step(prefix string, e event, outage bool) {
	before := s.group.state
	for _, e := range s.group.Step(e, coordinator.Moment{Now: s.now, Outage: outage}) {
		s.tell(prefix, "%s", s.show(e))
	}
	if s.group.state != before {
		s.tell(prefix, "the group is %s", s.group.state)
	}
	first := s.group.firstDeadline()
	if !first.IsZero() && (s.group.Deadline().IsZero() || s.group.Deadline().After(first)) {
		s.t.Errorf("the group has something to do at %v, and wants to be woken at %v", first, s.group.Deadline())
	}
}

func (s *classicStory) show(e effect) string {
	switch e := e.(type) {
	case reply:
		return e.describe(&s.story)
	case saveEffect:
		s.saved = e.state
		return e.describeClassic()
	case deleteEffect:
		return "delete the group"
	}
	s.t.Fatalf("an effect that no story has: %#v", e)
	return ""
}

// do gives the group an event, or changes what is around it.
func (s *classicStory) do(verb string, args []string) {
	o := readOptions(args)
	switch verb {
	case "wait":
	case "limit":
		s.settings.classic.maxSize, _ = strconv.Atoi(args[0])
	case "restart":
		s.group = restoreClassic(s.saved, &s.settings, s.now)
	case "saved":
		id, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			s.t.Fatal(err)
		}
		s.step("", savedEvent{id: id, err: o.failure()}, false)
	case "deleted":
		s.step("", deletedEvent{err: o.failure()}, false)
	default:
		s.step("", s.request(verb, args[0], o), o.has("frozen"))
	}
}

// request returns the event of a client's request.
func (s *classicStory) request(verb, name string, o options) event {
	id := o["id"]
	instance := o.optional("instance")
	switch verb {
	case "join":
		return s.join(name, o)
	case "sync":
		return s.sync(name, o)
	case "beat":
		return heartbeatEvent{named[nothing](&s.story, name), id, instance, o.number("gen", 0)}
	case "commit":
		return commitEvent{reply: named[goneTopics](&s.story, name), memberID: id, instanceID: instance,
			generation: o.number("gen", -1)}
	case "leave":
		return leaveEvent{named[left](&s.story, name), []memberRef{{id, instance}}}
	case "delete":
		e := deleteEvent{reply: named[nothing](&s.story, name)}
		if o.has("idle") {
			e.only = s.group
			e.idleSince = s.now.Add(-o.duration("idle", 0))
		}
		return e
	}
	s.t.Fatalf("no event %q", verb)
	return nil
}

func (s *classicStory) sync(name string, o options) syncEvent {
	e := syncEvent{
		reply:        named[synced](&s.story, name),
		memberID:     o["id"],
		instanceID:   o.optional("instance"),
		generation:   o.number("gen", 0),
		protocolType: o.optional("type"),
		protocol:     o.optional("protocol"),
		assignments:  map[string][]byte{},
	}
	for assignment := range strings.SplitSeq(o["assign"], ",") {
		member, data, _ := strings.Cut(assignment, ":")
		e.assignments[member] = []byte(data)
	}
	return e
}

func (s *classicStory) join(name string, o options) joinEvent {
	e := joinEvent{
		reply:           named[joined](&s.story, name),
		memberID:        o["id"],
		newID:           o["new"],
		instanceID:      o.optional("instance"),
		clientID:        "c",
		clientHost:      "/h",
		session:         o.duration("session", 10*time.Second),
		rebalance:       o.duration("rebalance", 30*time.Second),
		protocolType:    o.text("type", "consumer"),
		needsKnownID:    o.has("needsid"),
		skipsAssignment: !o.has("old"),
	}
	for p := range strings.SplitSeq(o.text("protocols", "range:1"), ",") {
		name, data, _ := strings.Cut(p, ":")
		e.protocols = append(e.protocols, protocol{name, []byte(data)})
	}
	return e
}
