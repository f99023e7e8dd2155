package doctor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"varve/internal/admin/liveness"
	"varve/internal/base/textfmt"
	"varve/internal/broker/preflight"
	"varve/internal/store/postgres"
)

const (
	// slowPostgres is a round trip to Postgres that clients notice.
	slowPostgres = 20 * time.Millisecond
	// clockDifference is by how much clocks differ that nobody synchronises.
	clockDifference = 2 * time.Second
	// oldSnapshot is how many transactions Postgres may have to keep old rows for. After more of
	// them, statements that update the same rows again and again get slow.
	oldSnapshot = 1_000_000
)

// Versions of Postgres with which Varve is tested, as server_version_num has them.
const (
	oldestPostgres = 130000
	afterPostgres  = 190000
)

// checkPostgres asks Postgres about itself.
func (d *doctor) checkPostgres(ctx context.Context) []Diagnosis {
	if d.static.MetadataURL == "" { // an empty URL would lead to a Postgres of this machine
		return nil // the examination of the settings says that it is missing
	}
	server, err := postgres.Examine(ctx, d.static.MetadataURL)
	if err != nil {
		return []Diagnosis{judgeUnreachable(d.static.MetadataURL, err)}
	}

	brokers := 1
	if im, err := d.image(); err == nil {
		brokers = max(brokers, len(im.Brokers))
	}
	tables := judgeSchema(checkTables(ctx, d.static.MetadataURL))
	found := []Diagnosis{judgeServer(server), judgeClock(server.ClockAhead), judgeStandby(server),
		judgeConnections(server.Connections, brokers), judgeSnapshots(server.OldestSnapshot), tables}
	if tables.Status == DiagnosisError {
		return found
	}
	return append(found, judgeCopy(preflight.NewCopyCheck(d.static).Run(ctx))...)
}

// judgeCopy returns a diagnosis if the database is a copy whose original still has brokers, or if that is unknown.
func judgeCopy(found liveness.Finding, err error) []Diagnosis {
	f := Diagnosis{Subject: "Postgres", Status: DiagnosisError, See: preflight.CopyPage,
		Why: "a broker does not start on a copy while others run with the original: the cluster would split in two"}
	switch {
	case err != nil:
		f.Status = DiagnosisWarning
		f.Found = "unknown whether the brokers use another database: " + textfmt.OneLine(err)
		f.Do = "check that all brokers have the same varve.metadata.url"
	case found.Sign != "":
		f.Found = "this database is a copy or was left behind, and the cluster runs with another: " + found.Sign
		f.Do = preflight.CopyAdvice
	default:
		return nil
	}
	return []Diagnosis{f}
}

// judgeUnreachable judges why there is no connection to url, which names the source of the password, too.
func judgeUnreachable(url string, err error) Diagnosis {
	f := Diagnosis{"Postgres", DiagnosisError, textfmt.OneLine(err),
		"without Postgres a broker does not start, and no client can join a group or commit offsets",
		"correct varve.metadata.url, or bring Postgres back", "docs/runbooks.md#postgres-is-unreachable"}

	var response interface{ SQLState() string }
	isRefused := errors.As(err, &response) && strings.HasPrefix(response.SQLState(), "28")
	if !isRefused && !strings.Contains(f.Found, "varve.metadata.password.") {
		return f
	}

	const rdsPage, passwordPage = "docs/postgres.md#log-in-to-rds-with-iam", "docs/postgres.md#rotate-the-password"
	switch usesRDS := strings.Contains(url, "varve_password_rds="); {
	case usesRDS && isRefused:
		f.Do = "run GRANT rds_iam for the user in varve.metadata.url, allow this machine's IAM role rds-db:connect " +
			"for that user, and check the region in varve.metadata.password.rds"
		f.See = rdsPage
	case usesRDS:
		f.Do = "give this process AWS credentials, and check the region in varve.metadata.password.rds"
		f.See = rdsPage
	case strings.Contains(url, "varve_password_command="):
		f.Do = "make varve.metadata.password.command print the password of the user in varve.metadata.url"
		f.See = passwordPage
	case strings.Contains(url, "varve_password_file="):
		f.Do = "make varve.metadata.password.file name a readable file with the password of the user in " +
			"varve.metadata.url"
		f.See = passwordPage
	}
	return f
}

func judgeServer(s *postgres.Server) Diagnosis {
	const major = 10000
	f := Diagnosis{Subject: "Postgres", Status: DiagnosisOK, Found: fmt.Sprintf("version %d.%d answers within %s",
		s.Version/major, s.Version%major, s.RoundTrip.Round(10*time.Microsecond))}
	switch {
	case s.Version < oldestPostgres:
		f.Status = DiagnosisError
		f.Why = "Varve uses what this version does not have"
		f.Do = "upgrade Postgres to version 13 to 18"
		f.See = "docs/postgres.md#requirements"
	case s.Version >= afterPostgres:
		f.Status = DiagnosisWarning
		f.Why = "Varve is not tested with this version"
		f.Do = "use version 13 to 18"
		f.See = "docs/postgres.md#requirements"
	case s.RoundTrip > slowPostgres:
		f.Status = DiagnosisWarning
		f.Why = "each commit of offsets and each change of a leader takes several such round trips"
		f.Do = "run Postgres near the brokers"
		f.See = "docs/postgres.md"
	}
	return f
}

// judgeClock judges by how much Postgres' clock is ahead of this machine's.
func judgeClock(ahead time.Duration) Diagnosis {
	f := Diagnosis{Subject: "clocks", Status: DiagnosisOK,
		Found: fmt.Sprintf("this machine's and Postgres' differ by %s", ahead.Abs().Round(time.Millisecond))}
	if ahead.Abs() <= clockDifference {
		return f
	}
	f.Status = DiagnosisWarning
	f.Why = fmt.Sprintf("from %s on, nothing is deleted for its age, and the bucket may refuse requests",
		postgres.ClockTolerance)
	if ahead.Abs() > postgres.ClockTolerance {
		f.Status = DiagnosisError
		f.Why = "nothing is deleted for its age, and disks fill"
	}
	f.Do = "install time synchronisation (chrony) on both machines, and run as root: timedatectl set-ntp true"
	f.See = "docs/storage.md#retention-and-clocks"
	return f
}

// judgeStandby warns if the commits of brokers wait for no standby. It needs no case for
// synchronous_commit=off, because brokers turn that into on for their own sessions.
func judgeStandby(s *postgres.Server) Diagnosis {
	f := Diagnosis{Subject: "standby of Postgres", Status: DiagnosisOK, Found: "commits wait for " + s.StandbyNames}
	switch {
	case s.StandbyNames == "" && s.Service == postgres.Aurora:
		f.Found = "Aurora stores each commit in several zones; its copies in other regions lag"
		return f
	case s.StandbyNames == "" && s.Service != "":
		f.Status = DiagnosisWarning
		f.Found = "unknown: " + s.Service + " copies commits in a way that Postgres does not show"
		f.Why = "without high availability, a lost zone may take the last commits of offsets with it"
		f.Do = "check in the service's console that high availability (Multi-AZ) is on; then nothing is left to do"
		f.See = "docs/postgres.md#managed-services"
		return f
	case s.StandbyNames == "":
		f.Found = "no commit waits for a standby"
		f.Do = "name two standbys in synchronous_standby_names, as in ANY 1 (a, b), unless the storage is " +
			"replicated synchronously"
	case s.SynchronousCommit == "local":
		f.Found = "synchronous_commit is local: brokers do not wait for a standby"
		f.Do = "set synchronous_commit to on, as Postgres' superuser: " +
			"psql -c 'ALTER SYSTEM SET synchronous_commit = on' -c 'SELECT pg_reload_conf()'"
	default:
		return f
	}

	f.Status = DiagnosisWarning
	f.Why = "if Postgres' machine is lost, so are the last commits of offsets"
	f.See = "docs/postgres.md#settings-of-the-server"
	return f
}

// judgeConnections judges how many connections Postgres has room for.
func judgeConnections(free, brokers int) Diagnosis {
	const perBroker, forTools = 7, 5 // see docs/postgres.md
	need := brokers*perBroker + forTools
	f := Diagnosis{Subject: "connections to Postgres", Status: DiagnosisOK,
		Found: fmt.Sprintf("there is room for %d, and brokers and tools need %d", free, need)}
	if free < need {
		f.Status = DiagnosisWarning
		f.Why = "a broker without a connection cannot start, or is fenced"
		f.Do = fmt.Sprintf("raise max_connections of Postgres by %d", need-free)
		f.See = "docs/postgres.md#requirements"
	}
	return f
}

// judgeSnapshots judges how many transactions have begun since the oldest one that Postgres keeps
// old rows for.
func judgeSnapshots(transactions int64) Diagnosis {
	f := Diagnosis{Subject: "old snapshots in Postgres", Status: DiagnosisOK, Found: "none"}
	if transactions > oldSnapshot {
		f.Status = DiagnosisWarning
		f.Found = fmt.Sprintf("one keeps the rows of the last %d transactions", transactions)
		f.Why = "heartbeats of brokers get slower by the hour"
		f.Do = "end the forgotten transaction, or drop the replication slot that nobody reads"
		f.See = "docs/postgres.md#watch"
	}
	return f
}

// checkTables returns an error if a broker could not use the tables in Postgres.
func checkTables(ctx context.Context, url string) error {
	store, err := postgres.Open(ctx, postgres.Config{URL: url})
	if err != nil {
		return err
	}
	defer store.Close()
	return store.CheckRights(ctx)
}

// judgeSchema judges the error with which a broker that does not migrate would end.
func judgeSchema(err error) Diagnosis {
	f := Diagnosis{Subject: "tables in Postgres", Status: DiagnosisOK, Found: "up to date, and this role may use them"}
	if err == nil {
		return f
	}

	f.Status = DiagnosisError
	f.Found = textfmt.OneLine(err)
	f.Why = "a broker does not start without them"
	f.Do = "grant the permission that is missing"
	f.See = "docs/postgres.md#a-role-that-may-not-change-the-schema"
	var schema *postgres.SchemaError
	if errors.As(err, &schema) {
		f.Status = DiagnosisWarning
		f.Why = "a broker with --migrate=false does not start. Others make the tables themselves, if their role may"
		f.Do = "with the URL of the tables' owner in VARVE_METADATA_URL: varve migrate up"
	}
	return f
}
