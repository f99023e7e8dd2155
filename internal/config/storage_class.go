package config

import (
	"slices"
	"strings"
)

// storageClasses are the classes of S3, then two of Google Cloud Storage and two of Azure, whose objects
// can be read at once. Other names are refused, because some store archives under each of the usual ones.
var storageClasses = []string{"STANDARD", "INTELLIGENT_TIERING", "STANDARD_IA", "ONEZONE_IA", "GLACIER_IR",
	"REDUCED_REDUNDANCY", "NEARLINE", "COLDLINE", "COOL", "COLD"}

// IsArchiveClass reports whether S3 has to restore objects of a class before they can be read.
func IsArchiveClass(class string) bool { return class == "GLACIER" || class == "DEEP_ARCHIVE" }

// MinStorageDays returns for how many days an object of a class is billed, even if it is deleted earlier.
func MinStorageDays(class string) int64 {
	switch class {
	case "STANDARD_IA", "ONEZONE_IA", "NEARLINE", "COOL":
		return 30
	case "GLACIER_IR", "COLDLINE", "COLD":
		return 90
	}
	return 0
}

// KeepsDays reports whether retention.ms keeps a record that is ageMs old for so many more days.
func (t *Topic) KeepsDays(days, ageMs int64) bool {
	return days == 0 || !t.CleanupDelete || t.RetentionMs < 0 || t.RetentionMs-ageMs >= days*24*60*60*1000
}

func storageClassDef() Def {
	const name = "varve.tier.storage.class"
	allowed := strings.Join(storageClasses, ", ")
	return Def{Name: name, Type: String, Topic: true, TopicOf: name, Dynamic: true,
		Doc: "Storage class of the new segments in the bucket that gain from one: " + allowed + ". Empty: the " +
			"bucket's default. Existing objects keep theirs.",
		Check: func(value string) error {
			switch {
			case value == "" || slices.Contains(storageClasses, value):
				return nil
			case IsArchiveClass(value):
				return &InvalidValueError{name, value, "Consumers cannot read objects of this class until they are " +
					"restored, which takes up to hours. Use GLACIER_IR or INTELLIGENT_TIERING"}
			}
			return &InvalidValueError{name, value, "String must be empty or one of: " + allowed}
		}}
}
