// Package inprocess runs the brokers of a testcluster.Cluster in the test's own process. It is a
// package of its own because it links the whole broker.
package inprocess

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/base/logging"
	"varve/internal/broker"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// Run is the option for in-process brokers, which cannot be killed or paused. Each of adjust
// changes, at each start, what no setting can.
func Run(adjust ...func(*config.Broker)) testcluster.ClusterOption {
	launch := func(ctx context.Context, b *testcluster.Broker, file string,
		log io.Writer) (testcluster.Running, error) {
		set, err := configfile.SettingsInFile(file)
		if err != nil {
			return nil, err
		}
		settings, err := config.NewBroker(set)
		if err != nil {
			return nil, err
		}
		for _, f := range adjust {
			f(settings)
		}

		running, err := broker.Start(ctx, broker.Config{Settings: settings, Migrate: true, Jobs: b.Jobs,
			Log: logging.NewWriter(log).Handler()})
		if err != nil {
			return nil, err
		}
		b.Addr, b.HTTP, b.Registry = running.Addr().String(), running.HTTPAddr().String(), running.RegistryURL()
		if b.Jobs != nil {
			if err := awaitJobs(b.Jobs, settings); err != nil {
				return nil, errors.Join(err, running.Stop())
			}
		}
		return launched{running}, nil
	}
	return testcluster.Launch(launch)
}

// launched translates the broker's error, because package testcluster does not link the broker.
type launched struct{ *broker.Broker }

func (l launched) Wait() error {
	err := l.Broker.Wait()
	switch {
	case errors.Is(err, broker.ErrDiskNeeded):
		return fmt.Errorf("%w (%w)", err, testcluster.ErrDiskNeeded)
	case errors.Is(err, broker.ErrNotBackedUp):
		return fmt.Errorf("%w (%w)", err, testcluster.ErrNotBackedUp)
	}
	return err
}

// NoDeleteGrace is an option of Run that has garbage deleted without a wait for its last readers.
func NoDeleteGrace(settings *config.Broker) { settings.TierDeleteGrace = time.Nanosecond }

// awaitJobs waits for one job of each runner: they start in the background.
func awaitJobs(m *jobs.Manual, settings *config.Broker) error {
	names := []string{"compaction", "retention", "erase"}
	if settings.BucketURL != "" && settings.BackupInterval > 0 {
		names = append(names, "backup")
		if settings.BackupDrillInterval > 0 {
			names = append(names, "drill")
		}
	}
	return testwait.Retry(time.Minute, time.Millisecond, func() error {
		for _, name := range names {
			if !slices.Contains(m.Names(), name) {
				return fmt.Errorf("the broker has no job %s", name)
			}
		}
		return nil
	})
}
