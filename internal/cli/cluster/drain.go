package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/httpapi"
)

type drainOptions struct {
	place   connect.Flags
	out     output.Format
	request admin.DrainRequest
	noWait  bool
	timeout time.Duration
}

func drainCommand() *cobra.Command {
	var o drainOptions
	cmd := &cobra.Command{
		Use:   "drain ID...",
		Short: "Move all replicas off brokers, and wait until they are empty",
		Long: `Move all replicas off brokers, and wait until they are empty. It needs Alter on the cluster.

The controller does the work, also while varve.balance is off. Draining a dead broker replaces its replicas now. A
drain that cannot finish is refused, and varve cluster plan --drain ID previews one.

Ctrl-C and --timeout end only the wait, with exit code 1: repeat the command to wait again. A broker gets no replicas
until it is unregistered or its drain is cancelled, even after a restart.`,
		Example: `  varve cluster drain 4 5
  varve cluster drain 4 --config /etc/varve/varve.yaml --timeout 30m
  varve cluster drain 4 --cancel`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := o.out.Check(); err != nil {
				return err
			}
			if o.timeout < 0 {
				return fmt.Errorf("--timeout %s: take 0 or more, as in 30m", o.timeout)
			}
			if o.request.Brokers, err = parseBrokerIDs(args); err != nil {
				return err
			}
			return o.place.Admin(cmd.Context(), func(a connect.Admin) error { return o.drain(cmd, a) })
		},
	}
	o.place.AddAdminFlags(cmd)
	o.out.AddFlag(cmd)
	cmd.Flags().BoolVar(&o.request.Cancel, "cancel", false, "end the drain: the brokers accept replicas again")
	cmd.Flags().BoolVar(&o.request.Force, "force", false, "start even if some replicas cannot move; none is dropped")
	cmd.Flags().BoolVar(&o.noWait, "no-wait", false, "start the drain, and return")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 0, "stop waiting after this long (default: never)")
	return cmd
}

func (o *drainOptions) drain(cmd *cobra.Command, a connect.Admin) error {
	status, err := connect.Do(cmd.Context(), a, httpapi.Drain, o.request)
	if err != nil {
		return err
	}
	if !o.request.Cancel && !o.noWait && !status.Done {
		err = o.await(cmd.Context(), cmd.ErrOrStderr(), a, &status)
	}
	text := ""
	for _, b := range status.Brokers {
		text += b.String() + "\n"
	}
	return errors.Join(err, o.out.PrintOrSay(cmd.OutOrStdout(), status, text))
}

// await updates status, and prints its changes, until the brokers are empty.
func (o *drainOptions) await(ctx context.Context, out io.Writer, a connect.Admin, status *admin.DrainStatus) error {
	if o.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.timeout)
		defer cancel()
	}
	err := connect.Poll(ctx, out, func(ctx context.Context) (string, bool, error) {
		now, err := connect.Do(ctx, a, httpapi.DrainStatus, admin.DrainStatusRequest{Brokers: o.request.Brokers})
		if err != nil {
			return "", false, err
		}
		*status = now
		for _, b := range now.Brokers {
			if !b.Draining && b.Replicas > 0 {
				return "", true, fmt.Errorf("the drain of broker %d was cancelled", b.ID)
			}
		}
		return drainProgress(now), now.Done, nil
	})

	const continues = "; the drain continues: repeat the command to wait for it, or add --cancel"
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("not drained within %s"+continues, o.timeout)
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted" + continues)
	}
	return err
}

func drainProgress(status admin.DrainStatus) string {
	if status.Done {
		return ""
	}
	replicas, moving, bytes := 0, 0, new(int64)
	for _, b := range status.Brokers {
		replicas += b.Replicas
		moving += b.Moving
		bytes = kafkaops.AddSizes(bytes, b.Bytes)
	}
	line := fmt.Sprintf("%s left (size: %s), %d moving", textfmt.Count(replicas, "replica"), bytesText(bytes), moving)
	for _, b := range status.Blocked {
		line += "; " + b.String()
	}
	return line
}
