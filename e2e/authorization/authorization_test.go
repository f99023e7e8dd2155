//go:build e2e

package authorization

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

var (
	allVersions = flag.Bool("all-versions", false, "every version of each API, not only the newest or the oldest")
	only        = flag.String("as", "", "only users with this in their names")
)

// workers is how many users ask at the same time.
const workers = 8

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// TestMatrix asks every question as every user. A difference is told once, with all whom it
// concerns.
func TestMatrix(t *testing.T) {
	intended := read(t, "e2e/authorization/differences.txt")
	users := slices.DeleteFunc(everybody(), func(u *user) bool { return !strings.Contains(u.name(), *only) })
	p := start(t, users)
	found := &findings{intended: slices.Concat(intended, read(t, "e2e/differential/differences.txt"))}

	var queue sync.WaitGroup
	turns := make(chan *user)
	for range workers {
		queue.Go(func() {
			for u := range turns {
				if err := p.play(u, found); err != nil {
					t.Errorf("as %s: %v", u.name(), err)
				}
			}
		})
	}
	for _, u := range users {
		turns <- u
	}
	close(turns)
	queue.Wait()

	for _, line := range found.lines() {
		t.Error(line)
	}
	for _, line := range intended.Unused() {
		t.Logf("no answer needed this entry: %s", line)
	}
	t.Logf("%d users asked %d requests", len(users), found.asked)
}

func read(t *testing.T, path string) compare.Intended {
	t.Helper()
	all, err := compare.ReadIntended(filepath.Join(testcluster.Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// play has a user ask everything.
func (p *pair) play(u *user, found *findings) error {
	s := p.session(u)
	defer s.close()
	if err := p.furnish(s); err != nil {
		return err
	}
	for _, q := range p.questions() {
		for _, version := range p.asked(u, q.key) {
			req := kmsg.RequestForKey(q.key)
			s.fill(reflect.ValueOf(req).Elem(), used)
			req.SetVersion(version)
			q.adjust(s, req)
			if err := s.compare(strings.TrimSpace(fmt.Sprintf("%s v%d %s", kmsg.NameForKey(q.key), version, q.what)),
				req, found); err != nil {
				return err
			}
		}
	}
	return nil
}

// questions are those that are special, and before them one for each other API that is advertised.
func (p *pair) questions() []question {
	var all []question
	special := slices.Concat(shareQuestions, special)
	for _, key := range slices.Sorted(maps.Keys(p.versions)) {
		if !slices.ContainsFunc(special, func(q question) bool { return q.key == key }) {
			all = append(all, question{key: key, adjust: func(*session, kmsg.Request) {}})
		}
	}
	return append(all, special...)
}

// asked are the versions in which a user asks an API: the newest, and those the oldest who have
// their rights by prefix or none.
func (p *pair) asked(u *user, key int16) []int16 {
	all := p.versions[key]
	if key == int16(kmsg.Produce) {
		all = all[slices.Index(all, 3):] // older ones are advertised for old clients, and not served
	}
	switch {
	case *allVersions:
		return all
	case u.grant == prefixed || u.grant == nothing:
		return all[:1]
	}
	return all[len(all)-1:]
}

// lackingRight matches what Varve adds to Kafka's sentence in a refusal.
var lackingRight = regexp.MustCompile(`^ User:\S+ lacks the right [A-Z_]+ on ` +
	`(the cluster|the topic with this id|(topic|group|transactional id) "[^"]*")\.$`)

// compare asks both brokers, and notes where they do not agree.
func (s *session) compare(name string, req kmsg.Request, found *findings) error {
	text := show(req)
	kafka, here, err := s.both(req)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	differences := compare.Replies(s.ids, req.Key(), req.GetVersion(), kafka, here, compare.Scope{
		Foreign: func(name string) bool {
			return strings.HasPrefix(name, mark) && !strings.HasPrefix(name, s.user.own("")) ||
				s.user.isOthersToken(name)
		},
		Sentence: func(code int16, kafkas string) bool {
			return slices.Contains(refusals, int64(code)) && !strings.Contains(kafkas, "envelope=") // its inner life
		},
		Suffix: lackingRight,
	})

	answers := []string{text}
	for _, reply := range []compare.Reply{kafka, here} {
		if answer, err := reply.Decode(req.Key(), req.GetVersion()); reply.Frame != nil && err == nil {
			answers = append(answers, show(answer))
		}
	}
	found.note(s.user, name, differences, strings.Join(answers, "\n    "))
	return nil
}

// findings are the answers that differ. It is safe for concurrent use.
type findings struct {
	intended compare.Intended

	mu    sync.Mutex
	asked int
	sorts map[string]*finding
}

// A finding is one difference that several users met.
type finding struct {
	users   []string
	example string
}

// note keeps what is not intended. Names that are a user's own are the same for all.
func (f *findings) note(u *user, name string, all []compare.Difference, example string) {
	left := f.intended.Unexpected(name, all)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked++
	if len(left) == 0 {
		return
	}

	var text strings.Builder
	text.WriteString(name)
	for _, d := range left {
		fmt.Fprintf(&text, "\n  %s", strings.ReplaceAll(d.String(), u.own(""), "its "))
	}
	if f.sorts == nil {
		f.sorts = map[string]*finding{}
	}
	one := f.sorts[text.String()]
	if one == nil {
		one = &finding{example: example}
		f.sorts[text.String()] = one
	}
	one.users = append(one.users, u.name())
}

// lines tells each finding with its users and one example.
func (f *findings) lines() []string {
	var all []string
	for _, sort := range slices.Sorted(maps.Keys(f.sorts)) {
		one := f.sorts[sort]
		slices.Sort(one.users)
		all = append(all, fmt.Sprintf("%s\n  as %d users: %s\n    %s", sort, len(one.users),
			strings.Join(one.users, ", "), one.example))
	}
	return all
}
