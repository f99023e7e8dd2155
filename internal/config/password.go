package config

import (
	"errors"

	"varve/internal/base/urls"
)

// WithPassword adds to the URL of the metadata where its password is: in a file, or printed by a
// command. It returns an error if both are set. The URL may have either of Postgres' forms.
// internal/store/postgres takes the addition out again, and reads the password for each connection.
func WithPassword(metadata, file, command string) (string, error) {
	name := "varve_password_file"
	value := file
	switch {
	case file != "" && command != "":
		return "", errors.New("varve.metadata.password.file and varve.metadata.password.command are both set: leave " +
			"one of them out")
	case command != "":
		name = "varve_password_command"
		value = command
	case file == "":
		return metadata, nil
	}
	return urls.PostgresWith(metadata, name, value), nil
}
