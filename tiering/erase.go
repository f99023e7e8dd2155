package tiering

import (
	"context"

	"varve/internal/base/jobs"
	"varve/tiering/internal/erase"
)

// Erasures is where erasures are asked for and followed.
type Erasures = erase.Erasures

// ErasureReports are what brokers say about an erasure.
type ErasureReports = erase.ErasureReports

// EraserConfig configures an Eraser.
type EraserConfig = erase.EraserConfig

// ErasedVersions is what an Erasures also is if it follows that step.
type ErasedVersions = erase.ErasedVersions

// An Eraser does one broker's part of all erasures.
type Eraser struct {
	runner *jobs.Runner
	eraser *erase.Eraser
}

// NewEraser returns the eraser of m's broker.
func NewEraser(m *Manager, cfg EraserConfig) *Eraser {
	return &Eraser{m.runner, erase.NewEraser(m.state, m.sweeper.DeleteDue, cfg)}
}

// Run works until ctx ends.
func (e *Eraser) Run(ctx context.Context) { e.runner.Run(ctx, e.eraser.Jobs()...) }
