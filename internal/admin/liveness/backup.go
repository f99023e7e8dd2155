package liveness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"varve/backup"
	"varve/internal/config/feature"
	"varve/internal/inventory"
	"varve/metadata"
	"varve/tiering"
)

// newestBackup returns the index of the newest backup (docs/internals/format/checkpoint.md), and the zero
// value if there is none.
func newestBackup(ctx context.Context, b tiering.Bucket) (newest tiering.ObjectInfo, err error) {
	err = b.List(ctx, inventory.BackupPrefix, "", func(o tiering.ObjectInfo) bool {
		newest = o // keys begin with the time
		return true
	})
	return newest, err
}

// brokersOfBackup returns the brokers of the newest backup that can be read, if there is one.
func brokersOfBackup(ctx context.Context, b tiering.Bucket) ([]*metadata.Broker, error) {
	var found brokerTable
	_, err := backup.Rebuild(ctx, b, &found, time.Time{}, slog.New(slog.DiscardHandler))
	if _, unreadable := errors.AsType[*backup.CheckpointError](err); unreadable || errors.Is(err, backup.ErrNone) {
		return nil, nil
	}
	return found, err
}

// brokerTable is a backup.Target that keeps only the brokers.
type brokerTable []*metadata.Broker

func (t *brokerTable) Fill(_ context.Context, _ int,
	tables func(load func(name string, columns []string, rows io.Reader) error) error) error {
	*t = nil
	return tables(func(name string, columns []string, rows io.Reader) error {
		if name != "broker" {
			return nil
		}
		text, err := io.ReadAll(rows)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			b, err := parseBroker(columns, strings.TrimSuffix(line, "\n"))
			if err != nil {
				return fmt.Errorf("reading the brokers of the newest backup: %w", err)
			}
			if b.Port != 0 { // a clone has forgotten the addresses of its source's brokers
				*t = append(*t, b)
			}
		}
		return nil
	})
}

// parseBroker parses a row in the text format of COPY.
func parseBroker(columns []string, line string) (*metadata.Broker, error) {
	row := map[string]string{}
	for i, value := range strings.SplitN(line, "\t", len(columns)) {
		row[columns[i]] = strings.ReplaceAll(value, `\\`, `\`)
	}
	b := &metadata.Broker{Host: row["host"]}
	if _, err := fmt.Sscan(row["broker_id"]+" "+row["port"], &b.ID, &b.Port); err != nil {
		return nil, err
	}

	// A broker of the first release leaves the endpoints of its predecessor.
	if row["endpoints_epoch"] != row["epoch"] || row["endpoints"] == `\N` {
		return b, nil
	}
	var endpoints []struct {
		metadata.Endpoint
		MaxLevel feature.Level `json:"max_feature_level"`
	}
	err := json.Unmarshal([]byte(row["endpoints"]), &endpoints)
	for _, e := range endpoints {
		b.Endpoints = append(b.Endpoints, e.Endpoint)
		b.MaxFeatureLevel = e.MaxLevel
	}
	return b, err
}
