package connect

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

const (
	// RequestTimeout bounds what a command asks the brokers about one topic or group.
	RequestTimeout = time.Minute
	// RequestRetries is how often a request is sent again, as while a partition has no leader. With
	// the library's pauses between them, they take about six seconds.
	RequestRetries = 5
)

// ClientFlags are the flags that commands have which ask the brokers, and print what they say.
type ClientFlags struct {
	Flags
	output.Format
	Client *kgo.Client // while ask runs
}

// AddFlags adds the flags to a command.
func (a *ClientFlags) AddFlags(cmd *cobra.Command) {
	a.Flags.AddFlags(cmd)
	a.Format.AddFlag(cmd)
}

// Ask calls do with a client of the brokers, and closes it. The client gives each request up that
// has no response for long, and the context lasts as long as the command.
func (a *ClientFlags) Ask(cmd *cobra.Command, do func(context.Context, *kadm.Client) error) error {
	err := a.Check()
	if err != nil {
		return err
	}
	if a.Client, err = a.Open(cmd.Context(), kgo.RequestRetries(RequestRetries)); err != nil {
		return err
	}
	defer a.Client.Close()
	return do(cmd.Context(), kadm.NewClient(a.Client))
}

// AskOrRead is Ask for a command with the flags of a bucket.
func (a *ClientFlags) AskOrRead(cmd *cobra.Command, wanted Selection,
	do func(context.Context, *kadm.Client) error) error {
	if err := a.Check(); err != nil {
		return err
	}
	return a.WithBucket(cmd, wanted, func() error { return a.Ask(cmd, do) })
}

// AskForEach calls do for every name, and prints how each call has ended. kind is what the names
// are, such as TOPIC.
func (a *ClientFlags) AskForEach(cmd *cobra.Command, kind string, names []string,
	do func(ctx context.Context, admin *kadm.Client, name string) error) error {
	return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
		outcomes := TryEach(ctx, names, func(ctx context.Context, name string) error { return do(ctx, admin, name) })
		return a.PrintOutcomes(cmd, kind, outcomes)
	})
}

// An Outcome says whether something was done to a topic or group.
type Outcome struct {
	Name  string `json:"name"`
	OK    bool   `json:"ok"`
	Error string `json:"error,omitempty"`
}

// NewOutcome returns the outcome of an operation that has returned err.
func NewOutcome(name string, err error) Outcome {
	if err != nil {
		return Outcome{Name: name, Error: kafkaops.Reason(err)}
	}
	return Outcome{Name: name, OK: true}
}

// TryEach calls do for every name, also after one has failed. Each has RequestTimeout.
func TryEach(ctx context.Context, names []string, do func(ctx context.Context, name string) error) []Outcome {
	outcomes := []Outcome{} // JSON has a list, even if it is empty
	for _, name := range names {
		own, cancel := context.WithTimeout(ctx, RequestTimeout)
		outcomes = append(outcomes, NewOutcome(name, do(own, name)))
		cancel()
	}
	return outcomes
}

// PrintOutcomes writes a line for each outcome. It returns an error if one of them is a failure.
// kind is what the names are, such as TOPIC.
func (a *ClientFlags) PrintOutcomes(cmd *cobra.Command, kind string, outcomes []Outcome) error {
	t := &textfmt.Table{Header: []string{kind, "STATUS"}}
	failed := 0
	for _, o := range outcomes {
		if o.OK {
			t.Add(o.Name, "OK")
			continue
		}
		failed++
		t.Add(o.Name, o.Error)
	}
	if err := a.Print(cmd.OutOrStdout(), outcomes, t); err != nil {
		return err
	}
	return SomeFailed(failed, len(outcomes))
}

// SomeFailed returns the error of a command that was given several names; nil: none has failed.
func SomeFailed(failed, all int) error {
	if failed == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d failed", failed, all)
}
