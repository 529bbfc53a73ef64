// Package controlplane answers questions and requests about connectors, on any node, whether or not it runs their tasks.
//
// Connectors plans and validates connectors, lists their tables, builds the lineage graph and orders rebuilds. DeadLetters, Erasures and
// IdleSources build on it. They use the agreed state, the lakes and the classes of connectors, and know nothing of the runtime.
package controlplane
