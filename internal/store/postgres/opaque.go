package postgres

// Opaque holds a Store without its methods. The released postgres.Store is defined as this type, so it
// gains no method when Store does.
type Opaque struct{ store *Store }

// Wrap returns an Opaque that holds s.
func Wrap(s *Store) *Opaque { return &Opaque{s} }

// Unwrap returns the Store, or nil if o is nil.
func (o *Opaque) Unwrap() *Store {
	if o == nil {
		return nil
	}
	return o.store
}
