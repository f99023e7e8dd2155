package serde

import (
	"fmt"
	"slices"

	"varve/internal/config"
	"varve/internal/registry/schema"
)

// maxDeclared is how many versions of a declared Avro schema are tried.
const maxDeclared = 32

// A Declaration names the schema of a topic's values that have no schema id.
type Declaration struct {
	Subject string // with its context; empty: the topic declares no schema
	Message string // of Protobuf; empty: the first
}

// ErrNoSchema returns the error for a subject without versions.
func (d Declaration) ErrNoSchema() error {
	return fmt.Errorf("subject %s has no schema: register one, or correct %s", d.Subject, config.TableSubject)
}

// A DeclaredSchema chooses the version of a declared schema that reads a value. Once the versions are added, it is
// safe for concurrent use.
type DeclaredSchema struct {
	Declaration
	versions []declaredVersion // newest first
}

type declaredVersion struct {
	parsed
	header []byte // with which a record would name it
}

// Add takes the versions of the subject, from the newest on, and reports whether it needs an earlier one. That is so
// for Avro, which can only be read by its writer's schema.
func (d *DeclaredSchema) Add(id ID, format schema.Type, s schema.Schema) (needsEarlier bool, err error) {
	var message []int
	if p, ok := s.(interface{ MessageIndex(string) ([]int, bool) }); ok && d.Message != "" {
		if message, ok = p.MessageIndex(d.Message); !ok {
			return false, fmt.Errorf("subject %s has no message %q: correct %s", d.Subject, d.Message,
				config.TableMessage)
		}
	}
	d.versions = append(d.versions, declaredVersion{parsed{s, format}, AppendFrame(nil, id, format, message)})
	return format == schema.Avro && len(d.versions) < maxDeclared, nil
}

// IsEmpty reports whether no version is added.
func (d *DeclaredSchema) IsEmpty() bool { return len(d.versions) == 0 }

// Frame returns a value as if it had the id of the newest version that reads it, or else of the newest. The value
// must not be null, and d not empty.
func (d *DeclaredSchema) Frame(value []byte) Frame {
	frame, _ := d.choose(value)
	return frame
}

func (d *DeclaredSchema) choose(value []byte) (frame Frame, _ parsed) {
	i := 0
	if len(d.versions) > 1 {
		i = max(0, slices.IndexFunc(d.versions, func(v declaredVersion) bool { return v.Validate(value, nil) == nil }))
	}
	frame.Parse(value, d.versions[i].header)
	return frame, d.versions[i].parsed
}
