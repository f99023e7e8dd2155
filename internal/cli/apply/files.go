package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/base/textinput"
	"varve/internal/client/clusterfile"
	"varve/internal/config/environ"
)

// readFiles fills a.sources, and returns what they say together.
func (a *applyOptions) readFiles(cmd *cobra.Command) (*clusterfile.File, error) {
	for i, path := range a.paths {
		if slices.Contains(a.paths[:i], path) {
			continue
		}
		text, err := readFile(path, cmd.InOrStdin())
		if err != nil {
			return nil, err
		}
		a.sources = append(a.sources, clusterfile.Source{Name: path, Text: text})
	}

	file, mistakes := a.sources.Parse()
	if len(mistakes) == 0 {
		mistakes = a.readSchemas(file.Schemas)
	}
	return file, a.refuse(cmd, mistakes)
}

func readFile(path string, stdin io.Reader) (string, error) {
	var data []byte
	var err error
	if path == "-" {
		data, err = textinput.ReadAll("standard input", stdin)
	} else {
		data, err = textinput.ReadBytes(path)
	}
	if err != nil {
		return "", fmt.Errorf("--file: %w", err)
	}
	return textinput.Decode(path, data)
}

// readSchemas replaces the files of schemas by their text.
func (a *applyOptions) readSchemas(schemas []clusterfile.Schema) (mistakes []clusterfile.Mistake) {
	for i, s := range schemas {
		if s.File == "" {
			continue
		}
		text, err := textinput.ReadFile(a.resolve(s.File, s.Line))
		if err == nil && text == "" {
			err = fmt.Errorf("%s is empty", s.File)
		}
		if err != nil {
			mistakes = append(mistakes, clusterfile.Mistake{Line: s.Line,
				Text: fmt.Sprintf("schema %s: %v", s.Subject, err)})
		}
		schemas[i].Text, schemas[i].File = text, ""
	}
	return mistakes
}

// resolve returns a path that a line names. A relative one begins in the directory of that line's file.
func (a *applyOptions) resolve(path string, line int) string {
	if filepath.IsAbs(path) {
		return path
	}
	file, _ := a.sources.Locate(line)
	return filepath.Join(filepath.Dir(file), path)
}

// findPasswords reads the passwords that the steps set.
func (a *applyOptions) findPasswords(ctx context.Context, steps []clusterfile.Step) (mistakes []clusterfile.Mistake) {
	a.cluster.Passwords = map[string]string{}
	for _, step := range steps {
		if step.Kind != clusterfile.OfUser || step.Action == clusterfile.Delete {
			continue
		}
		password, err := a.readSecret(ctx, step.Password, step.Line)
		if err != nil {
			mistakes = append(mistakes, clusterfile.Mistake{Line: step.Line,
				Text: fmt.Sprintf("the password of %s: %v", step.Name, err)})
		}
		a.cluster.Passwords[step.Name] = password
	}
	return mistakes
}

// readSecret returns the value of a variable, or the first line of a file.
func (a *applyOptions) readSecret(ctx context.Context, s clusterfile.Secret, line int) (string, error) {
	if s.Env != "" {
		if environ.From(ctx).Get(s.Env) == "" {
			return "", fmt.Errorf("set the variable %s", s.Env)
		}
		return environ.From(ctx).Get(s.Env), nil
	}

	path := a.resolve(s.File, line)
	data, err := textinput.ReadBytes(path)
	if err != nil {
		return "", err
	}
	return textinput.Secret(path, data)
}

// refuse returns an error if there are mistakes. Of several, each gets a line of its own first.
func (a *applyOptions) refuse(cmd *cobra.Command, mistakes []clusterfile.Mistake) error {
	switch len(mistakes) {
	case 0:
		return nil
	case 1:
		return errors.New(a.sources.Describe(mistakes[0]))
	}

	var files []string
	for _, m := range mistakes {
		fmt.Fprintln(cmd.ErrOrStderr(), textfmt.Printable(a.sources.Describe(m)))
		file, _ := a.sources.Locate(m.Line)
		if !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return fmt.Errorf("%d mistakes in %s: nothing was changed", len(mistakes), strings.Join(files, ", "))
}
