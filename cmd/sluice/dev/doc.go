// Package dev implements `sluice dev` and `sluice mirror`, which has a database in place of the shop.
//
// `sluice dev` is a broker (internal/devbroker), a sample shop that writes change events to it
// (internal/shop), a complete node, connectors and a dashboard that are created through the REST API, and a view of
// what happens. It shows the whole product on one screen, and is the first command that newcomers run.
//
// Everything is in one folder (--data): the records in broker/, the shop in shop.json, the Raft log and the key indexes
// in node/, and the tables in lake/. Delete the folder to start again.
//
// With --nodes, the nodes are `sluice serve` processes (cluster.go). Node n1 has its settings in n1.yaml, its log in n1.log, its process ID
// in n1.pid and its data in n1/. The broker and the shop stay in this process, which watches the cluster through the REST API.
//
// `sluice mirror` runs a source and a sink for each of its databases. Mirror.Run shows the order of the steps. The mirror saves its
// connectors and dashboards in the lake (mirrorbackup.go), so a node that has lost its directory gets them back.
//
// A node in this process is called directly (client.go), which works with any access control and any certificate.
package dev
