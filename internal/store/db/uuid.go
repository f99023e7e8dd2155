package db

import (
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

// uuidCodec has UUIDs travel as 16 bytes, in arrays too. pgx alone takes each through its text,
// since the type of our UUIDs has methods for that.
type uuidCodec struct{ pgtype.UUIDCodec }

// registerUUID makes it the codec of a connection.
func registerUUID(types *pgtype.Map) {
	id := &pgtype.Type{Name: "uuid", OID: pgtype.UUIDOID, Codec: uuidCodec{}}
	types.RegisterType(id)
	types.RegisterType(&pgtype.Type{Name: "_uuid", OID: pgtype.UUIDArrayOID,
		Codec: &pgtype.ArrayCodec{ElementType: id}})
}

func (c uuidCodec) PlanScan(m *pgtype.Map, oid uint32, format int16, target any) pgtype.ScanPlan {
	if _, ok := target.(*uuid.UUID); ok && format == pgtype.BinaryFormatCode {
		return binaryUUID{}
	}
	return c.UUIDCodec.PlanScan(m, oid, format, target)
}

func (c uuidCodec) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	if _, ok := value.(uuid.UUID); ok && format == pgtype.BinaryFormatCode {
		return binaryUUID{}
	}
	return c.UUIDCodec.PlanEncode(m, oid, format, value)
}

// binaryUUID reads and writes Postgres' binary form.
type binaryUUID struct{}

func (binaryUUID) Scan(src []byte, target any) error {
	if id := target.(*uuid.UUID); copy(id[:], src) != len(id) || len(src) != len(id) {
		return fmt.Errorf("a UUID of %d bytes", len(src))
	}
	return nil
}

func (binaryUUID) Encode(value any, buf []byte) ([]byte, error) {
	id := value.(uuid.UUID)
	return append(buf, id[:]...), nil
}
