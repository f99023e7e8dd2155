package schema

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"varve/internal/store/db"
)

// Privileges has what the statements of brokers do with each table. A row that a statement locks
// needs UPDATE. What a foreign key deletes needs no right.
var Privileges = map[string][]string{
	"access":            {"SELECT", "UPDATE"},
	"acl":               {"SELECT", "INSERT", "DELETE"},
	"broker":            allPrivileges,
	"broker_config":     allPrivileges,
	"broker_lease":      {"SELECT", "INSERT", "UPDATE"},
	"broker_load":       {"SELECT", "INSERT", "UPDATE"},
	"bucket_requests":   allPrivileges,
	"client_quota":      allPrivileges,
	"cluster":           {"SELECT", "INSERT", "UPDATE"},
	"controller_epoch":  {"SELECT", "UPDATE"},
	"controller_lease":  {"SELECT", "UPDATE"},
	"coordinator_shard": {"SELECT", "UPDATE"},
	"damaged_segment":   allPrivileges,
	"dead_letter_copy":  {"SELECT", "INSERT"},
	"delegation_token":  allPrivileges,
	"deleted_topic":     allPrivileges,
	"erasure":           allPrivileges,
	"erasure_broker":    allPrivileges,
	"erasure_finding":   allPrivileges,
	"erasure_partition": allPrivileges,
	"group_config":      allPrivileges,
	"grp":               allPrivileges,
	"grp_offset":        allPrivileges,
	"history":           {"SELECT", "UPDATE"},
	"iceberg_audit":     {"SELECT", "INSERT", "UPDATE"},
	"iceberg_bound":     allPrivileges,
	"iceberg_claim":     {"SELECT", "INSERT", "DELETE"},
	"iceberg_count":     allPrivileges,
	"iceberg_deletion":  allPrivileges,
	"iceberg_group":     allPrivileges,
	"iceberg_object":    allPrivileges,
	"iceberg_partition": allPrivileges,
	"iceberg_secret":    {"SELECT", "INSERT", "UPDATE"},
	"iceberg_table":     allPrivileges,
	"imported":          {"SELECT", "INSERT"},
	"kept_offset":       allPrivileges,
	"kept_topic":        allPrivileges,
	"log_dir":           {"SELECT", "INSERT", "UPDATE"},
	"compaction":        {"SELECT", "INSERT", "UPDATE"},
	"merge_cursor":      {"SELECT", "INSERT", "UPDATE"},
	"meta_version":      {"SELECT", "UPDATE"},
	"mirror_state":      allPrivileges,
	"bucket_location":   allPrivileges,
	"partition":         {"SELECT", "INSERT", "UPDATE"},
	"partition_loss":    allPrivileges,
	"planned_rebuild":   allPrivileges,
	"producer_id_block": {"SELECT", "UPDATE"},
	"quotas":            {"SELECT", "UPDATE"},
	"registry_entry":    {"SELECT", "INSERT"},
	"registry_head":     {"SELECT", "UPDATE"},
	"remote_segment":    allPrivileges,
	"removal":           allPrivileges,
	"schema_applied":    {"SELECT", "UPDATE"},
	"scram_credential":  allPrivileges,
	"segment_page":      {"SELECT", "INSERT", "DELETE"},
	"segment_total":     allPrivileges,
	"settled_partition": allPrivileges,
	"share_deletion":    {"SELECT", "INSERT", "DELETE"},
	"share_partition":   allPrivileges,
	"source_checkpoint": allPrivileges,
	"tail_stream":       {"SELECT", "INSERT", "UPDATE"},
	"topic":             allPrivileges,
	"topic_config":      allPrivileges,
	"txn":               allPrivileges,
	"txn_offset":        allPrivileges,
	"wanted_upload":     allPrivileges,
}

var allPrivileges = []string{"SELECT", "INSERT", "UPDATE", "DELETE"}

// functions are those that the statements of brokers call. Nobody needs a right for those of
// triggers.
var functions = []string{"server_history()", "settled_history()", "record_bin(int, int)", "upload_bin(int, int)"}

// CheckPrivileges returns an error that names the GRANT if the role lacks a privilege that brokers
// need.
func CheckPrivileges(ctx context.Context, q db.Querier) error {
	var role, schema string
	var closedTables, closedFunctions []string
	tables, needed := neededPrivileges()
	err := q.QueryRow(ctx, selectMissingPrivileges, tables, needed, functions).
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

// neededPrivileges returns each table as often as brokers need a right on it, sorted, and beside it
// the right.
func neededPrivileges() (tables, needed []string) {
	for _, table := range slices.Sorted(maps.Keys(Privileges)) {
		for _, right := range Privileges[table] {
			tables = append(tables, table)
			needed = append(needed, right)
		}
	}
	return tables, needed
}

// selectMissingPrivileges returns the names of role and schema as statements need them, the tables of
// $1 on which the role lacks the right beside it in $2, and those of the functions $3 that it may
// not call.
const selectMissingPrivileges = `SELECT quote_ident(current_user), quote_ident(current_schema()),
	ARRAY(SELECT t FROM unnest($1::text[], $2::text[]) AS needed (t, r) WHERE NOT has_table_privilege(to_regclass(t), r)),
	ARRAY(SELECT f FROM unnest($3::text[]) AS f WHERE NOT has_function_privilege(to_regprocedure(f), 'EXECUTE'))`
