package jsonschema

import "slices"

const (
	minSelected       = 3   // alternatives that are worth an index
	maxSelectorValues = 16  // of one alternative
	selectorSteps     = 400 // for each alternative, to build the index
)

// A selector indexes the alternatives of anyOf or oneOf by their constants, or by those of a property: the tag.
type selector struct {
	tag    *string
	byKey  map[string][]*node
	others []*node // without such constants
}

// newSelector returns the index that tells most alternatives apart, or nil.
func newSelector(alternatives []*node) (best *selector) {
	if len(alternatives) < minSelected {
		return nil
	}
	b := &budget{steps: selectorSteps * len(alternatives)}
	tags := []*string{nil}
	for _, part := range b.conjuncts(alternatives[len(alternatives)/2]) { // the first or last is often null
		for i := 0; i < len(part.names) && b.spend(1); i++ {
			if b.constants(part.properties[part.names[i]], nil) != nil {
				tags = append(tags, &part.names[i])
			}
		}
	}

	most := 1
	for _, tag := range tags {
		s := &selector{tag: tag, byKey: map[string][]*node{}}
		for _, n := range alternatives {
			constants := b.constants(n, tag)
			for key := range constants {
				b.spend(len(key) / bytesPerStep)
				s.byKey[key] = append(s.byKey[key], n)
			}
			if constants == nil {
				s.others = append(s.others, n)
			}
		}
		if b.exhausted() {
			break
		}
		if len(s.byKey) > most {
			best, most = s, len(s.byKey)
		}
	}
	return best
}

// conjuncts returns n and subschemas that its values must fit too, as far as the budget lasts.
func (b *budget) conjuncts(n *node) (all []*node) {
	for queue := []*node{n}; len(queue) > 0; queue = queue[1:] {
		if next := queue[0]; next != nil && b.spend(1+len(next.allOf)) {
			all, queue = append(all, next), append(append(queue, next.ref), next.allOf...)
		}
	}
	return all
}

// constants returns the few values that n allows, or allows for its property tag; nil: there may be many.
func (b *budget) constants(n *node, tag *string) map[string]any {
	for _, part := range b.conjuncts(n) {
		enum := part.enum
		if tag != nil {
			enum = b.constants(part.properties[*tag], nil)
		}
		if enum != nil && len(enum) <= maxSelectorValues {
			return enum
		}
	}
	return nil
}

// candidates returns those of all that value may fit. s is their selector, or nil.
func (b *budget) candidates(s *selector, all []*node, value any) []*node {
	found := s != nil
	if found && s.tag != nil {
		object, _ := value.(map[string]any)
		value, found = object[*s.tag]
	}
	if !found || typeOf(value)&(arrayType|objectType) != 0 {
		return all
	}
	selected := s.byKey[b.key(value)]
	b.spend((len(selected) + len(s.others)) / bytesPerStep)
	return slices.Concat(selected, s.others)
}
