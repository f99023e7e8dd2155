package latest

import (
	"context"
	"errors"

	"varve/internal/registry/recordkey"
	"varve/internal/table/datafile"
)

// Keys says what identifies the keys of a table's rows. With the zero value, their bytes do.
type Keys struct {
	Field int // table.KeyField of its schema; may be 0
	// Decoder is for rows in which that is null: earlier releases have written them, or their schema was not registered
	// yet, or the table must not show it.
	Decoder *recordkey.Decoder
}

// Scan calls visit for each row of f, in order. identity is equal for the rows of one key, nil for those without a
// key, and like the stored key valid only during the call. Scan fails while the registry cannot be read.
func (f *File) Scan(ctx context.Context, visit func(identity, stored []byte, v datafile.Version)) error {
	if f.Keys.Decoder == nil {
		return datafile.ScanVersions(ctx, f.Data, f.Data.Size(),
			func(key []byte, v datafile.Version) { visit(key, key, v) })
	}
	return datafile.ScanEncodedKeys(ctx, f.Data, f.Data.Size(), f.Keys.Field,
		func(key datafile.Key, v datafile.Version) error {
			identity, err := f.Keys.identify(ctx, key)
			if err == nil {
				visit(identity, key.Stored, v)
			}
			return err
		})
}

func (k Keys) identify(ctx context.Context, key datafile.Key) ([]byte, error) {
	if key.JSON != nil {
		return key.JSON, nil
	}
	decoded, _, err := k.Decoder.Identify(ctx, key.Stored, key.SchemaHeader)
	switch {
	case err != nil && !errors.Is(err, recordkey.ErrUndecoded):
		return nil, err
	case decoded == nil:
		return key.Stored, nil
	}
	return decoded, nil
}
