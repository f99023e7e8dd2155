package manifest

var ReadSegmentsAbove = readSegmentsAbove
