package keyspace

// CheckSums is for the tests with collections, whose packages import this one.
var CheckSums = checkSums
