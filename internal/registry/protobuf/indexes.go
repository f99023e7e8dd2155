package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/schema"
)

// A map declares a nested message, its entry. In a record's index path, Confluent's Python serializer counts entries,
// JavaScript's skips them, and Java's does either, depending on its settings. So a path can mean two messages.

// candidates returns what a path means if entries count. If skipping them leads elsewhere, that is second, or the
// only one.
func (s *Schema) candidates(path []int) (first, second protoreflect.MessageDescriptor, err error) {
	if len(path) == 0 {
		path = []int{0}
	}
	first = messageAt(s.file.Messages(), path, false)
	if len(path) > 1 {
		second = messageAt(s.file.Messages(), path, true)
	}
	if first = cmp.Or(first, second); first == nil {
		return nil, nil, fmt.Errorf("the schema has no message with the index %.100s", fmt.Sprint(slices.Clone(path)))
	} else if first == second {
		second = nil
	}
	return first, second, nil
}

func messageAt(messages protoreflect.MessageDescriptors, path []int, skip bool) (m protoreflect.MessageDescriptor) {
	for depth, index := range path {
		for i := 0; skip && depth > 0 && i <= index && index < messages.Len(); i++ {
			if messages.Get(i).IsMapEntry() {
				index++
			}
		}
		if index < 0 || index >= messages.Len() || messages.Get(index).IsMapEntry() {
			return nil
		}
		m = messages.Get(index)
		messages = m.Messages()
	}
	return m
}

func indexPath(d protoreflect.Descriptor) (path []int) {
	for ; d.Parent() != nil; d = d.Parent() {
		path = append(path, d.Index())
	}
	slices.Reverse(path)
	return path
}

// choose returns the candidate that the payload fits, preferring one that declares all its fields. If both fit
// equally, it returns both.
func (s *Schema) choose(payload []byte, path []int) (m, other protoreflect.MessageDescriptor, err error) {
	if m, other, err = s.candidates(path); other == nil {
		return m, nil, err
	}
	a, b := validator{types: s.types}, validator{types: s.types}
	switch errA, errB := a.message(m, payload, 1), b.message(other, payload, 1); {
	case errors.Is(errA, schema.ErrTooLarge) || errors.Is(errB, schema.ErrTooLarge): // it may fit all the same
		return m, other, nil
	case errB != nil || errA == nil && !a.hasUnknown && b.hasUnknown:
		return m, nil, nil
	case errA != nil || a.hasUnknown && !b.hasUnknown:
		return other, nil, nil
	}
	return m, other, nil
}

// ResolveMessage returns the path for which Name gives the message of a payload. That is the given path, unless the
// payload shows that its serializer has skipped the entries of maps.
func (s *Schema) ResolveMessage(payload []byte, path []int) []int {
	if _, second, _ := s.candidates(path); second != nil {
		if m, _, _ := s.choose(payload, path); m == second {
			return indexPath(m)
		}
	}
	return path
}

// Message returns the message that Name names.
func (s *Schema) Message(path []int) (protoreflect.MessageDescriptor, error) {
	m, _, err := s.candidates(path)
	return m, err
}

// ValidateResolved is Validate for a path from ResolveMessage. Like Decode, it refuses a payload that may belong to
// another message.
func (s *Schema) ValidateResolved(payload []byte, path []int) error {
	first, second, err := s.candidates(path)
	if err != nil {
		return err
	}
	if second != nil {
		if m, other, _ := s.choose(payload, path); m != first || other != nil {
			return errAmbiguous(first, second)
		}
	}
	return (&validator{types: s.types}).message(first, payload, 1)
}

func errAmbiguous(a, b protoreflect.MessageDescriptor) error {
	return fmt.Errorf("the message may be %s or %s, since serializers count maps differently: declare "+
		"nested messages before map fields", a.FullName(), b.FullName())
}
