package group

import (
	"regexp"
	"slices"
	"sync"

	"varve/internal/base/regex"
	"varve/metadata"
)

// maxPatterns bounds the weight of the patterns that are remembered, some 50 MB. Beyond it all are
// forgotten, and looked for anew as they are used.
const maxPatterns = 1 << 20

// patterns remembers which topics match the regular expressions that members subscribe to. An
// answer depends on the arguments alone, so groups may ask. The goroutine of a request asks first:
// then the shard's goroutine finds the result, and need not match thousands of names. Safe for
// concurrent use.
//
// Kafka resolves patterns in the background, every ten minutes at most; here they follow the image.
type patterns struct {
	mu     sync.Mutex
	known  map[string]pattern
	weight int // of known
}

// pattern is a regular expression with the topics of an image that match it, in order.
type pattern struct {
	expression *regexp.Regexp // anchored: the whole name must match
	size       int            // weight of the expression
	image      *metadata.Image
	topics     []string
}

func (p pattern) weight() int { return p.size + len(p.topics) }

// match returns the topics of the image whose whole names match, in order, not to be changed by the
// caller. It fails with a *syntax.Error if the regular expression cannot be read, or is too large.
func (p *patterns) match(text string, image *metadata.Image) ([]string, error) {
	p.mu.Lock()
	old := p.known[text]
	p.mu.Unlock()
	if old.image == image && old.expression != nil {
		return old.topics, nil
	}

	// Reading and matching take their time, so they are done without the lock. If two requests do
	// the same work, the last one's result stays.
	next := pattern{expression: old.expression, size: old.size, image: image}
	if next.expression == nil {
		var err error
		next.expression, next.size, err = regex.Compile(text)
		if err != nil {
			return nil, err
		}
	}
	next.topics = next.follow(old)
	p.remember(text, next)
	return next.topics, nil
}

func (p *patterns) remember(text string, next pattern) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.weight += next.weight() - p.known[text].weight()
	if p.known == nil || p.weight > maxPatterns {
		p.known = map[string]pattern{}
		p.weight = next.weight()
	}
	p.known[text] = next
}

// follow returns the topics of the pattern's image that match, given those of an earlier image:
// only new names are looked at.
func (p pattern) follow(old pattern) []string {
	var topics []string
	for _, name := range old.topics {
		if p.image.ByName[name] != nil {
			topics = append(topics, name)
		}
	}

	for name := range p.image.ByName {
		isNew := old.image == nil || old.image.ByName[name] == nil
		if isNew && !metadata.IsHidden(name) && p.expression.MatchString(name) {
			topics = append(topics, name)
		}
	}

	slices.Sort(topics)
	return topics
}
