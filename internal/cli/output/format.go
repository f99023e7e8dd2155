// Package output prints what commands have found, shows progress, and asks for confirmation.
package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"varve/internal/base/textfmt"
)

// The formats that --format takes.
const (
	FormatText = "text"
	FormatWide = "wide"
	FormatJSON = "json"
	FormatYAML = "yaml"
)

// A Format is how a command prints what it has found out.
type Format struct{ Name string }

// AddFlag adds the flag --format to a command.
func (o *Format) AddFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.Name, "format", FormatText, "text, wide (text with more columns), json or yaml")
}

// Check returns an error if --format names no format.
func (o *Format) Check() error {
	switch o.Name {
	case FormatText, FormatWide, FormatJSON, FormatYAML:
		return nil
	}
	return fmt.Errorf("--format %s: take text, wide, json or yaml", o.Name)
}

// IsWide returns true if tables are to have all of their columns.
func (o *Format) IsWide() bool { return o.Name == FormatWide }

// IsForPrograms returns true if the format is JSON or YAML.
func (o *Format) IsForPrograms() bool { return o.Name == FormatJSON || o.Name == FormatYAML }

// Sentences returns where a command writes for people. With JSON and YAML that is standard error,
// so that programs read nothing else.
func (o *Format) Sentences(cmd *cobra.Command) io.Writer {
	if o.IsForPrograms() {
		return cmd.ErrOrStderr()
	}
	return cmd.OutOrStdout()
}

// Print writes what a command has found out. value becomes JSON or YAML, and people get the tables.
func (o *Format) Print(out io.Writer, value any, tables ...*textfmt.Table) error {
	switch o.Name {
	case FormatJSON:
		text, err := ToJSON(value, "  ")
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(out, "%s\n", text)
		return err
	case FormatYAML:
		text, err := ToYAML(value)
		if err != nil {
			return err
		}
		_, err = out.Write(text)
		return err
	}

	for i, t := range tables {
		if i > 0 {
			fmt.Fprintln(out)
		}
		if err := t.Print(out, o.Name == FormatWide); err != nil {
			return err
		}
	}
	return nil
}

// PrintOrSay is print for a command whose output for people is a text, and has no tables.
func (o *Format) PrintOrSay(out io.Writer, value any, text string) error {
	if o.IsForPrograms() {
		return o.Print(out, value)
	}
	_, err := io.WriteString(out, text)
	return err
}

// ToJSON returns a value as JSON that is safe to show in a terminal. An empty indent puts all on
// one line.
func ToJSON(value any, indent string) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}

	return AppendSafeJSON(make([]byte, 0, text.Len()), bytes.TrimSuffix(text.Bytes(), []byte("\n"))), nil
}

// AppendSafeJSON appends valid JSON, with escapes for what must not reach a terminal.
func AppendSafeJSON(safe, text []byte) []byte {
	// JSON has escaped the controls below the space. The line feeds that are left are layout.
	for _, char := range string(text) {
		if char > '~' && textfmt.NeedsEscape(char) {
			safe = fmt.Appendf(safe, `\u%04x`, char)
		} else {
			safe = utf8.AppendRune(safe, char)
		}
	}
	return safe
}

// ToYAML returns a value as YAML, with the same fields as its JSON in the same order.
func ToYAML(value any) ([]byte, error) {
	text, err := ToJSON(value, "")
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil { // JSON is YAML, too
		return nil, err
	}
	unfold(&document)

	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(&document); err != nil {
		return nil, err
	}
	return out.Bytes(), encoder.Close()
}

// unfold gives YAML that was read from JSON the layout that people expect: a line for each value,
// and quotes only where they are needed.
func unfold(node *yaml.Node) {
	isSafe := !strings.ContainsFunc(node.Value, func(char rune) bool { return !unicode.IsPrint(char) })
	if node.Kind != yaml.ScalarNode || isSafe {
		node.Style = 0
	}
	if len(node.Content) == 0 && node.Kind != yaml.ScalarNode {
		node.Style = yaml.FlowStyle // [] and {}
	}
	for _, inner := range node.Content {
		unfold(inner)
	}
}
