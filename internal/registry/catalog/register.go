package catalog

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"varve/internal/registry/schema"
)

// MaxReservedID leaves a context enough ids, since a reservation cannot be taken back.
const MaxReservedID = 2_000_000_000

// NextID returns an id that a context has never had.
type NextID = func(context string) (int32, error)

// Lookup returns the version of a subject that has a schema.
func Lookup(s *State, env Env, subject string, r Request, deleted bool) (Entry, error) {
	if err := s.RequireSubject(subject, deleted); err != nil {
		return Entry{}, err
	}
	r.ID, r.Version = 0, 0
	d, err := newDraft(s, env, subject, r)
	if err != nil {
		return Entry{}, err
	}
	v, err := d.existing(true, deleted)
	if err != nil || v.Version == 0 {
		return Entry{}, cmp.Or(err, s.noSchemaIn(subject, deleted))
	}
	return s.Entry(v), nil
}

// Register adds a schema to a subject. If a live version has it, it returns that and no changes, in any mode.
func Register(s *State, env Env, nextID NextID, subject string, r Request) (Entry, []Change, error) {
	if r.Version < Latest {
		return Entry{}, nil, invalidVersion(r.Version)
	}
	d, err := newDraft(s, env, subject, r)
	if err != nil {
		return Entry{}, nil, err
	}
	if r.ID > 0 {
		return d.importVersion()
	}
	if v, err := d.repeated(); err != nil || v.Version > 0 {
		return s.Entry(v), nil, err
	}
	number, err := d.admit()
	if err != nil {
		return Entry{}, nil, err
	}
	if r.MinID != nil {
		d.minID = r.MinID()
	}
	sc, err := d.findSchema()
	if err != nil {
		return Entry{}, nil, err
	}
	if sc == nil {
		d.GUID = s.newGUID(&d.Schema)
		if d.ID, err = nextID(d.Context); err != nil {
			return Entry{}, nil, err
		}
		if d.minID > 0 && s.MaxID(d.Context) <= d.minID { // else nextID is above it
			d.ID = max(d.ID, d.minID+1)
		}
		if s.Schema(d.Key()) != nil {
			return Entry{}, nil, Errorf(StoreFailed, "The store gave out the id %d, which is in use", d.ID)
		}
	}
	entry, changes := d.add(sc, number)
	earlier, _ := s.Uses(subject, entry.ID)
	for _, v := range earlier { // the new version replaces a soft-deleted one
		if v.Deleted == Soft && len(s.Referrers(v, Soft)) == 0 {
			changes = append(changes, v.deleted(Permanent))
		}
	}
	return entry, changes, nil
}

// ReserveIDs keeps a context from giving new schemas the ids up to id. They can still be imported.
func ReserveIDs(s *State, context string, id int32) ([]Change, error) {
	switch {
	case id < 1 || id > MaxReservedID:
		return nil, Errorf(NotPermitted, "Invalid id %d: reserve from 1 to %d", id, MaxReservedID)
	case id <= s.MaxID(context):
		return nil, nil
	}
	return []Change{{Floor: &SchemaKey{context, id}}}, nil
}

// admit checks that the draft may become the next version, and returns its number.
func (d *draft) admit() (int32, error) {
	if d.state.effectiveMode(d.subject) == Import {
		return 0, Errorf(NotPermitted, "Subject '%s' is in import mode: send an id, or set the mode READWRITE",
			d.subject)
	}
	number, err := d.nextNumber()
	if err = cmp.Or(d.state.requireWritable(d.subject), err, d.validateNew()); err != nil {
		return 0, err
	}
	if d.request.Version > 0 && d.request.Version != number {
		return 0, Errorf(InvalidSchema, "Invalid version %d: the next one of subject '%s' is %d",
			d.request.Version, d.subject, number)
	}
	if d.request.Version != 0 || d.Metadata.property(versionProperty) != "" ||
		d.request.Metadata == nil && d.previous.Metadata.property(versionProperty) != "" {
		d.Metadata = mergeMetadata(d.Metadata,
			&Metadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(number))}})
	}
	messages, err := d.incompatibilities(d.state.newestFirst(d.subject, Filter{}))
	if len(messages) > 0 {
		return 0, Errorf(Incompatible, "The schema is incompatible with an earlier schema of subject '%s': %s",
			d.subject, strings.Join(messages, "; "))
	}
	return number, err
}

// validateNew makes the checks from which existing and imported schemas are exempt.
func (d *draft) validateNew() error {
	// Reprinting may have made it larger, and what is stored must stay within the parsers' limits.
	_, err := d.state.Source(&d.Schema)
	return cmp.Or(d.strictErr, err, d.validate(), d.RuleSet.validate(), d.state.requireLiveTargets(&d.Schema))
}

func (d *draft) nextNumber() (int32, error) {
	last, _ := d.state.latest(d.subject, true)
	if last.Version == math.MaxInt32 {
		return 0, Errorf(InvalidVersion, "Subject '%s' has the highest possible version: use another", d.subject)
	}
	return last.Version + 1, nil
}

// add returns the changes that make sc a version, or if that is nil, the draft.
func (d *draft) add(sc *Schema, number int32) (Entry, []Change) {
	var changes []Change
	if sc == nil {
		sc = new(d.Schema) // a copy, which does not keep the draft alive
		changes = append(changes, Change{Schema: sc})
	}
	return Entry{Subject: d.subject, Version: number, ID: sc.ID, GUID: sc.GUID, Content: sc.Content},
		append(changes, Change{Version: &Version{Subject: d.subject, Version: number, ID: sc.ID}})
}

// importVersion registers the draft with the id, version, guid and text of its request.
func (d *draft) importVersion() (Entry, []Change, error) {
	s, r := d.state, d.request
	d.ID, d.Imported = r.ID, true
	if d.Type != schema.Protobuf || strings.ContainsAny(r.Text, ";{") { // else it is a serialized descriptor
		d.Text = r.Text
	}
	if v, err := d.findVersion(false); err != nil || v.Version > 0 {
		return s.Entry(v), nil, err
	}
	if s.effectiveMode(d.subject) != Import {
		return Entry{}, nil, Errorf(NotPermitted,
			"Subject '%s' is not in import mode: send no id, or set the mode IMPORT", d.subject)
	}
	sc := s.Schema(d.Key())
	if sc != nil {
		if same, err := d.equals(sc, false); !same {
			return Entry{}, nil, cmp.Or(err, Errorf(NotPermitted,
				"The id %d belongs to another schema, even if that is deleted: import into another context", r.ID))
		}
	} else if err := cmp.Or(d.validate(), d.importGUID()); err != nil {
		return Entry{}, nil, err
	}
	number, err := d.importNumber()
	if err != nil {
		return Entry{}, nil, err
	}
	entry, changes := d.add(sc, number)
	return entry, changes, nil
}

func (d *draft) importNumber() (int32, error) {
	number := d.request.Version
	if number <= 0 {
		return d.nextNumber()
	}
	if v, _ := d.state.floor(d.subject, number); v.Version == number && v.ID != d.ID {
		return 0, Errorf(NotPermitted, "Version %d of subject '%s' has another id: delete it permanently first",
			number, d.subject)
	}
	return number, nil
}

func (d *draft) importGUID() error {
	if d.request.GUID == "" {
		d.GUID = d.state.newGUID(&d.Schema)
		return nil
	}
	guid, err := uuid.Parse(d.request.GUID)
	if err != nil {
		return Errorf(InvalidSchema, "Invalid guid %.60q: it must be a UUID", d.request.GUID)
	}
	d.GUID = guid.String()
	if holders := get(d.state, d.state.byGUID, d.GUID); len(holders) > 0 &&
		(holders[0].Text != d.Text || !sameAnnotations(holders[0].Content, d.Content)) {
		return Errorf(NotPermitted, "The guid %s belongs to another schema: import without it", d.GUID)
	}
	return nil
}
