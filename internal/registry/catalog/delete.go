package catalog

import "slices"

// DeleteVersion deletes a version, and returns its number. A permanent deletion must follow a soft one.
func DeleteVersion(s *State, subject string, number int32, permanent bool) (int32, []Change, error) {
	v, err := s.Version(subject, number, permanent || number != Latest)
	switch {
	case err != nil:
		return 0, nil, err
	case permanent && v.Deleted == Live:
		return 0, nil, Errorf(VersionNotSoftDeleted,
			"Version %d of subject '%s' is live: soft-delete it before you delete it permanently", v.Version, subject)
	case !permanent && v.Deleted == Soft:
		return 0, nil, Errorf(VersionSoftDeleted,
			"Version %d of subject '%s' is already soft-deleted: use permanent=true to remove it", v.Version, subject)
	}
	changes, err := s.deleteVersions(subject, []Version{v}, permanent)
	return v.Version, changes, err
}

// DeleteSubject is DeleteVersion for all versions of a subject.
func DeleteSubject(s *State, subject string, permanent bool) ([]int32, []Change, error) {
	if err := s.RequireSubject(subject, true); err != nil {
		return nil, nil, err
	}
	switch live := s.HasSubject(subject, false); {
	case permanent && live:
		return nil, nil, Errorf(SubjectNotSoftDeleted,
			"Subject '%s' is live: soft-delete it before you delete it permanently", subject)
	case !permanent && !live:
		return nil, nil, Errorf(SubjectSoftDeleted,
			"Subject '%s' is already soft-deleted: use permanent=true to remove it", subject)
	}
	versions := s.Versions(subject, Filter{Deleted: permanent})
	changes, err := s.deleteVersions(subject, versions, permanent)
	return Numbers(versions), changes, err
}

// Numbers returns the numbers of versions, never nil.
func Numbers(versions []Version) []int32 {
	numbers := make([]int32, len(versions))
	for i, v := range versions {
		numbers[i] = v.Version
	}
	return numbers
}

func (s *State) deleteVersions(subject string, versions []Version, permanent bool) ([]Change, error) {
	if err := s.requireWritable(subject); err != nil {
		return nil, err
	}
	from, to, remedy := Live, Soft, "delete them first"
	if permanent { // a soft-deleted id still resolves, so its references must, too
		from, to, remedy = Soft, Permanent, "delete them permanently first"
	}
	var changes []Change
	for _, v := range slices.Backward(versions) { // so that Apply moves nothing
		if len(s.Referrers(v, from)) > 0 {
			return nil, Errorf(StillReferenced, "Other schemas have references to version %d of subject '%s': %s",
				v.Version, subject, remedy)
		}
		changes = append(changes, v.deleted(to))
	}
	// The settings go with the last version. An import keeps them, since it replays deletions between registrations.
	if len(versions) == len(s.Versions(subject, Filter{Deleted: permanent})) && s.effectiveMode(subject) != Import {
		changes = slices.Concat(changes, s.dropConfig(subject), s.dropMode(subject))
	}
	return changes, nil
}

func (v Version) deleted(how Deletion) Change {
	v.Deleted = how
	return Change{Version: &v}
}
