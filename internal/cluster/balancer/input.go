package balancer

import (
	"context"
	"time"

	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/metadata"
)

// Source has what a plan needs beside the image. Implemented by internal/store/postgres.
type Source interface {
	Absences(ctx context.Context) (map[metadata.BrokerID]metadata.Absence, error)
	Stalled(ctx context.Context) ([]metadata.TopicPartition, error)
	BrokerLoads(ctx context.Context) (map[metadata.BrokerID]metadata.BrokerLoad, error)
	ManualPlacements(ctx context.Context, hold time.Duration) (map[metadata.TopicID]time.Duration, error)
}

// Gather reads the planner's input for im. static is the configuration of file and environment, to
// which it applies the controller's dynamic settings. It changes nothing, and returns source's errors.
func Gather(ctx context.Context, source Source, im *metadata.Image, static *config.Broker) (planner.Input, error) {
	settings := settingsOf(im, static)
	in := baseInput(im, settings)

	stalled, err := source.Stalled(ctx)
	if err != nil {
		return in, err
	}
	in.Stalled = map[metadata.TopicPartition]bool{}
	for _, tp := range stalled {
		in.Stalled[tp] = true
	}
	if in.Absences, err = source.Absences(ctx); err != nil {
		return in, err
	}
	if in.Loads, err = source.BrokerLoads(ctx); err != nil {
		return in, err
	}
	in.Held, err = source.ManualPlacements(ctx, settings.Balance.ManualHold)
	return in, err
}

func settingsOf(im *metadata.Image, static *config.Broker) *config.Broker {
	return static.WithDynamic(im.BrokerConfigs[metadata.NoBroker], im.BrokerConfigs[im.Controller]).
		AtLevel(im.FeatureLevel())
}

// baseInput returns the part of the input that needs no query.
func baseInput(im *metadata.Image, settings *config.Broker) planner.Input {
	in := planner.Input{Image: im, Mode: planner.ModeOf(im, settings.Balance.Mode),
		ReplaceAfter: settings.Balance.ReplaceAfter, MaxMoves: settings.Balance.MaxMoves,
		MinISR: func(overrides map[string]string) int { return int(settings.Topic(overrides).MinInsyncReplicas) }}
	_, in.ReplaceAfterSet = settings.Value("varve.replace.after.ms")
	_, in.MaxMovesSet = settings.Value("varve.balance.max.moves")
	return in
}
