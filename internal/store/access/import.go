package access

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// An ACLImport sorts the ACLs of another cluster that this one lacks.
type ACLImport struct {
	Added   []metadata.ACL // that no import has brought
	Deleted []metadata.ACL // that an import has brought, and that were deleted since
}

// PlanACLImport returns what ImportACLs would do now.
func (s *Store) PlanACLImport(ctx context.Context, acls []metadata.ACL) (plan ACLImport, err error) {
	err = s.db.Query(ctx, db.AdminOp("compare ACLs"), func(ctx context.Context, q db.Querier) error {
		plan, err = planACLImport(ctx, q, acls)
		return err
	})
	return plan, err
}

// ImportACLs adds those of acls that no earlier call was given.
func (s *Store) ImportACLs(ctx context.Context, acls []metadata.ACL) (done ACLImport, err error) {
	err = s.db.Change(ctx, db.AdminOp("import ACLs"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if _, err := tx.Exec(ctx, lockAccess); err != nil {
			return false, err
		}
		if done, err = planACLImport(ctx, tx, acls); err != nil {
			return false, err
		}

		var b pgx.Batch
		for _, a := range done.Added {
			queueACL(&b, a)
		}
		b.Queue(`INSERT INTO imported SELECT 'acl', unnest($1::bytea[]) ON CONFLICT DO NOTHING`, idsOfACLs(acls))
		return true, tx.SendBatch(ctx, &b).Close()
	})
	return done, err
}

func planACLImport(ctx context.Context, q db.Querier, acls []metadata.ACL) (plan ACLImport, err error) {
	type missing struct {
		Index    int
		Imported bool
	}
	all, err := db.CollectByPos[missing](ctx, q, `SELECT n - 1, id IN (SELECT id FROM imported WHERE kind = 'acl')
		FROM unnest($1::bytea[]) WITH ORDINALITY AS given (id, n)
		WHERE NOT EXISTS (SELECT FROM acl WHERE acl.id = given.id) ORDER BY n`, idsOfACLs(acls))
	for _, m := range all {
		if m.Imported {
			plan.Deleted = append(plan.Deleted, acls[m.Index])
		} else {
			plan.Added = append(plan.Added, acls[m.Index])
		}
	}
	return plan, err
}
