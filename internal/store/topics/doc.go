// Package topics creates, configures, deletes and undeletes topics.
package topics
