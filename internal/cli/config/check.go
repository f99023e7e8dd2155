package config

import (
	"fmt"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/broker"
	"varve/internal/cli/output"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
)

const configCheckLong = `Find every mistake in a configuration file for which a broker would not start,
and values and variables that would not have their intended effect. The exit status is 1 if there is one.

The file may be a server.properties of Kafka: for names that Varve does not know, the command says what to write. It
opens no connection. Like a broker, it takes the environment into account, and reads the certificates that the file
names: run it where the broker runs.`

func configCheckCommand() *cobra.Command {
	var out output.Format
	cmd := &cobra.Command{
		Use:     "check FILE",
		Short:   "Find every mistake in the settings of a broker, or in a server.properties of Kafka",
		Long:    configCheckLong,
		Example: `  varve config check /etc/kafka/server.properties`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			s, err := configfile.Find(cmd.Context(), args[0])
			if err != nil {
				return err
			}

			noteKafkaVariables(cmd)
			noteWithoutEffect(cmd, s.Set)

			mistakes := broker.FindMistakes(s)
			verdict := "a broker does not start with"
			if len(mistakes) == 0 {
				verdict = "a broker starts, but not as intended, with"
			}
			for _, w := range s.Warnings {
				mistakes = append(mistakes,
					broker.SettingMistake{Setting: w.Setting, Source: w.Source, Mistake: w.Text})
			}
			t := &textfmt.Table{Header: []string{"SETTING", "SOURCE", "MISTAKE"}}
			for _, m := range mistakes {
				t.Add(m.Setting, m.Source, m.Mistake)
			}
			if len(mistakes) == 0 {
				t = &textfmt.Table{Header: []string{"no mistakes found"}}
			}

			// The mistakes are printed in any case. The error after them sets the exit status for
			// scripts.
			if err := out.Print(cmd.OutOrStdout(), mistakes, t); err != nil {
				return err
			}
			if len(mistakes) > 0 {
				return fmt.Errorf("%s %s: mistakes found: %d", verdict, args[0], len(mistakes))
			}
			return nil
		},
	}
	out.AddFlag(cmd)
	return cmd
}

// noteKafkaVariables names Kafka's variables on standard error. They are no mistakes, because a
// broker starts in spite of them.
func noteKafkaVariables(cmd *cobra.Command) {
	for _, v := range configfile.KafkaVariables(environ.From(cmd.Context())) {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", v)
	}
}
