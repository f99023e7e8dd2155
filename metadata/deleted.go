package metadata

import (
	"strings"

	"github.com/google/uuid"
)

// A deleted topic that can be restored keeps its partitions and replicas, under a hidden name. So
// transaction markers, uploads, reassignments, erasures and restores reach it as they reach others.
// Clients can neither list, read nor write it.

const (
	// DeletedPrefix and the topic's id make the hidden name from feature.Enforced on.
	DeletedPrefix = "__varve-deleted-"
	// HiddenPrefix does so below that level: release 86d9cafb hides only these names.
	HiddenPrefix = "__varve-erasing-"
)

// HiddenName returns the hidden name of a deleted topic below feature.Enforced.
func HiddenName(id TopicID) string { return HiddenPrefix + id.String() }

// IsHidden reports whether a name is reserved for deleted topics.
func IsHidden(topic string) bool {
	id, deleted := strings.CutPrefix(topic, DeletedPrefix)
	return deleted && uuid.Validate(id) == nil || strings.HasPrefix(topic, HiddenPrefix)
}

// IsVisible returns true if t exists for clients: it is not nil, and not hidden.
func (t *Topic) IsVisible() bool { return t != nil && !IsHidden(t.Name) }

// SpareName returns the name that a restore gives a topic if another one has its own.
func SpareName(name string, id TopicID) string {
	const maxPrefix = 230 // a name has at most 249 bytes
	return name[:min(len(name), maxPrefix)] + "-restored-" + id.String()[:8]
}
