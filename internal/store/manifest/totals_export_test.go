package manifest

var RollUp = rollUp
