package buckettest

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"testing"

	"varve/tiering"
)

// Versions tests a driver's tiering.VersionStore against mocks.
func (d Driver) Versions(t *testing.T) {
	t.Run("enabled and suspended", func(t *testing.T) {
		s := Amazon.Start(t)
		d.setMockCredentials(t)
		b, err := d.OpenAt(t, "varve/a/prefix", s.Endpoint, usEast)
		if err != nil {
			t.Fatal(err)
		}
		versioned(t, b, s.SetVersioning)
	})

	for _, kind := range Kinds {
		t.Run(kind.Name, func(t *testing.T) {
			found, err := d.versionsOfDeleted(t, kind)
			if err != nil || (len(found) > 0) != (kind.Versioning != "") {
				t.Errorf("%v, %v", found, err)
			}
		})
	}

	google := Google
	google.Versioning = "Enabled"
	for name, c := range map[string]struct {
		kind    Kind
		unknown bool
	}{
		"no listing, and no versioning":  {Kind{Refuse: Forbids("versions")}, false},
		"no listing, and versioning":     {Kind{Refuse: Forbids("versions"), Versioning: "Enabled"}, true},
		"no listing, and suspended":      {Kind{Refuse: Forbids("versions"), Versioning: "Suspended"}, true},
		"no listing, and no setting":     {Kind{Refuse: Forbids("versions", "versioning")}, true},
		"versions in a format of a kind": {google, true},
	} {
		t.Run(name, func(t *testing.T) {
			if found, err := d.versionsOfDeleted(t, c.kind); len(found) > 0 || (err != nil) != c.unknown {
				t.Errorf("%v, %v", found, err)
			}
		})
	}
}

// Forbids refuses the requests that have one of these query parameters, as a policy does.
func Forbids(parameters ...string) func(*http.Request) *Answer {
	return func(r *http.Request) *Answer {
		if slices.ContainsFunc(parameters, r.URL.Query().Has) {
			return &Answer{Status: 403, Code: "AccessDenied", Message: "Access Denied"}
		}
		return nil
	}
}

// versionsOfDeleted deletes one of some objects in a store of this kind, and lists the versions.
func (d Driver) versionsOfDeleted(t *testing.T, kind Kind) ([]tiering.ObjectVersion, error) {
	b, err := d.openMock(t, kind.Start(t).Endpoint, "&region="+kind.Region)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		suite{b: b}.put(t, key, []byte(key))
	}
	if err := b.Delete(t.Context(), []string{"e"}); err != nil {
		t.Fatal(err)
	}
	return tiering.Versions(t.Context(), b.(tiering.VersionStore), "")
}

// ServedVersions tests a driver's tiering.VersionStore against a real server.
func (d Driver) ServedVersions(t *testing.T) {
	s := d.Start(t)
	b, err := d.OpenAt(t, "varve/a/prefix", s.Endpoint, "")
	if err != nil {
		t.Fatal(err)
	}
	versioned(t, b, func(status string) { s.SetVersioning(t, "varve", status) })

	s.LockedBucket(t, "locked")
	if b, err = d.OpenAt(t, "locked", s.Endpoint, ""); err != nil {
		t.Fatal(err)
	}
	suite{b: b}.put(t, "dir/a", []byte("locked"))
	if err := b.Delete(t.Context(), []string{"dir/a"}); err != nil {
		t.Fatalf("a lock does not prevent a delete marker: %v", err)
	}
	v := noncurrent(t, b, "locked")[0]
	err = b.(tiering.VersionStore).DeleteVersion(t.Context(), v.Key, v.ID)
	if _, refused := errors.AsType[*tiering.Refusal](err); !refused || errors.Is(err, tiering.ErrUnavailable) {
		t.Errorf("the deletion of a locked version: %v", err)
	}
	noncurrent(t, b, "locked")
}

// versioned takes an empty bucket without versioning through its three states.
func versioned(t *testing.T, b tiering.Bucket, setVersioning func(status string)) {
	s := suite{b: b}
	store := b.(tiering.VersionStore)
	remove := func(keys ...string) {
		if err := b.Delete(t.Context(), keys); err != nil {
			t.Fatal(err)
		}
	}
	s.put(t, "dir/a", []byte("from before"))
	s.put(t, "dir/b", []byte("lost"))
	remove("dir/b")
	noncurrent(t, b)

	setVersioning("Enabled")
	s.put(t, "dir/b", []byte("replaced"))
	s.put(t, "dir/b", []byte("current"))
	s.put(t, "dir/c", []byte("deleted"))
	s.put(t, "other/d", []byte("elsewhere"))
	remove("dir/a", "other/d")
	setVersioning("Suspended")
	remove("dir/c")
	if had, err := store.HasHadVersioning(t.Context()); !had || err != nil {
		t.Errorf("suspended versioning: %t, %v", had, err)
	}

	for _, v := range noncurrent(t, b, "from before", "replaced", "deleted") {
		if err := store.DeleteVersion(t.Context(), v.Key, v.ID); err != nil {
			t.Error(err)
		}
	}
	noncurrent(t, b)
	if got := s.get(t, "dir/b", 0, -1); string(got) != "current" {
		t.Errorf("the current version is %q", got)
	}
}

// noncurrent returns the noncurrent versions below dir/, which must have the wanted contents.
func noncurrent(t *testing.T, b tiering.Bucket, want ...string) []tiering.ObjectVersion {
	t.Helper()
	store := b.(tiering.VersionStore)
	all, err := tiering.Versions(t.Context(), store, "dir/")
	if err != nil {
		t.Fatal(err)
	}
	all = slices.DeleteFunc(all, func(v tiering.ObjectVersion) bool { return v.Current })

	var got []string
	for _, v := range all {
		body, err := store.GetVersion(t.Context(), v.Key, v.ID)
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(body)
		if err := errors.Join(err, body.Close()); err != nil {
			t.Fatal(err)
		}
		got = append(got, string(data))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the noncurrent versions %v have %q, want %q", all, got, want)
	}
	return all
}
