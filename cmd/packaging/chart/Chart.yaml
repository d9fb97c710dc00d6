apiVersion: v2
name: raftkv
description: A Redis server that does not lose acknowledged writes
type: application
# make release writes its version in place of these two.
version: 0.0.0
appVersion: "0.0.0"
