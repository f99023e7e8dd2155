package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// What a move has brought belongs to this cluster from then on. Table imported outlives it, so that
// a later round of the move does not undo its deletion.

// markBytes is how many bytes at the end of a copied topic's id stand for the topic in Kafka.
const markBytes = 6

// ImportedTopics returns which topics Arrive has ever made, by the last six bytes of their ids.
func (s *Store) ImportedTopics(ctx context.Context) (marks map[[markBytes]byte]bool, err error) {
	err = s.query(ctx, adminOp("list imported topics"), func(ctx context.Context, q querier) error {
		rows, err := q.Query(ctx, `SELECT id FROM imported WHERE kind = 'topic'`)
		if err != nil {
			return err
		}
		marks = map[[markBytes]byte]bool{}
		var id []byte
		_, err = pgx.ForEachRow(rows, []any{&id}, func() error { marks[[markBytes]byte(id)] = true; return nil })
		return err
	})
	return marks, err
}

// An ACLImport sorts the ACLs of another cluster that this one lacks.
type ACLImport struct {
	Added   []metadata.ACL // that no import has brought
	Deleted []metadata.ACL // that an import has brought, and that were deleted since
}

// PlanACLImport returns what ImportACLs would do now.
func (s *Store) PlanACLImport(ctx context.Context, acls []metadata.ACL) (plan ACLImport, err error) {
	err = s.query(ctx, adminOp("compare ACLs"), func(ctx context.Context, q querier) error {
		plan, err = planACLImport(ctx, q, acls)
		return err
	})
	return plan, err
}

// ImportACLs adds those of acls that no earlier call was given.
func (s *Store) ImportACLs(ctx context.Context, acls []metadata.ACL) (done ACLImport, err error) {
	err = s.change(ctx, adminOp("import ACLs"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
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

func planACLImport(ctx context.Context, q querier, acls []metadata.ACL) (plan ACLImport, err error) {
	type missing struct {
		Index    int
		Imported bool
	}
	all, err := collectByPos[missing](ctx, q, `SELECT n - 1, id IN (SELECT id FROM imported WHERE kind = 'acl')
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
