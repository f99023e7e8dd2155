package registry

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/base/textinput"
	"varve/internal/cli/topic"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// A versionFlag is a version or catalog.Latest; 0: not given.
type versionFlag struct{ number int32 }

func (v *versionFlag) add(cmd *cobra.Command, usage string) {
	cmd.Flags().Var(v, "schema-version", usage)
	topic.AllowOneValue(cmd, "schema-version")
	offer(cmd, "schema-version", "latest")
}

func (v *versionFlag) Type() string { return "version" }

func (v *versionFlag) String() string {
	if v.number == catalog.Latest {
		return "latest"
	}
	return fmt.Sprint(v.number)
}

func (v *versionFlag) Set(text string) error {
	number, err := strconv.ParseInt(text, 10, 32)
	switch {
	case strings.EqualFold(text, "latest") || text == "-1":
		v.number = catalog.Latest
	case err != nil || number < 1:
		return errors.New("take a number from 1, or latest")
	default:
		v.number = int32(number)
	}
	return nil
}

func addDeleted(cmd *cobra.Command, deleted *bool) {
	cmd.Flags().BoolVar(deleted, "deleted", false, "include what is soft-deleted")
}

// schemaFlags name a schema in a file.
type schemaFlags struct {
	path, kind string
	references []string
	normalize  bool
}

func (f *schemaFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.path, "schema", "", "file with the schema; - is standard input")
	flags.StringVar(&f.kind, "type", "", "avro, protobuf or json (default: by the extension .avsc, .proto or .json)")
	flags.StringSliceVar(&f.references, "references", nil,
		"NAME:SUBJECT:VERSION[,...], or a file with NAME SUBJECT VERSION in each line")
	flags.BoolVar(&f.normalize, "normalize", false, "normalize the schema first")
	topic.AllowOneValue(cmd, "schema")
	offer(cmd, "type", "avro", "protobuf", "json")
}

func (f *schemaFlags) read(cmd *cobra.Command) (r catalog.Request, err error) {
	r.Normalize = f.normalize
	if r.Type, err = catalog.TypeOf(f.kind, f.path); err != nil {
		return r, fmt.Errorf("--type: %w", err)
	}
	if r.Type == "" {
		return r, fmt.Errorf("the type of %q is not known: give --type avro, protobuf or json", f.path)
	}
	if r.Text, err = readSchema(f.path, cmd.InOrStdin()); err != nil {
		return r, fmt.Errorf("--schema: %w", err)
	}
	for _, value := range f.references {
		references, err := readReferences(strings.TrimSpace(value))
		if err != nil {
			return r, fmt.Errorf("--references: %w", err)
		}
		r.References = append(r.References, references...)
	}
	return r, nil
}

func readSchema(path string, stdin io.Reader) (string, error) {
	if path != "-" {
		return textinput.ReadFile(path)
	}
	data, err := textinput.ReadAll("standard input", stdin)
	if err != nil {
		return "", err
	}
	return textinput.Decode("standard input", data)
}

var (
	// The name may be a URL, and the subject may have a context.
	inlineReference = regexp.MustCompile(`^(.+?):((?::\.[^:]*:)?[^:]+):([^:]+)$`)
	referenceLine   = regexp.MustCompile(`^(\S+)\s+(.+?)\s+(\S+)$`)
)

func parseReference(form *regexp.Regexp, text string) (schema.Reference, bool) {
	var version versionFlag
	parts := form.FindStringSubmatch(text)
	if parts == nil || version.Set(parts[3]) != nil {
		return schema.Reference{}, false
	}
	return schema.Reference{Name: parts[1], Subject: parts[2], Version: version.number}, true
}

// readReferences returns the reference that value is, or those in the file that it names.
func readReferences(value string) (references []schema.Reference, err error) {
	if reference, ok := parseReference(inlineReference, value); ok {
		return []schema.Reference{reference}, nil
	}
	text, err := textinput.ReadFile(value)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%q is neither NAME:SUBJECT:VERSION nor a file", value)
	}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		reference, ok := parseReference(referenceLine, line)
		if !ok {
			return nil, fmt.Errorf("%s:%d: write NAME SUBJECT VERSION", value, i+1)
		}
		references = append(references, reference)
	}
	return references, err
}
