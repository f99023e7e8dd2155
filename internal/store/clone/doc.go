// Package clone creates topics from records that exist already: forks, restored records and
// imports.
package clone
