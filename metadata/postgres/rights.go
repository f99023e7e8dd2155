package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// rights has what the statements of brokers do with each table. A row that a statement locks needs
// UPDATE. What a foreign key deletes needs no right.
var rights = map[string][]string{
	"access":            {"SELECT", "UPDATE"},
	"acl":               {"SELECT", "INSERT", "DELETE"},
	"broker":            allRights,
	"broker_config":     allRights,
	"broker_lease":      {"SELECT", "INSERT", "UPDATE"},
	"client_quota":      allRights,
	"cluster":           {"SELECT", "INSERT", "UPDATE"},
	"controller_epoch":  {"SELECT", "UPDATE"},
	"controller_lease":  {"SELECT", "UPDATE"},
	"coordinator_shard": {"SELECT", "UPDATE"},
	"damaged_segment":   allRights,
	"delegation_token":  allRights,
	"deleted_topic":     allRights,
	"erasure":           allRights,
	"erasure_broker":    allRights,
	"erasure_finding":   allRights,
	"erasure_partition": allRights,
	"group_config":      allRights,
	"grp":               allRights,
	"grp_offset":        allRights,
	"history":           {"SELECT", "UPDATE"},
	"imported":          {"SELECT", "INSERT"},
	"kept_offset":       allRights,
	"kept_topic":        allRights,
	"log_dir":           {"SELECT", "INSERT", "UPDATE"},
	"meta_version":      {"SELECT", "UPDATE"},
	"partition":         {"SELECT", "INSERT", "UPDATE"},
	"producer_id_block": {"SELECT", "UPDATE"},
	"quotas":            {"SELECT", "UPDATE"},
	"remote_segment":    allRights,
	"removal":           allRights,
	"schema_applied":    {"SELECT", "UPDATE"},
	"scram_credential":  allRights,
	"settled_partition": allRights,
	"topic":             allRights,
	"topic_config":      allRights,
	"txn":               allRights,
	"txn_offset":        allRights,
	"wanted_upload":     allRights,
}

var allRights = []string{"SELECT", "INSERT", "UPDATE", "DELETE"}

// functions are those that the statements of brokers call. Nobody needs a right for those of
// triggers.
var functions = []string{"server_history()", "settled_history()"}

// CheckRights returns an error that names the GRANT if the role of this Store lacks a right that
// brokers need. A broker would take Postgres's refusals for an outage, and wait for its end.
func (s *Store) CheckRights(ctx context.Context) error {
	return s.view(ctx, connectOp, func(ctx context.Context, tx pgx.Tx) error { return checkRights(ctx, tx) })
}

func checkRights(ctx context.Context, q querier) error {
	var role, schema string
	var closedTables, closedFunctions []string
	tables, needed := neededRights()
	err := q.QueryRow(ctx, selectMissingRights, tables, needed, functions).
		Scan(&role, &schema, &closedTables, &closedFunctions)
	if err != nil {
		return err
	}

	var missing, grants []string
	if len(closedTables) > 0 {
		missing = append(missing, "table "+closedTables[0])
		grants = append(grants, grantTables(schema, role))
	}
	if len(closedFunctions) > 0 {
		missing = append(missing, "function "+closedFunctions[0])
		grants = append(grants, "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA "+schema+" TO "+role)
	}
	if len(grants) == 0 {
		return nil
	}
	return fmt.Errorf("role %s lacks rights that a broker needs, such as on %s: let the owner of Varve's tables run %s",
		role, strings.Join(missing, " and "), strings.Join(grants, "; "))
}

// grantTables returns the statement that lets a role use what migrations have made.
func grantTables(schema, role string) string {
	return "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA " + schema + " TO " + role
}

// neededRights returns each table as often as brokers need a right on it, sorted, and beside it the
// right.
func neededRights() (tables, needed []string) {
	for _, table := range slices.Sorted(maps.Keys(rights)) {
		for _, right := range rights[table] {
			tables = append(tables, table)
			needed = append(needed, right)
		}
	}
	return tables, needed
}

// selectMissingRights returns the names of role and schema as statements need them, the tables of
// $1 on which the role lacks the right beside it in $2, and those of the functions $3 that it may
// not call.
const selectMissingRights = `SELECT quote_ident(current_user), quote_ident(current_schema()),
	ARRAY(SELECT t FROM unnest($1::text[], $2::text[]) AS needed (t, r) WHERE NOT has_table_privilege(to_regclass(t), r)),
	ARRAY(SELECT f FROM unnest($3::text[]) AS f WHERE NOT has_function_privilege(to_regprocedure(f), 'EXECUTE'))`
