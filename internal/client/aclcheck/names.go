package aclcheck

import (
	"strings"

	"varve/metadata"
)

// CheckUser returns an error if nobody would log in with the name that a new user gets.
func CheckUser(name string) *Error {
	err := &Error{Field: "user", Value: name}
	switch {
	case name == "":
		err.Remedy = "give a name"
	case isPadded(name):
		err.Remedy = trimRemedy
	case strings.HasPrefix(strings.ToLower(name), "user:"):
		err.Remedy = "leave out User:, which only the principals of ACLs have"
	default:
		return nil
	}
	return err
}

// CheckEntity returns an error if a quota would limit nobody.
func CheckEntity(e metadata.QuotaEntity) *Error {
	const noPatterns = "write a whole name, or <default> for each that has no quota of its own"
	user, clientID := e.User.Name, e.ClientID.Name
	switch {
	case strings.HasSuffix(user, "*"):
		return &Error{"user", user, noPatterns}
	case spacedSubject.MatchString(user):
		return &Error{"user", user, subjectRemedy}
	case strings.HasSuffix(clientID, "*"):
		return &Error{"client id", clientID, noPatterns}
	case isPadded(clientID):
		return &Error{"client id", clientID, trimRemedy}
	case user != "":
		return CheckUser(user)
	}
	return nil
}
