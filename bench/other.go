//go:build !linux

package main

import (
	"errors"
	"os"
	"time"
)

func sleepUntil(t time.Time) { time.Sleep(time.Until(t)) }

func diskLimits(*deployment) (figures, error) { return nil, nil }

func mountSlowDisk(string) (string, func() error, error) { return "", nil, errors.ErrUnsupported }

func serveDisk(string) error { return errors.ErrUnsupported }

func unmountUnder(string) error { return nil }

func openSyscallCounters(int) ([]*os.File, error) { return nil, errors.ErrUnsupported }

func readSyscallCounters([]*os.File) (float64, error) { return 0, errors.ErrUnsupported }
