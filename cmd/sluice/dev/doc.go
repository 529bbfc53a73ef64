// Package dev implements `sluice dev`.
//
// `sluice dev` is a broker (internal/demo/devbroker), a sample shop that writes change events to it
// (internal/demo/shop), a complete node, connectors and a dashboard that are created through the REST API, and a view of
// what happens. It shows the whole product on one screen, and is the first command that newcomers run.
//
// Everything is in one folder (--data): the records in broker/, the shop in shop.json, the Raft log and the key indexes
// in node/, and the tables in lake/. Delete the folder to start again.
//
// With --nodes, the nodes are `sluice serve` processes (cluster.go). Node n1 has its settings in n1.yaml, its log in n1.log, its process ID
// in n1.pid and its data in n1/. The broker and the shop stay in this process, which watches the cluster through the REST API.
package dev
